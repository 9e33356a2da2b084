//! A real replication state machine for tests: RocksDB in a temporary directory, and a replication port on loopback.

use std::sync::Arc;
use std::time::Duration;

use quorate_member_runtime::peer::PeerConfig;
use quorate_member_runtime::volume::Volume;
use quorate_server_base::dial::Dialler;
use quorate_server_base::health::Heartbeat;
use quorate_server_base::metrics::Registry;
use quorate_wire::geo_store::{Region, Topology};
use tempfile::TempDir;
use tokio::net::TcpListener;

use crate::handle::Handle;
use crate::runtime::{Environment, Runtime};
use crate::settings::{self, MemberSettings};
use crate::shared::{Shared, Snapshot};

/// The only member of its region.
pub struct TestMember {
    /// The handle to its state machine.
    pub handle: Handle,
    /// Its published state.
    pub shared: Arc<Shared>,
    /// Its metrics.
    pub registry: Registry,
    pub settings: MemberSettings,
    /// Its state machine and store.
    pub runtime: Runtime,
    dir: TempDir,
}

impl TestMember {
    /// Starts a store with the one region `eu`.
    pub async fn start() -> Self {
        let [member] = Self::start_regions(["eu"], "--free-space-reserve-bytes=0").await;
        member
    }

    /// Starts a store with one member per region. Each gets `flags`.
    pub async fn start_regions<const N: usize>(names: [&str; N], flags: &str) -> [Self; N] {
        let (mut listeners, mut topology) = (Vec::new(), Topology::default());
        for name in names {
            let listener = listen().await;
            topology.regions.push(Region {
                name: name.into(),
                members: 1,
                leaving: 0,
                replication_factor: 1,
                address_pattern: None,
                endpoints: vec![listener.local_addr().unwrap().to_string()],
            });
            listeners.push(listener);
        }
        let mut members = Vec::new();
        for (name, listener) in names.into_iter().zip(listeners) {
            let dir = tempfile::tempdir().unwrap();
            let path = dir.path().display();
            let settings = settings::parse(&format!(
                "--cluster=c1 --name={name}-0 --region={name} --bind-address=127.0.0.1 --topology-file={path}/topology.json \
                 --data-dir={path}/data {flags}"
            ));
            let settings = settings.unwrap();
            let json = serde_json::to_vec(&topology).unwrap();
            std::fs::write(&settings.topology_file, json).unwrap();
            members.push(Self::open(settings, dir, listener).await);
        }
        for member in &members {
            member
                .wait_for(|it| it.status.recovering_partitions == 0)
                .await;
        }
        members.try_into().ok().unwrap()
    }

    /// Stops the state machine and starts it again on the same directory, with another replication port.
    pub async fn restart(self) -> Self {
        self.runtime.stop().await.unwrap();
        Self::open(self.settings, self.dir, listen().await).await
    }

    /// Waits until a published snapshot meets the condition.
    pub async fn wait_for(&self, condition: impl FnMut(&Snapshot) -> bool) {
        let mut snapshots = self.shared.snapshot.subscribe();
        let met = tokio::time::timeout(Duration::from_secs(30), snapshots.wait_for(condition));
        assert!(met.await.is_ok(), "{:?}", self.shared.status());
    }

    async fn open(settings: MemberSettings, dir: TempDir, listener: TcpListener) -> Self {
        let (shared, registry) = (Arc::new(Shared::default()), Registry::new());
        let environment = Environment {
            volume: Volume::open(&settings.data_dir, settings.free_space_reserve_bytes).unwrap(),
            peers: PeerConfig {
                dialler: Dialler {
                    from: settings.common.bind_address,
                    resolver: Arc::default(),
                    tls: None,
                    timeout: Duration::from_secs(10),
                },
                cluster: settings.store_id().into(),
                domain: "".into(),
                port: 0,
            },
            listener,
            registry: registry.clone(),
            heartbeat: Heartbeat::default(),
            shared: Arc::clone(&shared),
        };
        let runtime = Runtime::start(&settings, environment).await.unwrap();
        Self {
            handle: runtime.handle.clone(),
            shared,
            registry,
            settings,
            runtime,
            dir,
        }
    }
}

async fn listen() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").await.unwrap()
}

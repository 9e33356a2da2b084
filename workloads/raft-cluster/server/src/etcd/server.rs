//! What the etcd services share: the Raft group, the local state and the limits.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};

use aws_lc_rs::digest::{SHA256, digest};
use quorate_etcd_proto::{EtcdError, ResponseHeader};
use quorate_grpc::unary::Unary;
use quorate_member_runtime::Member;
use quorate_multi_raft::{GroupAccess, GroupsStatus, Handle};
use quorate_raft_cluster_core::{KvError, View};
use quorate_server_base::client_memory::{self, Use};
use quorate_server_base::http::admission::Admission;
use quorate_server_base::http::metrics::HttpMetrics;
use quorate_server_base::metrics::Registry;
use quorate_server_base::refusals::Cause;
use quorate_server_base::required_task::required;
use quorate_server_base::resolve::Resolver;
use quorate_store::{Read, StateError};
use quorate_wire::MemberState;
use tokio::sync::{Semaphore, watch};
use tonic::Code;

use super::error::{Error, Result};
use super::horizon::HorizonTimer;
use super::metrics::Metrics;
use crate::GROUP;
use crate::access::Access;
use crate::group::Storage;
use crate::keep_alive::KeepAlives;
use crate::local_group::LocalGroup;
use crate::replica::{Replica, SharedSnapshot};
use crate::settings::MemberSettings;

/// The limit on open streams and on calls that wait, such as `Lock`.
pub const MAX_STREAMS: u32 = 100_000;
/// More than one, so that a long scan does not block the short ones.
const MAX_SCANS: usize = 8;
const MONITOR_INTERVAL: Duration = Duration::from_millis(250);

/// Whether a member can follow the cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Availability {
    Available,
    /// No leader was known for three election timeouts.
    NoLeader,
    /// The member is stopping, damaged, removed or stalled. Its clients should use another.
    Stopped,
}

/// The etcd API of a member.
pub struct Server {
    pub(super) settings: MemberSettings,
    pub(super) group: LocalGroup,
    pub(super) status: watch::Receiver<Arc<GroupsStatus>>,
    pub(super) availability: watch::Sender<Availability>,
    pub(super) replica: Arc<Replica>,
    pub(super) access: Arc<Access>,
    pub(super) keep_alives: KeepAlives,
    pub(super) storage: Storage,
    pub(super) resolver: Arc<Resolver>,
    pub(super) reader: Unary,
    pub(super) call_permits: Arc<Semaphore>,
    pub(super) stream_permits: Arc<Semaphore>,
    /// Whether replies wait for memory.
    pub(super) is_contended: watch::Sender<bool>,
    pub(super) is_initialized: AtomicBool,
    pub(super) metrics: Arc<Metrics>,
    pub(super) requests: HttpMetrics,
    pub(super) registry: Registry,
    scan_permits: Arc<Semaphore>,
    cluster_id: u64,
}

impl Server {
    pub fn start(
        member: &Member,
        settings: &MemberSettings,
        handle: &Handle,
        group: LocalGroup,
        replica: Arc<Replica>,
        access: Arc<Access>,
        storage: Storage,
    ) -> anyhow::Result<Arc<Self>> {
        let cluster = digest(&SHA256, settings.common.cluster.as_bytes());
        let server = Arc::new(Self {
            settings: settings.clone(),
            group: group.clone(),
            status: handle.status(),
            availability: watch::Sender::new(Availability::Available),
            replica,
            access,
            keep_alives: KeepAlives::start(group),
            storage,
            resolver: member.resolver.clone(),
            reader: Unary {
                admission: Admission::new(
                    settings.max_pending_requests,
                    settings.max_pending_bytes,
                )
                .into(),
                max_request_bytes: settings.max_batch_bytes,
            },
            call_permits: Semaphore::new(settings.max_pending_requests).into(),
            stream_permits: Semaphore::new(MAX_STREAMS as usize).into(),
            is_contended: watch::Sender::new(false),
            is_initialized: false.into(),
            metrics: Arc::new(Metrics::new(&member.registry)?),
            requests: member.http.requests.clone(),
            registry: member.registry.clone(),
            scan_permits: Semaphore::new(MAX_SCANS).into(),
            cluster_id: u64::from_be_bytes(cluster.as_ref()[..8].try_into()?),
        });
        tokio::spawn(required("etcd alarms", server.clone().monitor()));
        Ok(server)
    }

    /// Publishes the availability, the contention for memory and the watches' horizon until shutdown.
    async fn monitor(self: Arc<Self>) {
        let timeout = 3 * Duration::from_millis(self.settings.election_timeout_ms);
        let mut had_leader = Instant::now();
        let mut horizon = HorizonTimer::new(
            Duration::from_millis(self.settings.history_retention_ms),
            self.settings.history_max_bytes,
        );
        while !self.replica.stop.is_cancelled() {
            let status = self.status.borrow().clone();
            if status
                .group(GROUP)
                .is_some_and(|group| group.leader.is_some())
            {
                had_leader = Instant::now();
            }
            let now = if status.left_behind
                || matches!(status.state, MemberState::Damaged | MemberState::Removed)
            {
                Availability::Stopped
            } else if had_leader.elapsed() >= timeout {
                Availability::NoLeader
            } else {
                Availability::Available
            };
            self.availability
                .send_if_modified(|last| std::mem::replace(last, now) != now);
            let is_contended = client_memory::global().is_contended(Use::Reply);
            self.is_contended
                .send_if_modified(|last| std::mem::replace(last, is_contended) != is_contended);
            // The state is unreadable during a snapshot install. `failed` reports other causes.
            if let Ok(header) = self.snapshot().map(|it| it.header) {
                let written_bytes = header.history_bytes + header.purged_bytes;
                let revision = horizon.poll(self.group.now(), header.revision, written_bytes);
                self.replica.watches.raise_horizon(revision);
            }
            self.metrics
                .watchers
                .set(self.replica.watches.count() as i64);
            _ = tokio::time::timeout(MONITOR_INTERVAL, self.replica.stop.cancelled()).await;
        }
        self.availability.send_replace(Availability::Stopped);
    }

    /// The header of a response.
    pub(super) fn header(&self, revision: u64) -> Option<ResponseHeader> {
        let status = self.status.borrow();
        Some(ResponseHeader {
            cluster_id: self.cluster_id,
            member_id: status.id.0,
            revision: revision as i64,
            raft_term: status.group(GROUP).map_or(0, |group| group.term),
        })
    }

    /// The header with this member's revision.
    pub(super) fn current_header(&self) -> Result<Option<ResponseHeader>> {
        Ok(self.header(self.snapshot()?.header.revision))
    }

    pub(super) fn snapshot(&self) -> Result<Arc<SharedSnapshot>> {
        self.readable(self.replica.snapshot(&self.group))
    }

    /// A snapshot for one reader.
    pub(super) fn view(&self) -> Result<Box<dyn Read>> {
        self.readable(self.group.view())
    }

    fn readable<T>(&self, view: Result<Option<T>, StateError>) -> Result<T> {
        if self.status.borrow().state != MemberState::Running {
            return Err(EtcdError::Stopped.into());
        }
        view.map_err(|error| self.failed(error))?.ok_or_else(|| {
            Error::other(
                Code::Unavailable,
                "this member is installing a snapshot; use another",
            )
        })
    }

    /// Point reads, and the header of their revision. They usually hit memory, so they run on the
    /// calling thread.
    pub(super) fn read<T>(
        &self,
        read: impl Fn(&View<'_>) -> Result<T, KvError>,
    ) -> Result<(Option<ResponseHeader>, T)> {
        let snapshot = self.snapshot()?;
        match snapshot.try_read(&read) {
            Some(value) => Ok((
                self.header(snapshot.header.revision),
                value.map_err(|error| self.failed(error))?,
            )),
            None => self.read_own(read),
        }
    }

    /// Like [`Self::read`], for reads that may take long.
    pub(super) async fn scan<T: Send + 'static>(
        self: &Arc<Self>,
        read: impl FnOnce(&View<'_>) -> Result<T, KvError> + Send + 'static,
    ) -> Result<(Option<ResponseHeader>, T)> {
        self.blocking(|server| server.read_own(read)).await
    }

    fn read_own<T>(
        &self,
        read: impl FnOnce(&View<'_>) -> Result<T, KvError>,
    ) -> Result<(Option<ResponseHeader>, T)> {
        let snapshot = self.view()?;
        let view = View::new(&*snapshot, GROUP);
        let result = read(&view).and_then(|value| Ok((self.header(view.revision()?), value)));
        result.map_err(|error| self.failed(error))
    }

    /// Runs disk work on one of a few blocking threads.
    pub(super) async fn blocking<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let (server, permit) = (
            self.clone(),
            self.scan_permits.clone().acquire_owned().await,
        );
        let task = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work(&server)
        });
        task.await
            .map_err(|error| Error::other(Code::Internal, error))?
    }

    /// Maps a failed read. Corruption takes the member out of service.
    pub(super) fn failed(&self, error: impl Into<KvError>) -> Error {
        match error.into() {
            KvError::Etcd(error) => error.into(),
            KvError::State(error) => {
                self.replica.errors.report("read_state", &error);
                if matches!(error, StateError::Corrupt(_)) {
                    self.group.damaged(error.to_string());
                }
                Error::other(
                    Code::Unavailable,
                    format_args!("this member cannot read its state: {error}"),
                )
                .caused_by(Cause::StorageFailed)
            }
        }
    }
}

//! Broker lifecycle: registration, heartbeats, metadata updates and controlled shutdown.

mod channel;
mod identity;
mod last_session;
mod shutdown_marker;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;

use quorate_store::{Disk, LogError};

use crate::cluster::{
    BrokerHeartbeat, BrokerRegistration, BrokerSession, ClusterMetadata, Command, PartitionLogEnd,
    Register,
};
use crate::planted::planted;
use crate::settings::Settings;
use crate::{Millis, standalone_metadata};
use identity::Identity;
use last_session::LastSession;
use shutdown_marker::ShutdownMarker;

pub use channel::{CONTROLLER_TIMEOUT, ClusterChannel};
pub use identity::FILE as IDENTITY_FILE;

/// The broker's session with the controller, and its copy of the metadata.
pub struct BrokerLifecycle {
    disk: Disk,
    settings: Settings,
    identity: Identity,
    shutdown_marker: ShutdownMarker,
    last_session: LastSession,
    /// A random id of this process; 0 after [`BrokerLifecycle::end_session`].
    session: i64,
    /// The latest known metadata.
    metadata: Arc<ClusterMetadata>,
    /// The standalone metadata, with which broker 0 bootstraps a cluster.
    bootstrap_metadata: ClusterMetadata,
    /// Whether a controlled shutdown is in progress.
    is_shutting_down: bool,
    /// Whether this process was ever registered.
    was_registered: bool,
    heartbeat_at: Millis,
}

impl BrokerLifecycle {
    /// Reads the disk's identity and shutdown marker, and starts a new session.
    pub fn open(
        disk: Disk,
        settings: Settings,
        rng: &mut fastrand::Rng,
        now: Millis,
    ) -> Result<Self, LogError> {
        Ok(Self {
            bootstrap_metadata: match settings.brokers {
                1 => ClusterMetadata::default(),
                _ => standalone_metadata::load(&*disk, settings.broker)?,
            },
            identity: Identity::open(&disk, &settings, rng.i64(1..))?,
            shutdown_marker: ShutdownMarker::open(&disk, settings.boot_id)?,
            last_session: LastSession::read(&disk),
            session: rng.i64(1..),
            metadata: Arc::default(),
            is_shutting_down: false,
            was_registered: false,
            heartbeat_at: now,
            disk,
            settings,
        })
    }

    /// The id of this process.
    pub fn session(&self) -> i64 {
        self.session
    }

    /// The unique id of the disk.
    pub fn incarnation(&self) -> i64 {
        self.identity.incarnation
    }

    /// The latest metadata that this broker has.
    pub fn metadata(&self) -> &Arc<ClusterMetadata> {
        &self.metadata
    }

    /// Whether this process is registered.
    pub fn is_registered(&self) -> bool {
        self.metadata
            .is_registered(self.settings.broker, self.session)
    }

    /// Whether another process has registered with this broker id. This process must then exit.
    pub fn is_replaced(&self) -> bool {
        self.was_registered && !self.is_registered()
    }

    /// Whether this broker is fenced or unregistered, which completes a controlled shutdown.
    pub fn is_fenced(&self) -> bool {
        !self.metadata.is_live(self.settings.broker)
    }

    /// Whether the disk belongs to different cluster metadata. The broker then keeps its topics but serves none.
    pub fn has_cluster_id_mismatch(&self) -> bool {
        let cluster_uid = self.identity.cluster_uid;
        self.is_registered() && cluster_uid != 0 && cluster_uid != self.metadata.cluster_uid
    }

    /// When the next heartbeat is due.
    pub fn deadline(&self) -> Millis {
        self.heartbeat_at
    }

    /// Makes the next heartbeat due now.
    pub fn heartbeat_now(&mut self, now: Millis) {
        self.heartbeat_at = now;
    }

    /// Whether a heartbeat is due. If so, the next one is scheduled.
    pub fn begin_heartbeat(&mut self, now: Millis) -> bool {
        let is_due = now >= self.heartbeat_at;
        if is_due {
            self.heartbeat_at = now + self.settings.heartbeat_interval;
        }
        is_due
    }

    /// Sends a heartbeat and, if needed, the registration. During a controlled shutdown it asks to be fenced instead.
    pub fn send_heartbeat<C>(
        &self,
        channel: &mut ClusterChannel<C>,
        log_ends: impl FnOnce() -> Vec<PartitionLogEnd>,
    ) {
        if self.is_shutting_down {
            return self.request_fencing(channel);
        }
        let version = self.metadata.version;
        channel.send_heartbeat(BrokerHeartbeat { version });
        self.register(channel, log_ends);
    }

    /// Asks to be fenced, which ends this broker's leader epochs. A later heartbeat unfences it.
    pub fn request_fencing<C>(&self, channel: &mut ClusterChannel<C>) {
        channel.notify_controller(vec![Command::Fence(BrokerSession {
            broker: self.settings.broker,
            session: self.session,
        })]);
    }

    /// Adopts metadata if it is newer, and registers if the metadata lacks this process. Returns the previous metadata.
    pub fn update_metadata<C>(
        &mut self,
        metadata: Arc<ClusterMetadata>,
        channel: &mut ClusterChannel<C>,
        log_ends: impl FnOnce() -> Vec<PartitionLogEnd>,
    ) -> Option<Arc<ClusterMetadata>> {
        if metadata.version <= self.metadata.version {
            return None;
        }
        channel.forget_ended_sessions(&metadata);
        let before = std::mem::replace(&mut self.metadata, metadata);
        self.register(channel, log_ends);
        if self.is_registered() {
            self.was_registered = true;
            self.shutdown_marker.mark_reported(&self.disk);
            self.last_session.record(&self.disk, self.session);
        }
        Some(before)
    }

    /// Whether the metadata applies to the local replicas: this process is registered, and its disk belongs to that cluster. A
    /// disk that belongs to no cluster yet is bound to it.
    pub fn join_cluster(&mut self) -> bool {
        let is_member = self.is_registered()
            && self
                .identity
                .belongs_to(&self.disk, self.metadata.cluster_uid);
        if is_member {
            self.discard_bootstrap_metadata();
        }
        is_member
    }

    /// Starts a controlled shutdown: asks to be fenced, so that leadership moves away.
    pub fn begin_controlled_shutdown(&mut self, now: Millis) {
        self.is_shutting_down = true;
        self.heartbeat_now(now);
    }

    /// Ends the session, so that later metadata no longer applies to this process.
    pub fn end_session(&mut self) {
        self.session = 0;
    }

    /// Records a clean shutdown, after all logs are closed.
    pub(crate) fn mark_clean_shutdown(&self) -> Result<(), LogError> {
        self.shutdown_marker.mark_clean(&self.disk)
    }

    /// Sends the registration. It includes the ends of all logs if the disk may lack acknowledged records.
    fn register<C>(
        &self,
        channel: &mut ClusterChannel<C>,
        log_ends: impl FnOnce() -> Vec<PartitionLogEnd>,
    ) {
        if self.is_registered() || self.is_replaced() {
            return;
        }
        let own = &self.settings;
        let known = self.metadata.brokers.get(&own.broker);
        let log_ends = log_ends();
        let mut is_unverified = self.shutdown_marker.may_have_lost_tails
            || known.is_some_and(|known| self.last_session.may_have_missed(known.session))
            || self.lacks_a_log(&log_ends) && !planted!(MissingLogIsTrusted);
        if planted!(PowerLossStaysInIsr) {
            is_unverified = false;
        }
        let register = Command::Register(Register {
            broker: own.broker,
            replaces: known.map_or(0, |known| known.session),
            ends: is_unverified.then_some(log_ends),
            registration: BrokerRegistration {
                session: self.session,
                incarnation: self.identity.incarnation,
                host: own.host.clone(),
                port: own.port.into(),
                zone: own.zone.clone(),
                is_fenced: false,
            },
        });
        let is_first = own.broker == 0 || own.brokers == 1;
        let begins = is_first && self.metadata.version == 0;
        let begin = begins.then(|| Command::Bootstrap(self.bootstrap_metadata.clone()));
        let commands = begin.into_iter().chain([register]);
        channel.notify_controller(commands.collect());
    }

    /// Whether this broker could be elected for a partition of which it has no log. It would lead
    /// with a new, empty log, and the other replicas would truncate theirs.
    fn lacks_a_log(&self, log_ends: &[PartitionLogEnd]) -> bool {
        let present: BTreeSet<_> = log_ends.iter().map(|end| (end.topic, end.index)).collect();
        self.metadata.topics.values().any(|topic| {
            (0..).zip(&topic.partitions).any(|(index, state)| {
                state.is_leader_candidate(self.settings.broker)
                    && !present.contains(&(topic.id, index))
            })
        })
    }

    /// Deletes the standalone metadata once the cluster has it. If the cluster's metadata were lost and bootstrapped from this
    /// file again, newer topics would look deleted.
    fn discard_bootstrap_metadata(&mut self) {
        if self.bootstrap_metadata != ClusterMetadata::default() {
            let removed = self
                .disk
                .remove(Path::new(standalone_metadata::METADATA_FILE));
            if removed
                .and_then(|()| self.disk.sync_dir(Path::new("")))
                .is_ok()
            {
                self.bootstrap_metadata = ClusterMetadata::default();
            }
        }
    }
}

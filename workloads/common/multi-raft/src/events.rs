//! Events that the multi-Raft runtime's threads and tasks send to its event loop (the driver).

use std::time::Duration;

use quorate_multi_raft_core::{GroupId, Imported, Input, ReplicaChange};
use quorate_raft::MemberId;
use tokio::sync::{mpsc, oneshot};

use crate::fatal::Fatal;

/// An event for the driver. The queue is unbounded, but each sender either only completes work that the driver gave
/// it or sends rarely.
#[derive(Debug)]
pub(crate) enum Event {
    /// An input for the groups.
    Input(Input),
    /// A peer of this cluster connected and asks to be admitted.
    Hello {
        from: MemberId,
        name: String,
        response: oneshot::Sender<Admission>,
    },
    /// Report replica changes from now on.
    WatchReplicas(Callback<ReplicaWatcher>),
    /// An import has committed.
    Imported(Imported),
    /// Transfer leadership and stop within the given timeout.
    Shutdown(Duration),
    /// Stop at once.
    Fatal(Fatal),
}

pub(crate) type ReplicaWatcher = dyn FnMut(Vec<ReplicaChange>) + Send;

/// A workload's function that the driver calls.
pub(crate) struct Callback<F: ?Sized>(pub(crate) Box<F>);

impl<F: ?Sized> std::fmt::Debug for Callback<F> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Callback")
    }
}

/// Whether a connecting peer is admitted.
#[derive(Debug)]
pub(crate) enum Admission {
    Accepted,
    Removed(Vec<GroupId>),
    /// The group knows the sender by another name.
    NameMismatch(String),
}

/// Sends events to the driver. Events are dropped once it has stopped.
#[derive(Clone, Debug)]
pub(crate) struct Events(pub(crate) mpsc::UnboundedSender<Event>);

impl Events {
    pub(crate) fn send(&self, event: Event) {
        let _ = self.0.send(event);
    }
}

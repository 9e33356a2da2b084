//! What the controller exchanges with its host.

use std::sync::Arc;

use quorate_store::StateError;
use quorate_wire::job_queue::{Policy, WorkerRollout};
use serde_json::Value;

use super::takeover::Loader;
use crate::api::{Caller, Request};
use crate::error::Result;
use crate::files::{FileCall, FileReply};
use crate::pods::{PodPlan, PodSync};
use crate::proto::{SyncRequest, SyncResponse};
use crate::scheduler::Millis;
use crate::state::{Report, Search, State};

/// An authenticated call.
#[derive(Clone, Debug)]
pub enum Call {
    /// From a tenant or the administrator.
    Api(Caller, Request),
    /// From a worker agent.
    Agent(SyncRequest),
    /// From the Kubernetes backend.
    Pods(PodSync),
    /// From the file store.
    Files(FileCall),
}

/// The reply to the [`Call`] of the same name.
#[derive(Debug)]
pub enum Reply {
    /// A JSON document.
    Api(Value),
    /// A listing that the host completes with [`Search::run`], outside the controller's thread.
    Search(Box<Search>),
    /// The worker's assignments.
    Agent(SyncResponse),
    /// The assignments on all Kubernetes nodes.
    Pods(PodPlan),
    /// The result for the file store.
    Files(FileReply),
}

/// An input from the host. `R` is the host's handle for replying to a call.
#[derive(Debug)]
pub enum Event<R> {
    /// Gets exactly one [`Output::Reply`].
    Call(R, Call),
    /// The policy has changed.
    Policy(Arc<Policy>),
    /// The operator's rollout of workers. A follower ignores it.
    Rollout(WorkerRollout),
    /// The wall clock's reading. Leases do not depend on it.
    WallClock(Millis),
    /// Whether the group is below its free-space reserve. No job is then accepted or started.
    DiskFull(bool),
    /// Responds to [`Output::Load`]. `None` if the load has failed.
    Loaded(Option<Box<State>>),
}

/// An effect for the host.
#[derive(Debug)]
pub enum Output<R> {
    /// The reply to a call. The local store already reflects it.
    Reply(R, Result<Reply>),
    /// Call [`Loader::run`], outside the controller's thread.
    Load(Loader),
    /// The store could not be read. The controller has resigned.
    ReadFailed(StateError),
    /// A batch was committed.
    Committed,
    /// The leader's figures, or `None` when it stops leading.
    Report(Option<Box<Report>>),
}

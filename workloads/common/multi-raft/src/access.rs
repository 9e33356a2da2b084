//! Access to one Raft group for a member's client and admin listeners.

use std::time::Duration;
use std::time::SystemTime;

use quorate_multi_raft_core::{GroupId, Refused, Reply, Request, read_state};
use quorate_server_base::trace::TraceContext;
use quorate_store::{Read, StateError};
use quorate_wire::{ConfiguredMember, GroupStatus};

use crate::handle::Handle;
use crate::status::parse_id;

/// The group operations that a listener needs. Tests provide a scripted implementation.
pub trait GroupAccess: Send + Sync + 'static {
    /// The group id.
    fn id(&self) -> GroupId;
    /// Sends a request to the group. Every request gets a reply.
    fn request(&self, request: Request) -> impl Future<Output = Reply> + Send;
    /// A consistent view of the state; `None` during a snapshot install.
    fn view(&self) -> Result<Option<Box<dyn Read>>, StateError>;
    /// Reports a checksum failure found while reading the state.
    fn damaged(&self, why: String);
    /// The clock that `Reply::Stale` refers to.
    fn now(&self) -> Duration;
    /// The group's status on this member; `None` before the member has joined.
    fn status(&self) -> Option<GroupStatus>;

    /// The leader according to the refusal's hint, or else to the status.
    fn leader(&self, why: &Refused) -> Option<ConfiguredMember> {
        let status = self.status()?;
        let leader = match why {
            Refused::NoLeader { hint: Some(id) }
            | Refused::Raft(quorate_raft::Refusal::NotLeader(Some(id))) => *id,
            _ => parse_id(status.leader.as_deref()?)?,
        };
        let mut members = status.configuration.members.into_iter();
        members.find(|member| parse_id(&member.id) == Some(leader))
    }
}

/// One of the groups of this process.
#[derive(Clone, Debug)]
pub struct GroupHandle {
    id: GroupId,
    groups: Handle,
}

impl Handle {
    /// Access to group `id`, even if this member has not joined it yet.
    pub fn group(&self, id: GroupId) -> GroupHandle {
        GroupHandle {
            id,
            groups: self.clone(),
        }
    }
}

impl GroupHandle {
    /// Adds the commit and apply spans of this process's latest write to a trace, unless it was
    /// proposed before `since`. For a controller that batches many calls into one write at a time.
    pub fn trace_last_write(&self, parent: TraceContext, since: SystemTime) {
        self.groups.trace_last_write(parent, since);
    }

    /// Reports that the machine's state could not be read. State that this build does not understand ends the member with
    /// [`crate::Fatal::Unsupported`]; any other error marks it as damaged.
    pub fn read_failed(&self, error: &StateError) {
        self.groups.read_failed(error);
    }
}

impl GroupAccess for GroupHandle {
    fn id(&self) -> GroupId {
        self.id
    }

    async fn request(&self, request: Request) -> Reply {
        self.groups.request(self.id, request).await
    }

    fn view(&self) -> Result<Option<Box<dyn Read>>, StateError> {
        read_state(&**self.groups.store(), self.id)
    }

    fn damaged(&self, why: String) {
        self.groups.damaged(why);
    }

    fn now(&self) -> Duration {
        self.groups.now()
    }

    fn status(&self) -> Option<GroupStatus> {
        self.groups.status().borrow().group(self.id).cloned()
    }
}

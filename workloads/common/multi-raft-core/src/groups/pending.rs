//! A Raft member's pending bootstrap or quarantine (setting its data aside to start afresh), and the requests that wait for it.

use std::collections::BTreeMap;

use quorate_raft::{CorrelationId, WriteId};

use crate::io::Effect;
use crate::request::{Refused, Reply};
use crate::types::GroupId;

/// Groups whose first entry is not yet durable.
#[derive(Debug, Default)]
pub(super) struct Bootstraps(pub(super) BTreeMap<GroupId, Pending>);

#[derive(Debug)]
pub(super) struct Pending {
    pub(super) write: WriteId,
    pub(super) correlation_ids: Vec<CorrelationId>,
}

impl Bootstraps {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn contains(&self, group: GroupId) -> bool {
        self.0.contains_key(&group)
    }

    pub(super) fn retire(&mut self, why: &str, out: &mut Vec<Effect>) {
        for correlation_id in std::mem::take(&mut self.0)
            .into_values()
            .flat_map(|pending| pending.correlation_ids)
        {
            out.push(Effect::Reply {
                correlation_id,
                reply: Reply::Refused(Refused::OutOfService(why.into())),
            });
        }
    }
}

/// Progress of giving up this identity.
#[derive(Debug, Default)]
pub(super) struct QuarantineState {
    /// The removal marker was written, or is being written.
    pub(super) marked: bool,
    /// Pending quarantine requests.
    pub(super) correlation_ids: Vec<CorrelationId>,
    /// Why the marker could not be written.
    pub(super) failed: Option<String>,
}

impl QuarantineState {
    pub(super) fn is_marked(&self) -> bool {
        self.marked
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_bootstraps_are_refused_when_out_of_service() {
        let (write, correlation_ids) = (1, vec![7, 8]);
        let mut bootstraps = Bootstraps(
            [(
                1,
                Pending {
                    write,
                    correlation_ids,
                },
            )]
            .into(),
        );
        let mut out = Vec::new();
        bootstraps.retire("words", &mut out);
        let replied = out.iter().map(|effect| match effect {
            Effect::Reply { correlation_id, .. } => *correlation_id,
            other => panic!("{other:?}"),
        });
        assert_eq!(replied.collect::<Vec<_>>(), [7, 8]);
    }
}

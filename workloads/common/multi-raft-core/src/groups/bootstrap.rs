//! Bootstraps a single-member Raft group. The group exists only once its first entry is durable, so a crash leaves either the
//! whole group or nothing.

use std::collections::BTreeMap;

use quorate_raft::{
    Configuration, CorrelationId, Entry, MemberId, Now, Payload, Restored, Vote, WriteId,
};

use super::Groups;
use super::pending::Pending;
use crate::io::Effect;
use crate::record::Record;
use crate::request::{Refused, Reply};
use crate::restore::Imported;
use crate::types::GroupId;

impl Groups {
    /// Starts a group from its imported state, as recovery would.
    pub fn add_imported(
        &mut self,
        Imported {
            group,
            meta,
            data_groups,
        }: Imported,
        now: Now,
        out: &mut Vec<Effect>,
    ) {
        let restored = Restored {
            snapshot: meta.applied,
            ..Restored::default()
        };
        let mut groups = [group].into_iter().chain(data_groups);
        if !groups.all(|id| {
            self.may_add(id)
                && !self.groups.contains_key(&id)
                && self.add(id, restored.clone(), meta.level, now)
        }) {
            self.mark_damaged("it joined a group during a restore".into(), now, out);
        }
        out.push(Effect::Changed);
    }

    pub(super) fn bootstrap(
        &mut self,
        correlation_id: CorrelationId,
        group: GroupId,
        member_id: MemberId,
        out: &mut Vec<Effect>,
    ) {
        if let Some(pending) = self.bootstraps.0.get_mut(&group) {
            return pending.correlation_ids.push(correlation_id);
        }
        let reply = match self.may_bootstrap(group, member_id) {
            Err(why) => Reply::Refused(Refused::Bootstrap(why)),
            Ok(()) if self.groups.contains_key(&group) => Reply::Done,
            Ok(()) => {
                let entries = vec![self.first_entry()];
                self.shared.records.push(Record::Vote {
                    group,
                    vote: first_vote(),
                });
                self.shared.records.push(Record::Entries { group, entries });
                self.bootstraps.0.insert(
                    group,
                    Pending {
                        write: self.shared.write,
                        correlation_ids: vec![correlation_id],
                    },
                );
                return;
            }
        };
        out.push(Effect::Reply {
            correlation_id,
            reply,
        });
    }

    fn may_bootstrap(&self, group: GroupId, member_id: MemberId) -> Result<(), String> {
        let id = self.shared.id;
        if member_id != id {
            return Err(format!(
                "this disk holds the member ID {id}, not {member_id}: it is another disk"
            ));
        }
        if self.shared.config.is_data_group(group) {
            return Err(format!(
                "group {group} is a data group, which only a command can create"
            ));
        }
        if let Some(known) = self.groups.get(&group) {
            // The request only asks that the group exists. It does not matter how this member joined it.
            let serves = known.raft().last_index() > 0;
            return if serves {
                Ok(())
            } else {
                Err(format!("this member is still joining group {group}"))
            };
        }
        // Data groups prove that the metadata group exists elsewhere.
        let has_data = self.shared.config.metadata_group.is_some() && !self.groups.is_empty();
        if has_data || !self.may_add(group) {
            let known = self.groups.keys().next().copied().unwrap_or_default();
            return Err(format!(
                "this disk already belongs to group {known}, not to group {group}"
            ));
        }
        Ok(())
    }

    /// Creates the groups whose first entry is durable.
    pub(super) fn bootstrapped(&mut self, up_to: WriteId, now: Now, out: &mut Vec<Effect>) {
        let (done, waiting) = std::mem::take(&mut self.bootstraps.0)
            .into_iter()
            .partition(|(_, pending)| pending.write <= up_to);
        self.bootstraps.0 = waiting;
        let done: BTreeMap<GroupId, Pending> = done;
        for (group, pending) in done {
            let restored = Restored {
                vote: first_vote(),
                entries: vec![self.first_entry()],
                ..Restored::default()
            };
            self.add(group, restored, 0, now);
            for correlation_id in pending.correlation_ids {
                out.push(Effect::Reply {
                    correlation_id,
                    reply: Reply::Done,
                });
            }
            out.push(Effect::Changed);
        }
    }

    fn first_entry(&self) -> Entry {
        let (id, member_address) = (self.shared.id, self.shared.config.member_address.clone());
        let configuration = Configuration {
            voters: [id].into(),
            addresses: [(id, member_address)].into(),
            ..Configuration::default()
        };
        Entry {
            index: 1,
            term: 1,
            payload: Payload::Configuration(configuration),
        }
    }
}

fn first_vote() -> Vote {
    Vote {
        term: 1,
        voted_for: None,
    }
}

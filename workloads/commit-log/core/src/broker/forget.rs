//! DeleteGroups, OffsetDelete and offset expiry. Offsets are deleted by writing tombstones to the offsets topic. Deleting a topic
//! also deletes its offsets, so that a new topic of the same name starts clean.

use std::collections::BTreeSet;

use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::Broker;
use super::offsets::{Places, TOPIC, deletions, home};
use super::serve::{Serve, once};
use crate::Millis;
use crate::clients::{Call, Ticket};
use crate::cluster::State;
use crate::partition::{Place, Until};

/// `offsets.retention.minutes`: an empty group's offsets expire after a week without a commit, as in Kafka.
pub const SILENCE: Millis = 7 * 24 * 3600 * 1000;

/// The callback that receives each group's result.
type Then = Box<dyn FnOnce(&mut Broker, Vec<ErrorCode>) + Send>;

/// A deletion that waits for its tombstones to commit.
pub struct Waiting {
    groups: Vec<(String, Places)>,
    became: Vec<ErrorCode>,
    /// The number of groups whose tombstones are not committed yet.
    open: usize,
    then: Then,
}

impl Serve for DeleteGroupsRequest {
    fn serve(
        mut self,
        broker: &mut Broker,
        call: &Call,
        now: Millis,
    ) -> Option<DeleteGroupsAnswer> {
        self.groups = once(self.groups, String::clone);
        let judged = self
            .groups
            .iter()
            .map(|group| broker.places_to_forget(group));
        let judged: Vec<_> = judged.collect();
        let groups = self.groups.iter().zip(&judged);
        let groups = groups.filter_map(|(group, places)| {
            let places = places.as_ref().ok()?;
            Some((group.clone(), places.clone()))
        });
        let groups = groups.collect();
        let (call, ticket) = (call.clone(), call.ticket);
        let then = move |broker: &mut Broker, became: Vec<ErrorCode>| {
            let mut became = became.into_iter();
            let groups = self.groups.into_iter().zip(judged);
            let groups = groups.map(|(group, judged)| DeletedGroup {
                group,
                error: match judged {
                    Ok(_) => became.next().unwrap_or_default(),
                    Err(error) => error,
                },
            });
            let answer = DeleteGroupsAnswer {
                throttle_ms: 0,
                groups: groups.collect(),
            };
            broker.answer::<Self>(&call, &answer);
        };
        broker.forget(ticket, groups, Box::new(then), now);
        None
    }
}

impl Serve for OffsetDeleteRequest {
    fn serve(self, broker: &mut Broker, call: &Call, now: Millis) -> Option<OffsetDeleteAnswer> {
        let is_known = broker.serves(&self.group).and_then(|()| {
            let knows =
                broker.groups.contains_key(&self.group) || broker.offsets.contains_key(&self.group);
            knows.then_some(()).ok_or(ErrorCode::GROUP_ID_NOT_FOUND)
        });
        if let Err(error) = is_known {
            return Some(OffsetDeleteAnswer {
                error,
                ..OffsetDeleteAnswer::default()
            });
        }
        let mut places = Places::new();
        let topics = self.topics.into_iter().map(|topic| {
            let group = broker.groups.get(&self.group);
            let is_read = group.is_some_and(|group| group.reads(&topic.name));
            let partitions = topic.partitions.iter().map(|index| CommittedPartition {
                index: *index,
                error: match is_read {
                    true => ErrorCode::GROUP_SUBSCRIBED_TO_TOPIC,
                    false => ErrorCode::NONE,
                },
            });
            let partitions = partitions.collect();
            if !is_read {
                let indices = topic.partitions.into_iter();
                places.extend(indices.map(|index| (topic.name.clone(), index)));
            }
            CommittedTopic {
                partitions,
                name: topic.name,
            }
        });
        let topics: Vec<_> = topics.collect();
        let known = broker.offsets.get(&self.group);
        places.retain(|place| known.is_some_and(|known| known.contains_key(place)));
        let (call, ticket) = (call.clone(), call.ticket);
        let then = move |broker: &mut Broker, became: Vec<ErrorCode>| {
            let answer = OffsetDeleteAnswer {
                error: became.first().copied().unwrap_or_default(),
                throttle_ms: 0,
                topics,
            };
            broker.answer::<Self>(&call, &answer);
        };
        broker.forget(ticket, vec![(self.group, places)], Box::new(then), now);
        None
    }
}

impl Broker {
    /// The partitions for which a group has offsets, if the group may be deleted.
    fn places_to_forget(&self, group: &str) -> Result<Places, ErrorCode> {
        self.serves(group)?;
        // A group whose last member has just left stays in the map until the next tick.
        if self.groups.get(group).is_some_and(|one| !one.is_empty()) {
            return Err(ErrorCode::NON_EMPTY_GROUP);
        }
        let known = self.offsets.get(group);
        let known = known.ok_or(ErrorCode::GROUP_ID_NOT_FOUND)?;
        Ok(known.keys().cloned().collect())
    }

    /// Writes tombstones for these offsets. `then` gets each group's result once all have committed or failed.
    fn forget(&mut self, ticket: Ticket, groups: Vec<(String, Places)>, then: Then, now: Millis) {
        let asked = groups.iter().enumerate();
        let asked = asked.filter(|(_, (_, places))| !places.is_empty());
        let asked = asked.map(|(at, (group, places))| (at, home(group), deletions(group, places)));
        let asked: Vec<_> = asked.collect();
        let waiting = Waiting {
            became: vec![ErrorCode::NONE; groups.len()],
            groups,
            open: asked.len(),
            then,
        };
        if waiting.open == 0 {
            return (waiting.then)(self, waiting.became);
        }
        self.forgetting.insert(ticket, waiting);
        for (at, index, records) in asked {
            let appended = self.append_offsets(index, &records, now);
            let waits = appended.and_then(|(_, end)| {
                let (_, partition) = self.partition(TOPIC, index)?;
                partition.wait(end, Until::Everywhere, ticket, (0, at));
                Ok(())
            });
            if let Err(error) = waits {
                self.acknowledge_forgetting(ticket, (0, at), error);
            }
        }
    }

    /// Handles the commit or failure of one group's tombstones.
    pub(super) fn acknowledge_forgetting(
        &mut self,
        ticket: Ticket,
        place: Place,
        error: ErrorCode,
    ) {
        let Some(waiting) = self.forgetting.get_mut(&ticket) else {
            return;
        };
        waiting.open -= 1;
        if let Some(became) = waiting.became.get_mut(place.1) {
            *became = match error {
                ErrorCode::NONE => ErrorCode::NONE,
                ErrorCode::NOT_LEADER_OR_FOLLOWER => ErrorCode::NOT_COORDINATOR,
                _ => ErrorCode::COORDINATOR_NOT_AVAILABLE,
            };
        }
        if error == ErrorCode::NONE
            && let Some((group, places)) = waiting.groups.get(place.1)
            && let Some(known) = self.offsets.get_mut(group)
        {
            known.retain(|place, _| !places.contains(place));
            if known.is_empty() {
                self.offsets.remove(group);
            }
        }
        if waiting.open == 0
            && let Some(waiting) = self.forgetting.remove(&ticket)
        {
            (waiting.then)(self, waiting.became);
        }
    }

    /// Deletes the offsets of topics that were deleted or recreated.
    pub(super) fn forget_topics(&mut self, before: &State, now: Millis) {
        let topics = &self.seat.state.topics;
        let is_same = |name: &String, id| topics.get(name).is_some_and(|topic| topic.id == id);
        let gone = before.topics.iter();
        let gone = gone.filter(|(name, topic)| !is_same(name, topic.id));
        let gone: Vec<_> = gone.map(|(name, _)| name.clone()).collect();
        if gone.is_empty() {
            return;
        }
        self.let_go(|_, (topic, _)| gone.contains(topic), now);
    }

    /// Expires the offsets of inactive groups; console consumers and tests leave a new group on every run. The period restarts
    /// when a new coordinator loads the group.
    pub(super) fn forget_silent(&mut self, now: Millis) {
        self.heard_of
            .retain(|group, _| self.offsets.contains_key(group));
        for (group, known) in &self.offsets {
            let heard = self.heard_of.entry(group.clone()).or_insert(now);
            let committed = known.values().map(|committed| committed.time).max();
            *heard = match self.groups.contains_key(group) {
                true => now,
                false => committed.max(Some(*heard)).unwrap_or(now),
            };
        }
        let silent = self.heard_of.iter();
        let silent = silent.filter(|(_, heard)| **heard < now - SILENCE);
        let silent: BTreeSet<_> = silent.map(|(group, _)| group.clone()).collect();
        if !silent.is_empty() {
            self.let_go(|group, _| silent.contains(group), now);
        }
    }

    /// Removes offsets from memory at once and writes their tombstones without waiting.
    fn let_go(&mut self, goes: impl Fn(&String, &(String, i32)) -> bool, now: Millis) {
        let mut forgotten = Vec::new();
        self.offsets.retain(|group, known| {
            let places = known.extract_if(.., |place, _| goes(group, place));
            let places: Places = places.map(|(place, _)| place).collect();
            if !places.is_empty() {
                forgotten.push((home(group), deletions(group, &places)));
            }
            !known.is_empty()
        });
        for (index, records) in forgotten {
            // If the write fails, the next coordinator to load these offsets removes them again.
            let _ = self.append_offsets(index, &records, now);
        }
    }
}

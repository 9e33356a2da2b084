//! An administrator who commits a group's offsets and deletes them again, with `DeleteGroups` and
//! `OffsetDelete`. It does not wait for responses, so deletions overlap commits.

use bytes::Bytes;
use quorate_kafka::ErrorCode;
use quorate_kafka::apis::*;

use super::client::state::TOPIC;
use super::codec::{encode, read};
use super::state::{DeletionRequest, Event, World};
use super::{groups, users};
use crate::harness::Phase;
use crate::queue::ms;

/// The administrator's connection on every broker.
pub const CONNECTION: usize = users::CONNECTION - 1;
const GROUP: &str = "deleted";

fn offset_delete(group: &str, partition: i32) -> OffsetDeleteRequest {
    OffsetDeleteRequest {
        group: group.into(),
        topics: vec![TopicPartitions {
            name: TOPIC.into(),
            partitions: vec![partition],
        }],
    }
}

fn delete_group(group: &str) -> DeleteGroupsRequest {
    DeleteGroupsRequest {
        groups: vec![group.into()],
    }
}

impl World {
    pub(super) fn step_offset_deletion(&mut self) {
        if self.phase >= Phase::Draining {
            return;
        }
        let pause = self.rng.u64(..ms(30));
        self.after(pause, Event::OffsetDeletion);
        self.query_group_offset(GROUP, TOPIC);
        self.check_offset_kept();
        self.delete_active_group();
        self.send_deletion_request();
    }

    /// The group's offset for partition 0 in the committed log, or -1.
    fn stored_offset(&self) -> Option<i64> {
        Some(self.group_offset(GROUP, TOPIC)?.0)
    }

    fn send_deletion_request(&mut self) -> Option<()> {
        let at = self.coordinator(GROUP)?;
        let stored = self.stored_offset()?;
        let state = &mut self.kind.offset_deletion;
        state.number += 1;
        let number = state.number;
        let (request, frame) = match self.rng.u8(..6) {
            0 => (
                DeletionRequest::Group { stored },
                encode(number, 2, &delete_group(GROUP)),
            ),
            1 => (
                DeletionRequest::Offset { stored },
                encode(number, 0, &offset_delete(GROUP, 0)),
            ),
            2 => (
                DeletionRequest::OtherOffset,
                encode(number, 0, &offset_delete(GROUP, 1)),
            ),
            _ => {
                let partitions = [0, 1].map(|index| CommitPartition {
                    index,
                    offset: number.into(),
                    ..Default::default()
                });
                let commit = OffsetCommitRequest {
                    group: GROUP.into(),
                    topics: vec![CommitTopic {
                        name: TOPIC.into(),
                        partitions: partitions.into(),
                    }],
                    ..Default::default()
                };
                (DeletionRequest::Commit, encode(number, 8, &commit))
            }
        };
        if let DeletionRequest::Group { .. } | DeletionRequest::Offset { .. } = request {
            state.acknowledged = None;
        }
        state.latest = Some(request);
        self.reconnect_and_deliver(CONNECTION, at, frame);
        Some(())
    }

    /// Checks a response at the moment at which the broker sends it.
    pub(super) fn on_deletion_response(&mut self, frame: Bytes) {
        let state = &mut self.kind.offset_deletion;
        let is_latest = frame.starts_with(&state.number.to_be_bytes());
        let (stored, error, counter) = match state.latest.filter(|_| is_latest) {
            None | Some(DeletionRequest::OtherOffset) => return,
            Some(DeletionRequest::Commit) => {
                let response = read::<OffsetCommitRequest>(frame, 8);
                if response.topics[0].partitions[0].error == ErrorCode::NONE {
                    state.acknowledged = Some(state.number.into());
                }
                return;
            }
            Some(DeletionRequest::Group { stored }) => {
                let response = read::<DeleteGroupsRequest>(frame, 2);
                (stored, response.groups[0].error, "groups deleted")
            }
            Some(DeletionRequest::Offset { stored }) => {
                let response = read::<OffsetDeleteRequest>(frame, 0);
                (stored, response.error, "group offsets deleted")
            }
        };
        if error == ErrorCode::NONE && stored >= 0 {
            // An expiry takes effect before its tombstone is committed.
            let may_expire = self.kind.parameters.offsets_retention.is_some();
            assert!(
                may_expire || self.stored_offset() != Some(stored),
                "offset deletion: it is acknowledged, but the log still has offset {stored}"
            );
            self.counters.add(counter);
        }
    }

    /// An acknowledged offset outlasts the earlier deletions, and those of other partitions.
    fn check_offset_kept(&self) {
        if let Some(acknowledged) = self.kind.offset_deletion.acknowledged
            && let Some(stored) = self.stored_offset()
            && self.kind.parameters.offsets_retention.is_none()
        {
            assert!(
                stored >= acknowledged,
                "offset deletion: offset {acknowledged} was not deleted, but the log has {stored}"
            );
        }
    }

    /// A group with a member refuses both requests at once.
    fn delete_active_group(&mut self) -> Option<()> {
        let consumer = &self.kind.consumers[0];
        // A heartbeat without a response may have ended the membership.
        if consumer.epoch <= 0 || consumer.attempts > 0 {
            return None;
        }
        let at = self.coordinator(groups::GROUP)?;
        let error = if self.rng.bool() {
            let response = self.query(at, 2, &delete_group(groups::GROUP));
            response.map(|it| it.groups[0].error)
        } else {
            let response = self.query(at, 0, &offset_delete(groups::GROUP, 0));
            response.map(|it| {
                it.topics
                    .first()
                    .map_or(it.error, |it| it.partitions[0].error)
            })
        };
        assert!(
            error.is_some_and(|it| it != ErrorCode::NONE && it != ErrorCode::GROUP_ID_NOT_FOUND),
            "offset deletion: a group with a member answers {error:?}"
        );
        self.counters.add("deletions in an active group refused");
        Some(())
    }
}

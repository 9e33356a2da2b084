//! A member of a consumer group (KIP-848) for the length of one HTTP request. Between requests its
//! state is in the client's cursor, so any broker can serve the next one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_commit_log_core::cluster::ClusterMetadata;
use quorate_commit_log_core::{Access, ErrorCode};
use quorate_kafka::READ_COMMITTED;
use quorate_kafka::apis::*;

use super::Api;

/// As long as the session, because the member can release partitions only in a request.
const REBALANCE_TIMEOUT_MS: i32 = 45_000;
const FETCH_BYTES: i32 = 1 << 20;

type Result<T, E = ErrorCode> = std::result::Result<T, E>;

quorate_kafka::message! {
    /// What a client passes from one request to the next.
    struct Cursor {
        /// The member id.
        member: String,
        /// The member epoch; 0 before it has joined.
        epoch: i32,
        /// The offsets to commit.
        positions: Vec<Position>,
    }

    /// The next offset to read in a partition.
    struct Position {
        /// The topic's name.
        topic: String,
        /// Its id.
        topic_id: u128,
        /// The partition index.
        index: i32,
        /// The offset; -1 if the group has none.
        offset: i64,
    }
}

/// A group member that has found its coordinator.
pub struct Consumer<'a> {
    api: &'a Api,
    access: &'a Access,
    group: &'a str,
    coordinator: i32,
    metadata: Arc<ClusterMetadata>,
}

/// An error code as a result.
pub fn check(error: ErrorCode) -> Result<()> {
    (error == ErrorCode::NONE).then_some(()).ok_or(error)
}

impl<'a> Consumer<'a> {
    pub async fn connect(api: &'a Api, access: &'a Access, group: &'a str) -> Result<Self> {
        let request = FindCoordinatorRequest {
            keys: vec![group.into()],
            ..Default::default()
        };
        let found = api
            .request(api.broker_id, access, &request)
            .await?
            .coordinators
            .remove(0);
        check(found.error)?;
        let metadata = api
            .metadata()
            .await
            .map_err(|_| ErrorCode::REQUEST_TIMED_OUT)?;
        Ok(Self {
            api,
            access,
            group,
            coordinator: found.broker,
            metadata,
        })
    }

    /// Commits the cursor's positions, and clears them.
    pub async fn commit(&self, cursor: &mut Cursor) -> Result<()> {
        // The topic may have been deleted and created again.
        cursor.positions.retain(|it| {
            self.metadata
                .topics
                .get(&it.topic)
                .is_none_or(|topic| topic.id == it.topic_id)
        });
        if cursor.positions.is_empty() {
            return Ok(());
        }
        let topics = cursor.positions.iter().map(|it| CommitTopic {
            name: it.topic.clone(),
            partitions: vec![CommitPartition {
                index: it.index,
                offset: it.offset,
                ..Default::default()
            }],
        });
        let request = OffsetCommitRequest {
            group: self.group.into(),
            generation: cursor.epoch,
            member: cursor.member.clone(),
            topics: topics.collect(),
            ..Default::default()
        };
        let response = self
            .api
            .request(self.coordinator, self.access, &request)
            .await?;
        for partition in response.topics.iter().flat_map(|it| &it.partitions) {
            // The epoch changes only after a commit, so a stale cursor repeats one that has succeeded.
            if ![
                ErrorCode::STALE_MEMBER_EPOCH,
                ErrorCode::UNKNOWN_TOPIC_OR_PARTITION,
            ]
            .contains(&partition.error)
            {
                check(partition.error)?;
            }
        }
        cursor.positions.clear();
        Ok(())
    }

    /// Sends a heartbeat, which releases any revoked partitions. Returns the assignment.
    pub async fn heartbeat(
        &self,
        cursor: &mut Cursor,
        topics: &[String],
    ) -> Result<Vec<TopicIdPartitions>> {
        assert!(
            cursor.positions.is_empty(),
            "offsets are committed before partitions are released"
        );
        let request = ConsumerGroupHeartbeatRequest {
            group: self.group.into(),
            member: cursor.member.clone(),
            epoch: cursor.epoch,
            rebalance_timeout_ms: REBALANCE_TIMEOUT_MS,
            topics: Some(topics.into()),
            owned: Some(Vec::new()),
            ..Default::default()
        };
        let response = self
            .api
            .request(self.coordinator, self.access, &request)
            .await?;
        if cursor.epoch > 0
            && [ErrorCode::FENCED_MEMBER_EPOCH, ErrorCode::UNKNOWN_MEMBER_ID]
                .contains(&response.error)
        {
            // Nothing is uncommitted, so the retry can join again.
            cursor.epoch = 0;
            return Err(ErrorCode::FENCED_MEMBER_EPOCH);
        }
        check(response.error)?;
        cursor.epoch = response.epoch;
        Ok(response.assignment.0.unwrap_or_default().topics)
    }

    /// Commits and leaves. A member that is gone and has nothing to commit succeeds too.
    pub async fn leave(&self, cursor: &mut Cursor) -> Result<()> {
        self.commit(cursor).await?;
        cursor.epoch = -1;
        match self.heartbeat(cursor, &[]).await {
            Ok(_) | Err(ErrorCode::UNKNOWN_MEMBER_ID) => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// The committed offsets by leader. They are shuffled, so that a busy partition starves no other.
    pub async fn positions(
        &self,
        assigned: Vec<TopicIdPartitions>,
    ) -> Result<Vec<(i32, Vec<Position>)>> {
        let topics = assigned.into_iter().filter_map(|it| {
            Some(TopicPartitions {
                name: self.metadata.topic(it.topic)?.0.clone(),
                partitions: it.partitions,
            })
        });
        let group = OffsetFetchGroup {
            group: self.group.into(),
            topics: Some(topics.collect()),
            ..Default::default()
        };
        let request = OffsetFetchRequest {
            groups: vec![group],
            is_stable: true,
            ..Default::default()
        };
        let found = self
            .api
            .request(self.coordinator, self.access, &request)
            .await?
            .groups
            .remove(0);
        check(found.error)?;
        let mut by_leader = BTreeMap::<_, Vec<_>>::new();
        for topic in found.topics {
            for it in topic
                .partitions
                .iter()
                .filter(|it| it.error != ErrorCode::UNSTABLE_OFFSET_COMMIT)
            {
                check(it.error)?;
                let state = self
                    .metadata
                    .partition(&topic.name, it.index)
                    .ok_or(ErrorCode::LEADER_NOT_AVAILABLE)?;
                by_leader.entry(state.leader).or_default().push(Position {
                    topic: topic.name.clone(),
                    topic_id: self.metadata.topics[&topic.name].id,
                    index: it.index,
                    offset: it.offset,
                });
            }
        }
        by_leader.values_mut().for_each(|it| fastrand::shuffle(it));
        let mut leaders = Vec::from_iter(by_leader);
        fastrand::shuffle(&mut leaders);
        Ok(leaders)
    }

    /// Reads committed records from one leader.
    pub async fn fetch(
        &self,
        leader: i32,
        positions: Vec<Position>,
        wait: Duration,
    ) -> Result<Vec<(Position, FetchedPartition)>> {
        let topics = positions.iter().map(|it| FetchTopic {
            id: it.topic_id,
            name: String::new(),
            partitions: vec![FetchPartition {
                index: it.index,
                offset: it.offset,
                max_bytes: FETCH_BYTES,
                ..Default::default()
            }],
        });
        let request = FetchRequest {
            max_wait_ms: wait.as_millis() as i32,
            min_bytes: 1,
            max_bytes: FETCH_BYTES,
            isolation: READ_COMMITTED,
            topics: topics.collect(),
            ..Default::default()
        };
        let response = self.api.request(leader, self.access, &request).await?;
        if response.throttle_ms > 0 {
            tokio::time::sleep(Duration::from_millis(response.throttle_ms as u64)).await;
        }
        let topics = response.topics.into_iter();
        let mut found: BTreeMap<_, _> = topics
            .flat_map(|topic| {
                topic
                    .partitions
                    .into_iter()
                    .map(move |it| ((topic.id, it.index), it))
            })
            .collect();
        Ok(positions
            .into_iter()
            .filter_map(|it| {
                found
                    .remove(&(it.topic_id, it.index))
                    .map(|fetched| (it, fetched))
            })
            .collect())
    }
}

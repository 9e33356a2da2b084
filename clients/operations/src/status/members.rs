//! Reads every member's health port, and falls back to the status that the operator recorded.

use futures::{StreamExt, stream};
use quorate_resource_client::Access;
use quorate_wire::{MemberStatus, Role};
use serde_json::Value;

use super::fields::{items, name};
use super::member_row::{Lag, MemberRow};
use super::reader::{MAX_CONCURRENT_READS, Reader};
use cache::set_replica_lag;
use commit_log::{recorded_brokers, set_broker_lag};
use geo_store::set_region_lag;

mod cache;
mod commit_log;
mod geo_store;

/// One row for each member. Failures are recorded in `reader`.
pub async fn read(reader: &Reader<'_>, access: &Access) -> Vec<MemberRow> {
    let resource = access.resource();
    let pods = reader.read("pods", reader.client.pods_of(resource)).await;
    let mut rows = merge(&resource["status"], pods);
    let kind = quorate_local::resource_types()
        .of_object(resource)
        .and_then(|it| it.custom);
    if kind.is_some_and(|kind| !kind.has_members()) {
        // An application has no health port, so the pod's status is all there is to read.
        rows.iter_mut().for_each(|row| row.reachable = true);
        return rows;
    }
    stream::iter(&mut rows)
        .for_each_concurrent(MAX_CONCURRENT_READS, |row| probe(reader, row))
        .await;
    set_raft_lag(&mut rows);
    set_broker_lag(resource, &mut rows);
    set_region_lag(resource, &mut rows);
    set_replica_lag(reader, access, &mut rows).await;
    rows
}

/// One row for each pod, and one for each recorded member without a pod.
fn merge(status: &Value, pods: Option<Vec<Value>>) -> Vec<MemberRow> {
    let entries = items(&status["members"])
        .iter()
        .chain(recorded_brokers(status));
    let mut recorded: Vec<_> = entries.map(MemberRow::recorded).collect();
    if let Some(leader) = recorded.iter_mut().find(|row| status["leader"] == row.name) {
        leader.role.get_or_insert_with(|| "Leader".into());
    }
    let Some(pods) = pods else {
        return recorded;
    };
    let mut rows = Vec::new();
    for pod in pods {
        let index = recorded.iter().position(|row| row.name == name(&pod));
        let mut row = index.map_or_else(MemberRow::default, |index| recorded.remove(index));
        // The operator notices a hung member long before the readiness probe does.
        let is_recorded_unready = index.is_some() && !row.ready;
        row.set_pod(pod);
        row.ready &= !is_recorded_unready;
        rows.push(row);
    }
    rows.extend(recorded.into_iter().map(|row| MemberRow {
        state: Some("NoPod".into()),
        ready: false,
        ..row
    }));
    rows
}

async fn probe(reader: &Reader<'_>, row: &mut MemberRow) {
    let Some(member) = row.member() else {
        return;
    };
    let (Some(_), Some(port)) = (member.ip, member.port("health")) else {
        return reader.record(&row.name, "the pod has no address yet");
    };
    let get = |path| reader.client.http_get(&member, port, path);
    let status = async {
        anyhow::Ok(serde_json::from_slice::<MemberStatus>(
            &get("/status").await?,
        )?)
    };
    let Some(status) = reader.read(&row.name, status).await else {
        return;
    };
    row.set_status(status);
    let metrics = reader
        .read(&format!("metrics of {}", row.name), get("/metrics"))
        .await;
    row.metrics = metrics.map(|body| String::from_utf8_lossy(&body).into_owned());
}

/// The highest Raft term that a member reports.
pub fn term(rows: &[MemberRow]) -> Option<u64> {
    let groups = rows.iter().filter_map(MemberRow::group);
    groups.map(|group| group.term).max()
}

/// The member that reports itself as the Raft leader.
pub fn leader(rows: &[MemberRow]) -> Option<&MemberRow> {
    // A deposed leader may not know it yet.
    let term = term(rows)?;
    rows.iter().find(|row| {
        row.group()
            .is_some_and(|it| it.role == Role::Leader && it.term == term)
    })
}

/// Sets the number of committed entries that each member lacks or has not applied.
fn set_raft_lag(rows: &mut [MemberRow]) {
    let groups = rows.iter().filter_map(MemberRow::group);
    let Some(commit) = groups.map(|group| group.commit).max() else {
        return;
    };
    let leader = leader(rows).and_then(MemberRow::group).cloned();
    for row in rows {
        // Members answer at different moments, so indexes of one response are compared if possible.
        let unreplicated = leader.as_ref().and_then(|leader| {
            let peer = leader
                .configuration
                .members
                .iter()
                .find(|peer| peer.name == row.name)?;
            // A new leader assumes an empty log until it hears from the member.
            let matched = peer.match_index.filter(|it| *it > 0 || row.reachable)?;
            Some(leader.commit.saturating_sub(matched))
        });
        let behind = row.group().map(|own| {
            let commit = if unreplicated.is_some() {
                own.commit
            } else {
                commit
            };
            commit.saturating_sub(own.applied)
        });
        row.lag = unreplicated.max(behind).map(Lag::Entries).or(row.lag);
    }
}

#[cfg(test)]
mod tests {
    use quorate_plan::testing::healthy_member;
    use serde_json::json;

    use super::*;

    fn voter(name: &str, role: &str, term: u64, commit: u64, matched: &[(&str, u64)]) -> MemberRow {
        let peers = matched.iter().map(|(name, index)| {
            json!({ "id": "", "name": name, "address": "", "part": "Voter", "matchIndex": index })
        });
        let group = json!({
            "group": 0, "role": role, "term": term, "caughtUp": true,
            "last": commit, "commit": commit, "applied": commit,
            "configuration": {
                "index": 1, "committed": true, "joint": false, "members": Vec::from_iter(peers),
            },
        });
        let mut row = MemberRow::recorded(&json!({ "name": name }));
        let groups = vec![serde_json::from_value(group).unwrap()];
        row.set_status(MemberStatus {
            groups,
            ..healthy_member()
        });
        row
    }

    #[test]
    fn lag_covers_a_deposed_leader_and_an_unreachable_member() {
        let mut rows = [
            voter("a", "Leader", 1, 40, &[("a", 40), ("b", 40), ("c", 40)]),
            voter("b", "Leader", 2, 100, &[("a", 40), ("b", 100), ("c", 70)]),
            MemberRow::recorded(&json!({ "name": "c", "lag": 0 })),
        ];
        set_raft_lag(&mut rows);
        assert_eq!(
            rows.map(|row| row.lag),
            [60, 0, 30].map(|lag| Some(Lag::Entries(lag)))
        );
    }

    #[test]
    fn without_a_leader_lag_is_relative_to_the_highest_commit() {
        let mut rows = [
            voter("a", "Follower", 2, 40, &[]),
            voter("b", "Candidate", 2, 45, &[]),
        ];
        set_raft_lag(&mut rows);
        assert_eq!(
            rows.map(|row| row.lag),
            [5, 0].map(|lag| Some(Lag::Entries(lag)))
        );
    }

    #[test]
    fn a_pod_is_missing_only_if_the_pods_could_be_listed() {
        let status = json!({ "leader": "a", "members": [{ "name": "a", "ready": true }] });
        let row = merge(&status, None).remove(0);
        assert_eq!(
            (row.ready, row.state, row.role),
            (true, None, Some("Leader".into()))
        );
        let row = merge(&status, Some(Vec::new())).remove(0);
        assert_eq!((row.ready, row.state), (false, Some("NoPod".into())));
    }
}

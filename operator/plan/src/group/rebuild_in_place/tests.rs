//! When a rebuild in place forces a quorum, against its rule.

use jiff::Timestamp;
use quorate_api::{GroupBootstrap, KvStoreStatus};
use quorate_wire::MemberStatus;
use serde_json::json;

use super::*;
use crate::enumeration::State::{self, *};
use crate::enumeration::{Fixture, Rollout, count, desired, parse, pools};
use crate::group::{GroupSpec, REBUILD_FROM, Voters};
use crate::raft_cluster::RaftClusters;

fn fixture() -> Fixture {
    let desired = desired::<RaftClusters>(json!({}));
    Fixture::new(&desired.pools[0], &desired.env)
}

/// Requests a rebuild from member `from`. Returns the number of `ForceQuorum` requests that the
/// operator sends, or the refusal.
fn rebuild(
    fixture: &Fixture,
    (states, statuses): (&[State], &[Option<MemberStatus>]),
    voters: usize,
    from: usize,
) -> Result<usize, String> {
    let spec = GroupSpec {
        number: 1,
        voters: Voters::First(voters as i32),
        salvage_hint: "",
        rebuild_loss: Ok("records"),
        other_data: Some("records"),
    };
    let record = GroupBootstrap {
        id: 1,
        incarnation: "id-0".into(),
        asked: true,
        formed: true,
    };
    let view = fixture.view(states.len(), Rollout::Settled, states, statuses);
    let group = Group::of(view, spec, Some(record));
    let pod = fixture.pod_name(from);
    let request = format!("{pod} accept-data-loss {}", Timestamp::UNIX_EPOCH);
    let meta = parse(json!({ "annotations": { REBUILD_FROM: request } }));
    let mut status = KvStoreStatus::default();
    let first = group.rebuild_in_place(&meta, &mut status);
    assert!(first.actions.is_empty(), "the consent is recorded first");
    let actions = group.rebuild_in_place(&meta, &mut status).actions;
    assert!(actions.iter().all(|it| it.name() == "ForceQuorum"));
    let record = status.common.rebuild.unwrap();
    let is_refused = record.phase == RebuildPhase::Refused;
    assert_eq!(
        status.common.data.is_none(),
        is_refused,
        "the loss is shown"
    );
    if is_refused {
        assert!(actions.is_empty());
        return Err(record.message);
    }
    Ok(actions.len())
}

#[test]
fn a_quorum_is_forced_only_if_every_voter_responds_and_a_minority_has_data() {
    let fixture = fixture();
    let intact = [Healthy, Unready, Stale];
    for states in pools() {
        let statuses = fixture.statuses(&states, states.len(), None);
        let survivors = count(&states, &intact);
        for from in 0..states.len() {
            let is_allowed = intact.contains(&states[from])
                && states.iter().all(|it| it.answers())
                && 2 * survivors <= states.len();
            let result = rebuild(&fixture, (&states, &statuses), states.len(), from);
            assert_eq!(result.ok(), is_allowed.then_some(survivors), "{states:?}");
        }
    }
}

#[test]
fn a_member_outside_the_group_never_gets_older_metadata_than_its_data() {
    let fixture = fixture();
    let states = [Healthy, Empty, Empty, Healthy];
    for (survivor, other, has_data, is_allowed) in [
        (7, 7, true, true),
        (7, 8, true, false),
        (7, 0, true, false),
        (0, 0, true, false),
        (7, 8, false, true),
    ] {
        let mut statuses = fixture.statuses(&states, 3, None);
        // That is the state of a member outside the group.
        statuses[3].as_mut().unwrap().state = MemberState::Empty;
        for (at, version) in [(0, survivor), (3, other)] {
            let followed = FollowedMetadata { version, has_data };
            statuses[at].as_mut().unwrap().kind_status =
                Some(json!({ FollowedMetadata::KEY: followed }));
        }
        let result = rebuild(&fixture, (&states, &statuses), 3, 0);
        assert_eq!(result.is_ok(), is_allowed, "{survivor} {other}: {result:?}");
    }
}

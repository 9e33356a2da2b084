//! Scenarios in which a shard's in-sync processes restart, and other steps that discard a copy.

use super::*;

const HOUR: Duration = Duration::from_secs(3600);

impl Fixture {
    /// The first shard's primary proposes this in-sync set.
    fn set_in_sync(&mut self, names: &[&str]) {
        let state = &self.map.shards[0];
        let request = ControllerRequest::UpdateInSync {
            shard: 0,
            epoch: state.epoch,
            revision: state.revision,
            in_sync: names.iter().map(|name| ((*name).into(), 1)).collect(),
        };
        self.request(names[0], request);
        assert_eq!(self.map.shards[0].in_sync.len(), names.len());
    }

    fn set_layout(&mut self, shards: u32, replicas: u32) {
        self.step(Input::Event(Event::SetLayout(Layout {
            generation: self.map.layout.generation + 1,
            shards,
            replicas,
        })));
    }

    /// The first shard's epoch, primary and latest loss.
    fn outcome(&self) -> (u64, Option<&str>, Option<DataLoss>) {
        let loss = self.map.losses.get(&0).cloned();
        (self.map.shards[0].epoch, self.primary(), loss)
    }
}

fn loss(members: &[&str], source: Option<&str>) -> Option<DataLoss> {
    Some(DataLoss {
        epoch: 2,
        members: members.iter().map(|name| (*name).into()).collect(),
        source: source.map(Name::from),
    })
}

/// c is paused and leaves the in-sync set. a and b restart empty, and answer for an hour.
fn with_paused_replica(is_persistent: bool) -> Fixture {
    let mut fixture = Fixture::of(&["a", "b", "c"], 1, is_persistent);
    fixture.set_in_sync(&["a", "b"]);
    fixture.restart("a");
    fixture.restart("b");
    for wait in [LEASE * 2, HOUR] {
        fixture.wait(wait);
        fixture.report("a", None);
        fixture.report("b", None);
        assert_eq!(fixture.outcome(), (1, Some("a"), None));
    }
    fixture
}

#[test]
fn an_empty_member_is_not_promoted_over_a_paused_replica() {
    for is_persistent in [false, true] {
        let mut fixture = with_paused_replica(is_persistent);
        fixture.report("c", Some((1, 1000)));
        let expected = (2, Some("c"), loss(&["a", "b"], Some("c")));
        assert_eq!(fixture.outcome(), expected);
    }
}

#[test]
fn the_replacement_of_a_silent_member_ends_the_wait() {
    let mut fixture = with_paused_replica(false);
    fixture.restart("c");
    for name in ["a", "b", "c"] {
        assert_eq!(fixture.outcome().0, 1);
        fixture.report(name, None);
    }
    assert_eq!(fixture.outcome(), (2, Some("a"), loss(&["a", "b"], None)));
}

#[test]
fn a_stale_disk_is_promoted_with_a_recorded_loss() {
    let mut fixture = Fixture::of(&["a", "b", "c", "d", "e", "f"], 3, true);
    assert!(fixture.map.shards[0].members.contains("d"));
    // The replica d has been down for an hour, and its primary loses its volume.
    fixture.wait(HOUR);
    fixture.restart("a");
    fixture.report("a", None);
    assert_eq!(fixture.outcome().0, 1);
    fixture.restart("d");
    fixture.report("a", None);
    fixture.report("d", Some((1, 10)));
    assert_eq!(fixture.outcome(), (2, Some("d"), loss(&["a"], Some("d"))));
    assert_eq!(fixture.map.losses.len(), 1);
}

#[test]
fn a_restart_from_an_in_sync_disk_is_no_loss_and_waits_for_no_other_member() {
    let mut fixture = Fixture::of(&["a", "b"], 1, true);
    fixture.restart("a");
    fixture.wait(LEASE * 2);
    fixture.report("a", Some((1, 10)));
    assert_eq!(fixture.outcome(), (2, Some("a"), None));
}

#[test]
fn only_a_change_of_its_own_shard_voids_a_report() {
    let mut fixture = Fixture::of(&["a", "b", "c", "d"], 2, false);
    fixture.restart("a");
    fixture.wait(LEASE * 2);
    fixture.report("a", None);
    fixture.restart("c");
    fixture.report("c", None);
    assert_eq!(fixture.outcome().0, 1);
    fixture.restart("b");
    fixture.report("a", None);
    assert_eq!(fixture.outcome(), (2, Some("a"), loss(&["a"], None)));
}

#[test]
fn a_surplus_replica_keeps_its_copy_while_the_primary_is_silent() {
    let mut fixture = Fixture::of(&["n-0", "n-1"], 1, false);
    fixture.wait(HOUR);
    fixture.set_layout(1, 0);
    assert!(fixture.map.shards[0].members.contains("n-1"));
    fixture.report("n-0", Some((1, 10)));
    assert!(!fixture.map.shards[0].members.contains("n-1"));
}

#[test]
fn a_silent_node_is_not_forgotten_while_its_disk_is_in_sync() {
    let mut fixture = Fixture::of(&["n-0", "n-1"], 1, true);
    fixture.set_in_sync(&["n-0", "n-1"]);
    fixture.set_layout(1, 0);
    assert!(!fixture.map.shards[0].members.contains("n-1"));
    fixture.restart("n-1");
    fixture.wait(HOUR);
    assert!(fixture.map.nodes.contains_key("n-1"));
}

#[test]
fn a_migration_is_not_committed_after_its_importer_has_restarted() {
    for has_restarted in [false, true] {
        let mut fixture = Fixture::of(&["n-0", "n-1"], 2, false);
        fixture.set_layout(1, 0);
        let migration = fixture.map.shards[1].migration.as_ref().unwrap().id;
        if has_restarted {
            fixture.restart("n-0");
        }
        let finish = ControllerRequest::FinishMigration {
            shard: 1,
            epoch: 1,
            migration,
            to_epoch: 1,
        };
        fixture.request("n-1", finish);
        let has_moved = fixture.map.shards[0].slots == crate::Slots::all();
        assert_eq!(has_moved, !has_restarted);
    }
}

#[test]
fn a_damaged_member_is_passed_over_only_for_an_intact_copy_that_was_in_sync() {
    let damaged = ControllerRequest::Renew {
        sent: 0,
        version: 0,
        position: Some(Position::DAMAGED),
    };
    for (in_sync_copy, expected) in [
        (Some((1, 10)), (2, Some("b"), None)),
        (None, (1, Some("a"), None)),
    ] {
        let mut fixture = Fixture::of(&["a", "b", "c"], 1, true);
        fixture.set_in_sync(&["a", "b"]);
        for name in ["a", "b", "c"] {
            fixture.restart(name);
        }
        fixture.wait(LEASE * 2);
        let from = fixture.map.process(&"a".into()).unwrap();
        fixture.step(Input::Event(Event::Request(from, damaged.clone())));
        fixture.report("c", Some((1, 5)));
        fixture.report("b", in_sync_copy);
        assert_eq!(fixture.outcome(), expected);
    }
}

/// c and d left the in-sync set as all four shut down. a, b and c restart damaged, and a's copy ended at `end`.
fn damaged_after_a_full_stop(end: Position) -> Fixture {
    let mut fixture = Fixture::of(&["a", "b", "c", "d"], 1, true);
    fixture.set_in_sync(&["a", "b"]);
    for name in ["a", "b", "c", "d"] {
        fixture.restart(name);
    }
    fixture.wait(LEASE * 2);
    fixture.report_damage("a", end);
    fixture.report_damage("b", Position::DAMAGED);
    // What a node outside the in-sync set had proves nothing.
    fixture.report_damage(
        "c",
        Position {
            epoch: 1,
            offset: 1,
        }
        .to_damage_report(),
    );
    fixture
}

impl Fixture {
    /// Returns whether the controller answers that a repair is needed.
    fn report_damage(&mut self, name: &str, position: Position) -> bool {
        let from = self.map.process(&name.into()).unwrap();
        let renew = ControllerRequest::Renew {
            sent: 0,
            version: 0,
            position: Some(position),
        };
        self.responses.clear();
        self.step(Input::Event(Event::Request(from, renew)));
        self.responses
            .contains(&(name.into(), ControllerResponse::NeedsRepair(true)))
    }
}

#[test]
fn a_copy_that_left_the_in_sync_set_serves_if_it_reached_a_damaged_members_end() {
    let end = Position {
        epoch: 1,
        offset: 10,
    }
    .to_damage_report();
    for (end, copy, serves) in [
        (end, (1, 10), true),
        (end, (1, 9), false),
        (end, (2, 9), false),
        (end, (0, 10), false),
        (Position::DAMAGED, (1, 10), false),
    ] {
        let mut fixture = damaged_after_a_full_stop(end);
        assert!(!fixture.report_damage("a", end), "d is still loading");
        fixture.report("d", Some(copy));
        let expected = if serves {
            (2, Some("d"), None)
        } else {
            (1, Some("a"), None)
        };
        assert_eq!(fixture.outcome(), expected, "{copy:?}");
        assert_eq!(fixture.report_damage("a", end), !serves, "{copy:?}");
    }
}

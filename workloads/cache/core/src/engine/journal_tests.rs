//! Tests that journal frames are attributed to the right slots, on which resyncs and slot migration rely.

use super::tests::Client;
use crate::change::{self, Change};
use crate::{Settings, Slots, slot};

pub fn cluster_member() -> Client {
    let mut client = Client::new(Settings {
        cluster: true,
        journal: true,
        ..Settings::default()
    });
    client.engine.set_served_slots(&Slots::all());
    client
}

fn slots_of(keys: &[&str]) -> Slots {
    keys.iter().map(|key| slot::of(key.as_bytes())).collect()
}

#[test]
fn each_kind_of_change_belongs_to_the_slot_of_its_key() {
    let (mut client, own) = (cluster_member(), slots_of(&["a"]));
    for request in [
        "set a 1",
        "append a 1",
        "expire a 9",
        "del a",
        "sadd a 1",
        "sadd a 2",
        "copy a {a}2",
    ] {
        client.request(request);
        let journal = client.engine.journal();
        let frames = journal.bytes();
        assert_eq!(
            Slots::from_iter(journal.touched().to_vec()),
            own,
            "{request}"
        );
        assert_eq!(Slots::from_iter(change::touched_slots(frames)), own);
        assert_eq!(change::filter_slots(frames, &own, false), frames);
        assert!(change::filter_slots(frames, &slots_of(&["b"]), false).is_empty());
        journal.clear();
        assert!(journal.touched().is_empty());
    }
}

#[test]
fn a_bulk_deletion_is_narrowed_to_the_migrating_slots() {
    for (served, dropped) in [
        (Slots::all(), &["a", "b"][..]),
        (slots_of(&["b", "c"]), &["b"]),
        (slots_of(&["c"]), &[]),
    ] {
        let mut client = cluster_member();
        client.request("set a 1");
        client.engine.journal().clear();
        client.engine.set_served_slots(&served);
        client.request("flushall");
        let journal = client.engine.journal();
        assert_eq!(Slots::from_iter(journal.touched().to_vec()), served);
        assert_eq!(
            Slots::from_iter(change::touched_slots(journal.bytes())),
            served
        );
        let filtered = change::filter_slots(journal.bytes(), &slots_of(&["a", "b"]), false);
        let changes: Vec<_> = change::frames(&filtered)
            .flat_map(|it| it.changes())
            .collect();
        let expected = (!dropped.is_empty()).then(|| {
            Ok(Change::Drop {
                slots: slots_of(dropped),
            })
        });
        assert_eq!(changes, expected.as_slice());
    }
}

#[test]
fn the_keys_of_a_slot_are_listed_up_to_a_limit() {
    let mut client = cluster_member();
    client.check(&[("mset a 1 {a}2 1", "+OK"), ("set b 1", "+OK")]);
    assert_eq!(client.engine.keys_in_slot(slot::of(b"a"), 1).len(), 1);
    assert_eq!(client.engine.keys_in_slot(slot::of(b"b"), 9), [b"b"]);
}

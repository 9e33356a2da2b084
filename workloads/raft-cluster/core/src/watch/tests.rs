use bytes::Bytes;
use proptest::collection::vec;
use proptest::prelude::*;

use super::*;

fn change(revision: u64, key: Bytes) -> Change {
    Change {
        revision,
        key,
        stored: None,
        previous: None,
    }
}

fn key() -> impl Strategy<Value = Bytes> {
    vec(prop::sample::select(&[0, 1, 2, 255][..]), 0..3).prop_map(Bytes::from)
}

fn matching(history: &[Change], range: &Interval, after: u64) -> Vec<Change> {
    history
        .iter()
        .filter(|it| it.revision > after && range.contains(&it.key))
        .cloned()
        .collect()
}

#[test]
fn an_idle_watcher_needs_no_history() {
    let mut hub = WatchHub::default();
    hub.add(1, 0, Interval::key(b"a"), 0);
    for revision in 1..10 {
        assert!(
            hub.publish(vec![change(revision, "b".into())], revision, 0)
                .is_empty()
        );
    }
    let changes = vec![change(10, "a".into())];
    assert_eq!(hub.publish(changes.clone(), 10, 0), [1]);
    let delivery = Some((0, Delivery::Changes(changes, 10)));
    assert_eq!(hub.next(1), delivery);
    assert_eq!(hub.next(1), delivery, "it was not taken");
    hub.advance(1, 0, 10);
    assert_eq!(hub.next(1), None);
}

proptest! {
    /// Each step adds a watcher, writes a revision (or skips it, as a snapshot does) and delivers.
    #[test]
    fn an_idle_stream_has_every_change_once(
        steps in vec((key(), key(), 0..20_u64, vec(key(), 1..4), 0..8, 0..12), 1..20),
        feed_bytes in 0..2000_usize,
    ) {
        let (mut hub, mut history, mut watchers) = (WatchHub::default(), Vec::new(), Vec::new());
        for (revision, (start, end, after, keys, skip, deliveries)) in (1..).zip(steps) {
            let range = Interval::new(&start, &end);
            hub.add(1, watchers.len() as i64, range.clone(), after);
            watchers.push((range, after, Vec::new()));
            let changes: Vec<_> = keys.into_iter().map(|key| change(revision, key)).collect();
            history.extend(changes.clone());
            hub.publish(if skip == 0 { Vec::new() } else { changes }, revision, feed_bytes);
            for _ in 0..deliveries {
                match hub.next(1) {
                    Some((id, Delivery::Changes(changes, reached))) => {
                        watchers[id as usize].2.extend(changes);
                        hub.advance(1, id, reached);
                    }
                    Some((id, Delivery::Backfill { range, after })) => {
                        watchers[id as usize].2.extend(matching(&history, &range, after));
                        hub.advance(1, id, revision);
                    }
                    None => {
                        for (range, after, got) in &watchers {
                            prop_assert_eq!(got, &matching(&history, range, *after));
                        }
                    }
                }
            }
        }
        hub.remove(1, 0);
        hub.close(1);
        prop_assert_eq!((hub.watchers(), hub.index.matches(&history).count()), (0, 0));
    }
}

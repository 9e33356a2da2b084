//! The zone test of Gibbons and Korach (1997), extended to compare-and-set.
//!
//! If a value is written once, its write and its reads are adjacent in every linearization, and a
//! compare-and-set joins two such groups into a chain. The key is linearizable exactly if each
//! chain agrees with real time and no two chains must each precede the other.
//!
//! Mismatches and reads of values with several writers are left out. A violation among the other
//! calls is still a violation, but its absence then decides nothing.

use quorate_history::{Anomaly, History, Outcome, Value};

use crate::model::{Access, Action, Call, INITIAL, State};
use crate::select::{Map, Set, cite_all, unwritten};

pub(super) enum Finding {
    Linearizable,
    Violation(Anomaly),
    Undecided,
}

/// The calls that observed one value.
#[derive(Default)]
struct Observers {
    reads: Vec<Call>,
    cas: Option<Call>,
}

/// The extent of a chain. It precedes every call invoked after `first_return` has returned.
struct Zone {
    /// The write that begins the chain. `None` for the initial value.
    head: Option<Call>,
    first_return: Call,
    last_invocation: Call,
}

impl Zone {
    /// `None`, for the initial value, is before all times.
    fn start(&self) -> Option<u64> {
        self.head.map(|_| self.first_return.returned)
    }

    fn end(&self) -> Option<u64> {
        Some(self.last_invocation.invoked)
    }
}

pub(super) fn check(history: &History, calls: &[Call]) -> Finding {
    let mut evidence = Map::default();
    match test(history, calls, &mut evidence) {
        Ok(true) => Finding::Linearizable,
        Ok(false) => Finding::Undecided,
        Err(mut anomaly) => {
            for write in anomaly.operations.clone() {
                if let Some(&observer) = evidence.get(&write)
                    && !anomaly.operations.contains(&observer)
                {
                    anomaly.sentence += &format!(
                        " {} shows that #{write} took effect.",
                        history.cite(observer)
                    );
                    anomaly.operations.insert(0, observer);
                    anomaly = anomaly.edge(write, observer, "wr");
                }
            }
            Finding::Violation(anomaly)
        }
    }
}

/// Returns whether the test covered every call. `evidence` gets a successful observer for each
/// indeterminate write that took effect.
fn test(
    history: &History,
    calls: &[Call],
    evidence: &mut Map<usize, usize>,
) -> Result<bool, Anomaly> {
    let mut writers: Map<State, Vec<Option<Call>>> = Map::from_iter([(INITIAL, vec![None])]);
    for call in calls {
        if let Some(state) = call.action.sets() {
            writers.entry(state).or_default().push(Some(*call));
        }
    }
    let mut is_complete = true;
    let mut heads = vec![None];
    let mut observers: Map<State, Observers> = Map::default();
    let mut effective: Vec<Call> = calls
        .iter()
        .rev()
        .copied()
        .filter(Call::is_required)
        .collect();
    while let Some(call) = effective.pop() {
        let needed = call
            .action
            .needs()
            .map(|state| (state, writers.get(&state).map(Vec::as_slice)));
        match needed {
            Some((_, None)) => return Err(never_written(history, call)),
            Some((state, Some([writer]))) => {
                if let Some(writer) =
                    writer.filter(|w| !w.is_required() && !evidence.contains_key(&w.index))
                {
                    evidence.insert(
                        writer.index,
                        *evidence.get(&call.index).unwrap_or(&call.index),
                    );
                    effective.push(writer);
                }
                let observers = observers.entry(state).or_default();
                if call.action.is_read_only() {
                    observers.reads.push(call);
                } else if let Some(rival) = observers.cas.replace(call) {
                    return Err(lost_update(history, *writer, rival, call));
                }
            }
            _ => {
                is_complete &= matches!(call.action, Action::Write(_));
                if !call.action.is_read_only() {
                    heads.push(Some(call));
                }
            }
        }
    }
    let mut zones = Vec::new();
    for head in heads {
        zones.extend(follow_chain(history, head, &mut observers)?);
    }
    if !observers.is_empty() {
        let mut cycle: Vec<usize> = observers
            .values()
            .filter_map(|o| Some(o.cas?.index))
            .collect();
        cycle.sort_unstable();
        let sentence = format!(
            "Each of {} needs the effect of another of them.",
            cite_all(history, &cycle)
        );
        return Err(Anomaly::new("cyclic-updates", sentence, cycle));
    }
    smallest_overlap(&mut zones).map_or(Ok(is_complete), |(old, new)| {
        Err(overlap(history, old, new))
    })
}

/// Takes one chain out of `observers`, and checks its order against real time.
fn follow_chain(
    history: &History,
    head: Option<Call>,
    observers: &mut Map<State, Observers>,
) -> Result<Option<Zone>, Anomaly> {
    let mut chain = Vec::from_iter(head);
    let mut state = head.map_or(Some(INITIAL), |call| call.action.sets());
    while let Some(Observers { mut reads, cas }) = state.and_then(|state| observers.remove(&state))
    {
        reads.sort_by_key(|read| read.invoked);
        chain.extend(reads.into_iter().chain(cas));
        state = cas.and_then(|call| call.action.sets());
    }
    let Some(&first) = chain.first() else {
        return Ok(None);
    };
    let mut zone = Zone {
        head,
        first_return: first,
        last_invocation: first,
    };
    for &call in &chain {
        if call.returned < zone.last_invocation.invoked {
            return Err(inverted(history, &chain, zone.last_invocation, call));
        }
        if call.invoked > zone.last_invocation.invoked {
            zone.last_invocation = call;
        }
        if call.returned < zone.first_return.returned {
            zone.first_return = call;
        }
    }
    Ok(Some(zone))
}

/// Two zones that each start before the other ends, with the simplest proof.
fn smallest_overlap(zones: &mut [Zone]) -> Option<(&Zone, &Zone)> {
    zones.sort_by_key(Zone::start);
    let zones = &*zones;
    // For each prefix of the zones, the one that ends last.
    let mut longest: Vec<&Zone> = Vec::new();
    let mut overlaps = Vec::new();
    for (position, zone) in zones.iter().enumerate() {
        let before = zones[..position].partition_point(|other| other.start() < zone.end());
        if let Some(&old) = longest[..before]
            .last()
            .filter(|old| zone.start() < old.end())
        {
            overlaps.push((old, zone));
        }
        let longer = longest
            .last()
            .copied()
            .filter(|other| other.end() >= zone.end());
        longest.push(longer.unwrap_or(zone));
    }
    overlaps.into_iter().min_by_key(|(old, new)| {
        let distinct = Set::from_iter(proof(old, new));
        (
            !old.last_invocation.action.is_read_only(),
            !is_direct(old),
            distinct.len(),
        )
    })
}

/// Whether the zone's last call observed the value of its head, with no compare-and-set between.
fn is_direct(zone: &Zone) -> bool {
    zone.last_invocation.action.needs()
        == zone.head.map_or(Some(INITIAL), |head| head.action.sets())
}

/// A call of `new` that began after `old` had started.
fn successor(old: &Zone, new: &Zone) -> Call {
    if old.start() < Some(new.first_return.invoked) {
        new.first_return
    } else {
        new.last_invocation
    }
}

fn proof(old: &Zone, new: &Zone) -> Vec<usize> {
    let later = [successor(old, new), new.first_return, old.last_invocation];
    let calls = old.head.map(|_| old.first_return).into_iter().chain(later);
    calls.map(|call| call.index).collect()
}

fn overlap(history: &History, old: &Zone, new: &Zone) -> Anomaly {
    let (origin, stale) = (old.first_return.index, old.last_invocation.index);
    let (newer, completed) = (successor(old, new).index, new.first_return.index);
    let [origin_text, stale_text, newer_text, completed_text] =
        [origin, stale, newer, completed].map(|index| history.cite(index));
    let derived = if is_direct(old) {
        ""
    } else {
        ", or one that compare-and-set derived from it"
    };
    let sentence = if old.head.is_none() {
        format!(
            "{stale_text} observed the initial value{derived}, although {completed_text} had completed before it began."
        )
    } else if newer == completed {
        format!(
            "{stale_text} observed the value of {origin_text}{derived}, although {newer_text} \
                 began after #{origin} and completed before #{stale} began."
        )
    } else {
        format!(
            "{stale_text} observed the value of {origin_text}{derived}, after {completed_text} \
                 had completed. The value of #{completed} is newer, because {newer_text} depends \
                 on the same write and began after #{origin} had completed."
        )
    };
    let anomaly =
        Anomaly::new("stale-read", sentence, proof(old, new)).edge(completed, stale, "realtime");
    match old.head {
        Some(_) => anomaly.edge(origin, newer, "realtime"),
        None => anomaly,
    }
}

/// `earlier` precedes `later` in their chain, but began after `later` had returned.
fn inverted(history: &History, chain: &[Call], earlier: Call, later: Call) -> Anomaly {
    let (first, second) = (history.cite(earlier.index), history.cite(later.index));
    let replaces =
        |call: &&Call| !call.action.is_read_only() && call.action.needs() == earlier.action.needs();
    let anomaly = match chain
        .iter()
        .find(replaces)
        .filter(|_| earlier.action.is_read_only())
    {
        Some(cas) => {
            let mut sentence = format!(
                "{first} observed a value that {} had replaced before it began",
                history.cite(cas.index)
            );
            if cas.index != later.index {
                sentence += &format!(", as {second} shows");
            }
            Anomaly::new(
                "stale-read",
                sentence + ".",
                [cas.index, later.index, earlier.index],
            )
            .edge(earlier.index, cas.index, "rw")
        }
        None => {
            let sentence = format!(
                "{second} depends on {first}, but completed before #{} began.",
                earlier.index
            );
            Anomaly::new("future-read", sentence, [earlier.index, later.index]).edge(
                earlier.index,
                later.index,
                "wr",
            )
        }
    };
    anomaly.edge(later.index, earlier.index, "realtime")
}

fn lost_update(history: &History, writer: Option<Call>, first: Call, second: Call) -> Anomaly {
    let origin = match writer {
        Some(writer) => format!("the state that only {} set", history.cite(writer.index)),
        None => "the initial state".into(),
    };
    let sentence = format!(
        "{} and {} both replaced {origin}.",
        history.cite(first.index),
        history.cite(second.index)
    );
    let calls = writer.into_iter().chain([first, second]);
    Anomaly::new("lost-update", sentence, calls.map(|call| call.index))
}

fn never_written(history: &History, call: Call) -> Anomaly {
    let access = |index| Access::of(history, index).ok();
    let Some(value): Option<&Value> = access(call.index).and_then(|access| access.compared) else {
        let sentence = format!(
            "{} found the mutex held, but no operation acquired it.",
            history.cite(call.index)
        );
        return Anomaly::new("not-linearizable", sentence, [call.index]);
    };
    let key = &history.operations[call.index].key;
    let failed = history
        .operations
        .iter()
        .enumerate()
        .position(|(index, o)| {
            o.outcome == Outcome::Fail
                && o.key == *key
                && access(index).is_some_and(|access| access.written == Some(value))
        });
    unwritten(history, call.index, value, failed)
}

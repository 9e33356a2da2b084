//! Linearizability (Herlihy and Wing, 1990), key by key.
//!
//! `zones` decides a key with unique writes in O(n log n). `search` decides the other keys, over
//! the configurations of `space`. `shrink` reduces a failed search to a few operations.

mod search;
mod shrink;
mod space;
mod zones;

use anyhow::Result;
use quorate_history::{Anomaly, CheckResult, History};

use self::search::Search;
use self::zones::Finding;
use crate::budget::{Exhausted, Meter};
use crate::model::{Call, Model};
use crate::select::{MAX_ANOMALIES, by_key, count, in_order};

type Key<'a> = (Model<'a>, Vec<Call>);

/// The evidence against a history.
enum Violation<'a> {
    Explained(Vec<Anomaly>),
    /// The key whose search failed, and the number of rounds that this took.
    Searched(&'a Key<'a>, u32),
}

pub(crate) fn check(history: &History, meter: &Meter) -> Result<CheckResult> {
    let keys = compile(history, meter)?;
    let anomalies = match find_violation(history, &keys, meter)? {
        None => Vec::new(),
        Some(Violation::Explained(anomalies)) => anomalies,
        Some(Violation::Searched((model, calls), rounds)) => {
            vec![shrink::explain(
                history,
                model,
                calls,
                rounds,
                &meter.share(8),
            )]
        }
    };
    let summary = format!(
        "{} on {}",
        count(history.operations.len(), "operation"),
        count(keys.len(), "key")
    );
    Ok(CheckResult::new("linearizable", summary, anomalies))
}

/// Whether a linearization was found that keeps the order of each process. It proves every weaker
/// model, and real time makes it much easier to find.
pub(crate) fn is_proven(history: &History, meter: &Meter) -> bool {
    let Ok(mut keys) = compile(history, meter) else {
        return false;
    };
    // Equal times count as concurrent, even within a process, so replace times by their ranks.
    let mut events = Vec::new();
    for index in in_order(history) {
        let operation = &history.operations[index];
        events.extend([
            (operation.invoked, index, 0),
            (operation.returned, index, 1),
        ]);
    }
    events.sort_by_key(|&(time, ..)| time);
    let mut ranks = vec![[0; 2]; history.operations.len()];
    for (rank, (_, index, end)) in events.into_iter().enumerate() {
        ranks[index][end] = rank as u64;
    }
    for call in keys.iter_mut().flat_map(|(_, calls)| calls) {
        call.invoked = ranks[call.index][0];
        if call.is_required() {
            call.returned = ranks[call.index][1];
        }
    }
    matches!(find_violation(history, &keys, meter), Ok(None))
}

fn compile<'a>(history: &'a History, meter: &Meter) -> Result<Vec<Key<'a>>> {
    let compile_key = |indices: Vec<usize>| {
        meter.check(history.operations.len() * 2 * size_of::<Call>())?;
        Model::compile(history, &indices)
    };
    by_key(history).into_values().map(compile_key).collect()
}

fn find_violation<'a>(
    history: &History,
    keys: &'a [Key<'a>],
    meter: &Meter,
) -> Result<Option<Violation<'a>>, Exhausted> {
    let mut anomalies = Vec::new();
    let mut undecided = Vec::new();
    for key @ (model, calls) in keys {
        let finding = if model.has_appends() {
            Finding::Undecided
        } else {
            zones::check(history, calls)
        };
        match finding {
            Finding::Linearizable => {}
            Finding::Violation(anomaly) => anomalies.push(anomaly),
            Finding::Undecided => undecided.push(key),
        }
        match anomalies.len() {
            0 => meter.check_time()?,
            MAX_ANOMALIES => break,
            _ => {}
        }
    }
    if !anomalies.is_empty() {
        return Ok(Some(Violation::Explained(anomalies)));
    }
    // Keys take turns, so that a hard key cannot hide a plain violation on another.
    undecided.sort_by_key(|(_, calls)| calls.len());
    let mut turns: std::collections::VecDeque<_> =
        undecided.into_iter().map(|key| (key, None)).collect();
    let mut outcome = Ok(None);
    while let Some((key, search)) = turns.pop_front() {
        let mut search = search.unwrap_or_else(|| Search::new(&key.0, &key.1));
        match search.next_round(meter) {
            Ok(Some(true)) => {}
            Ok(Some(false)) => return Ok(Some(Violation::Searched(key, search.rounds))),
            Ok(None) => turns.push_back((key, Some(search))),
            Err(Exhausted::Memory) => outcome = Err(Exhausted::Memory),
            Err(Exhausted::Time) => return Err(Exhausted::Time),
        }
    }
    outcome
}

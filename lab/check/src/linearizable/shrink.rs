//! Reduces a key that is not linearizable to the operations that prove it.
//!
//! Deleting a write could create a violation that the history does not have. Each step here only
//! removes constraints, mostly by making calls indeterminate, so what remains is a real proof.

use quorate_history::{Anomaly, History};

use super::search::Search;
use crate::budget::Meter;
use crate::minimize::minimize;
use crate::model::{Action, Call, Model};
use crate::select::{Set, cite_all};

/// Explains a search that failed after `rounds`. When time runs out, the proof stays larger.
pub(super) fn explain(
    history: &History,
    model: &Model<'_>,
    calls: &[Call],
    rounds: u32,
    meter: &Meter,
) -> Anomaly {
    let is_invalid = |calls: &[Call]| {
        let mut search = Search::new(model, calls);
        (0..=rounds).find_map(|_| search.next_round(meter).transpose()) == Some(Ok(false))
    };
    let mut calls = shortest_prefix(calls, is_invalid);

    let mut anchors = by_return(&calls);
    anchors.retain(|call| state_after(call).is_some());
    let distances = (1..16).chain((4..usize::BITS).map(|power| 1 << power));
    let anchor = distances
        .map_while(|distance| anchors.iter().nth_back(distance - 1))
        .find(|anchor| is_invalid(&suffix(&calls, anchor)));
    if let Some(anchor) = anchor {
        calls = suffix(&calls, anchor);
    }
    let anchor = anchor.map(|call| call.index);

    let others = by_return(&calls)
        .into_iter()
        .map(|call| call.index)
        .filter(|&index| Some(index) != anchor);
    let needed = minimize(others.collect(), meter, |kept| {
        let kept: Set<usize> = kept.iter().copied().chain(anchor).collect();
        is_invalid(&relax(&calls, |call| kept.contains(&call.index)))
    });
    describe(history, anchor.into_iter().chain(needed).collect())
}

fn by_return(calls: &[Call]) -> Vec<Call> {
    let mut required: Vec<Call> = calls.iter().copied().filter(Call::is_required).collect();
    required.sort_by_key(|call| call.returned);
    required
}

/// Makes the calls indeterminate that are not to be kept.
fn relax(calls: &[Call], keep: impl Fn(&Call) -> bool) -> Vec<Call> {
    calls
        .iter()
        .filter_map(|call| {
            if keep(call) {
                Some(*call)
            } else {
                call.indeterminate()
            }
        })
        .collect()
}

/// The history as it was known at the first response that made it invalid.
fn shortest_prefix(calls: &[Call], is_invalid: impl Fn(&[Call]) -> bool) -> Vec<Call> {
    let returns = by_return(calls);
    let prefix = |last: usize| {
        let now = returns[last].returned;
        let invoked = calls.partition_point(|call| call.invoked <= now);
        relax(&calls[..invoked], |call| call.returned <= now)
    };
    let (mut low, mut high) = (0, returns.len() - 1);
    while low < high {
        let middle = low.midpoint(high);
        if is_invalid(&prefix(middle)) {
            high = middle
        } else {
            low = middle + 1
        }
    }
    prefix(high)
}

fn state_after(call: &Call) -> Option<u64> {
    call.action.sets().or(call.action.needs())
}

/// The history from `anchor` on. The state after it is known, so earlier calls do not matter.
fn suffix(calls: &[Call], anchor: &Call) -> Vec<Call> {
    let later = calls.iter().filter(|call| call.returned >= anchor.invoked);
    later
        .filter_map(|call| {
            if call.index == anchor.index {
                Some(Call {
                    action: Action::Write(state_after(call)?),
                    ..*call
                })
            } else if call.invoked <= anchor.returned {
                call.indeterminate()
            } else {
                Some(*call)
            }
        })
        .collect()
}

fn describe(history: &History, proof: Vec<usize>) -> Anomaly {
    let (&last, earlier) = proof
        .split_last()
        .expect("a key without required calls is valid");
    let sentence = if earlier.is_empty() {
        format!(
            "{} is impossible: no order of the operations that had begun leads to its result.",
            history.cite(last)
        )
    } else {
        format!(
            "{} is impossible given {}: no order that respects real time explains them all, \
                 whichever other operations took effect.",
            history.cite(last),
            cite_all(history, earlier)
        )
    };
    let mut anomaly = Anomaly::new("not-linearizable", sentence, proof.iter().copied());
    for pair in proof.windows(2) {
        if history.operations[pair[0]].returned < history.operations[pair[1]].invoked {
            anomaly = anomaly.edge(pair[0], pair[1], "realtime");
        }
    }
    anomaly
}

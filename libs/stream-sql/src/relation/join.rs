//! Joins: finds the keys in the conditions, and chooses the algorithm.

use std::rc::Rc;

use super::{Kind, Rel, Relation, Role};
use crate::error::Position;
use crate::expr::Expr;
use crate::function::Function;
use crate::limits::MAX_DURATION_MS;
use crate::plan::{JoinKind, JoinStrategy, Time, WindowColumns};

#[derive(Clone)]
pub(crate) struct JoinSpec {
    pub position: Position,
    pub kind: JoinKind,
    /// Over the left columns followed by the right ones.
    pub conditions: Vec<Expr>,
    /// The time columns of `FOR SYSTEM_TIME AS OF`.
    pub temporal: Option<[usize; 2]>,
    pub state_ttl_ms: [Option<i64>; 2],
}

pub(crate) struct JoinAnalysis {
    pub strategy: JoinStrategy,
    pub keys: Vec<JoinKey>,
    /// The conditions that neither the keys nor the strategy enforce.
    pub residual: Vec<Expr>,
}

pub(crate) struct JoinKey {
    /// An expression over each input.
    pub sides: [Expr; 2],
    pub null_safe: bool,
}

impl JoinKind {
    /// Whether unmatched rows of the left (0) or right (1) input are emitted.
    fn preserves(self, side: usize) -> bool {
        matches!(
            (self, side),
            (Self::Full, _) | (Self::Left | Self::Anti, 0) | (Self::Right, 1)
        )
    }

    pub(crate) fn emits_right(self) -> bool {
        !matches!(self, Self::Semi | Self::Anti)
    }
}

/// Inclusive lower and upper bounds.
type Bounds = (Option<i64>, Option<i64>);

/// The bounds on an integer `x` from `x comparison value`, or from the flipped comparison.
pub(super) fn bounds(comparison: Function, flipped: bool, value: i64) -> Option<Bounds> {
    Some(match (comparison, flipped) {
        (Function::Eq, _) => (Some(value), Some(value)),
        (Function::LtEq, false) | (Function::GtEq, true) => (None, Some(value)),
        (Function::Lt, false) | (Function::Gt, true) => (None, Some(value.checked_sub(1)?)),
        (Function::GtEq, false) | (Function::LtEq, true) => (Some(value), None),
        (Function::Gt, false) | (Function::Lt, true) => (Some(value.checked_add(1)?), None),
        _ => return None,
    })
}

/// The only input that an expression reads, and the expression over that input.
fn one_sided(expr: &Expr, left_width: usize) -> Option<(usize, Expr)> {
    let columns = expr.columns();
    let side = usize::from(*columns.first()? >= left_width);
    let alone = !expr.is_volatile()
        && columns
            .iter()
            .all(|column| usize::from(*column >= left_width) == side);
    alone.then(|| (side, expr.renumber(&|column| column - side * left_width)))
}

/// Orders two operands as left and right, and tells whether they were flipped.
fn opposite(a: &Expr, b: &Expr, left_width: usize) -> Option<([Expr; 2], bool)> {
    match (one_sided(a, left_width)?, one_sided(b, left_width)?) {
        ((0, left), (1, right)) => Some(([left, right], false)),
        ((1, right), (0, left)) => Some(([left, right], true)),
        _ => None,
    }
}

/// Filters the inputs by the one-sided conditions that may move there, and returns the others.
fn push_down(
    inputs: &mut [Rel; 2],
    spec: &JoinSpec,
    conditions: Vec<Expr>,
    allowed: [bool; 2],
) -> Vec<Expr> {
    let (mut pushed, mut kept) = ([Vec::new(), Vec::new()], Vec::new());
    for condition in conditions {
        match one_sided(&condition, inputs[0].columns.len()) {
            // Filtering out a version would keep the previous one valid.
            Some((side, local)) if allowed[side] && (side == 0 || spec.temporal.is_none()) => {
                pushed[side].push(local)
            }
            _ => kept.push(condition),
        }
    }
    for (input, conditions) in inputs.iter_mut().zip(pushed) {
        *input = input.clone().filter(conditions);
    }
    kept
}

impl Relation {
    pub fn join(mut inputs: [Rel; 2], mut spec: JoinSpec) -> Rel {
        let (kind, conditions) = (spec.kind, std::mem::take(&mut spec.conditions));
        spec.conditions = push_down(
            &mut inputs,
            &spec,
            conditions,
            [!kind.preserves(0), !kind.preserves(1)],
        );
        let analysis = analyze(&inputs, &spec);
        let columns = |side: usize| {
            // A padded side has null times, which no later operator can use.
            let padded = kind.preserves(1 - side);
            let mut columns = inputs[side].columns.clone();
            for (index, column) in columns.iter_mut().enumerate() {
                let keeps_role = match analysis.strategy {
                    JoinStrategy::Regular => false,
                    JoinStrategy::Interval { times, .. } => {
                        times[side] == Time::Event(index) || column.role == Role::ProcessingTime
                    }
                    JoinStrategy::Window(_) => column.role.window().is_some(),
                    JoinStrategy::Temporal(_) => side == 0,
                };
                if padded || !keeps_role {
                    column.role = Role::Plain;
                }
            }
            columns
        };
        let columns = (0..=usize::from(kind.emits_right()))
            .flat_map(columns)
            .collect();
        let updating = inputs[0].updating
            || analysis.strategy == JoinStrategy::Regular
                && (inputs[1].updating || kind.preserves(0) || kind.preserves(1));
        Rc::new(Self {
            updating,
            ..Self::new(Kind::Join(spec, analysis), inputs.into(), columns)
        })
    }

    pub(super) fn filter_join(&self, mut spec: JoinSpec, conditions: Vec<Expr>) -> Rel {
        let mut inputs = [self.inputs[0].clone(), self.inputs[1].clone()];
        let mut rest = push_down(
            &mut inputs,
            &spec,
            conditions,
            [!spec.kind.preserves(1), !spec.kind.preserves(0)],
        );
        if spec.kind == JoinKind::Inner {
            spec.conditions
                .extend(rest.extract_if(.., |condition| !condition.is_volatile()));
        }
        Self::join(inputs, spec).filter_here(rest)
    }
}

fn analyze(inputs: &[Rel; 2], spec: &JoinSpec) -> JoinAnalysis {
    let mut residual = spec.conditions.clone();
    let insert_only = !inputs[0].updating && !inputs[1].updating;
    let strategy = if let Some(times) = spec.temporal {
        JoinStrategy::Temporal(times)
    } else if insert_only && let Some(windows) = take_windows(inputs, &mut residual) {
        windows
    } else if insert_only
        && spec.kind.emits_right()
        && let Some(interval) = take_interval(inputs, &mut residual)
    {
        interval
    } else {
        JoinStrategy::Regular
    };
    // All versions of a row must have the same join key, so only its primary key qualifies.
    let usable = |key: &JoinKey| {
        spec.temporal.is_none()
            || inputs[1]
                .upsert_key
                .iter()
                .flatten()
                .any(|column| key.sides[1].as_column() == Some(*column))
    };
    let mut keys = Vec::new();
    residual.retain(|condition| {
        let Some(key) = key(condition, inputs).filter(usable) else {
            return true;
        };
        keys.push(key);
        false
    });
    JoinAnalysis {
        strategy,
        keys,
        residual,
    }
}

fn key(condition: &Expr, inputs: &[Rel; 2]) -> Option<JoinKey> {
    let (a, b, null_safe) = match condition.as_call()? {
        (Function::Eq, [a, b]) => (a, b, false),
        (Function::Not, [inner])
            if let Some((Function::IsDistinctFrom, [a, b])) = inner.as_call() =>
        {
            (a, b, true)
        }
        _ => return None,
    };
    Some(JoinKey {
        sides: opposite(a, b, inputs[0].columns.len())?.0,
        null_safe,
    })
}

/// Removes the equalities of `window_start` and `window_end`, if both are there.
fn take_windows(inputs: &[Rel; 2], conditions: &mut Vec<Expr>) -> Option<JoinStrategy> {
    let find = |wanted: fn(Role) -> bool| {
        conditions
            .iter()
            .enumerate()
            .find_map(|(index, condition)| {
                let [left, right] = key(condition, inputs)?.sides;
                (wanted(inputs[0].role(&left)) && wanted(inputs[1].role(&right)))
                    .then_some((index, [left.as_column()?, right.as_column()?]))
            })
    };
    let (first, starts) = find(|role| matches!(role, Role::WindowStart(tag) if tag.event_time))?;
    let (second, ends) = find(|role| matches!(role, Role::WindowEnd(tag) if tag.event_time))?;
    conditions.remove(first.max(second));
    conditions.remove(first.min(second));
    Some(JoinStrategy::Window([0, 1].map(|side| WindowColumns {
        start: starts[side],
        end: ends[side],
    })))
}

/// Removes the bounds on the difference of two time attributes, if it is bounded on both sides.
fn take_interval(inputs: &[Rel; 2], conditions: &mut Vec<Expr>) -> Option<JoinStrategy> {
    let found: Vec<_> = conditions
        .iter()
        .filter_map(|condition| time_bounds(inputs, condition))
        .collect();
    let (times, lower, upper) = found.iter().find_map(|(times, _)| {
        let bounds = found
            .iter()
            .filter(|(other, _)| other == times)
            .map(|(_, bounds)| bounds);
        Some((
            *times,
            bounds.clone().filter_map(|bounds| bounds.0).max()?,
            bounds.filter_map(|bounds| bounds.1).min()?,
        ))
    })?;
    conditions
        .retain(|condition| time_bounds(inputs, condition).is_none_or(|(other, _)| other != times));
    Some(JoinStrategy::Interval {
        times,
        lower,
        upper,
    })
}

fn time_bounds(inputs: &[Rel; 2], condition: &Expr) -> Option<([Time; 2], Bounds)> {
    let (comparison, [a, b]) = condition.as_call()? else {
        return None;
    };
    let ([left, right], flipped) = opposite(a, b, inputs[0].columns.len())?;
    let ((left, left_shift), (right, right_shift)) = (
        shifted_time(&inputs[0], &left)?,
        shifted_time(&inputs[1], &right)?,
    );
    let same_clock = (left == Time::Processing) == (right == Time::Processing);
    same_clock.then_some((
        [left, right],
        bounds(comparison, flipped, right_shift - left_shift)?,
    ))
}

/// Splits `time + interval` into the time attribute and milliseconds.
fn shifted_time(input: &Relation, expr: &Expr) -> Option<(Time, i64)> {
    let Some((function @ (Function::Add | Function::Subtract), [time, interval])) = expr.as_call()
    else {
        return Some((input.time(expr)?, 0));
    };
    let (time, shift) = shifted_time(input, time)?;
    let micros = match interval.as_call() {
        Some((Function::Multiply, [a, b])) => a.as_int()?.checked_mul(b.as_int()?)?,
        _ => interval.as_int()?,
    };
    let shift = if function == Function::Add {
        shift + micros / 1000
    } else {
        shift - micros / 1000
    };
    (shift.abs() <= MAX_DURATION_MS).then_some((time, shift))
}

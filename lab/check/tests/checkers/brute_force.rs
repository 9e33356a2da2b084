//! Compares the checkers with a trial of every order, on small seeded histories of both verdicts.
//! `QUORATE_CHECK_SEEDS` sets their number.

use std::collections::BTreeMap;

use fastrand::Rng;
use quorate_check::Checker;
use quorate_history::{History, Operation, Outcome, Value, Verdict, json};

type Store = BTreeMap<String, Value>;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Workload {
    UniqueWrites,
    UniqueCas,
    FewValues,
    Strings,
    Mutex,
    Sets,
    Lists,
    Registers,
}
use Workload::*;

fn push(list: &mut Value, element: &Value) {
    *list = list
        .as_array()
        .into_iter()
        .flatten()
        .chain([element])
        .cloned()
        .collect();
}

/// The sequential specification of every workload.
fn execute(store: &mut Store, o: &Operation) -> Value {
    let state = store.entry(o.key.clone()).or_default();
    match o.f.as_str() {
        "read" => return state.clone(),
        "write" | "delete" => *state = o.value.clone(),
        "cas" if *state == o.value[0] => *state = o.value[1].clone(),
        "acquire" if state.is_null() => *state = json!("held"),
        "release" if !state.is_null() => *state = Value::Null,
        "append" => {
            *state = json!(state.as_str().unwrap_or("").to_owned() + o.value.as_str().unwrap())
        }
        "add" => {
            push(state, &o.value);
            state.as_array_mut().unwrap().sort_by_key(Value::as_u64);
        }
        "txn" => {
            let mut steps = o.value.clone();
            for step in steps.as_array_mut().unwrap() {
                let list = store.entry(step[1].to_string()).or_default();
                if step[0] == "r" {
                    step[2] = list.clone()
                } else if step[0] == "w" {
                    *list = step[2].clone()
                } else {
                    push(list, &step[2])
                }
            }
            return steps;
        }
        _ => return json!(false),
    }
    json!(true)
}

fn request(
    workload: Workload,
    serial: u64,
    current: Option<&Value>,
    rng: &mut Rng,
) -> (&'static str, Value) {
    let text = json!(["a", "b", "ab", "é"][rng.usize(..4)]);
    match (workload, rng.u8(..8)) {
        (Lists | Registers, _) => {
            let write = if workload == Lists { "append" } else { "w" };
            let steps = (0..rng.u64(1..4)).map(|step| {
                if rng.bool() {
                    json!(["r", rng.u8(..2), null])
                } else {
                    json!([write, rng.u8(..2), 10 * serial + step])
                }
            });
            ("txn", steps.collect())
        }
        (Mutex, ..4) => ("acquire", Value::Null),
        (Mutex, _) => ("release", Value::Null),
        (_, ..3) | (UniqueWrites, 3) => ("read", Value::Null),
        (UniqueCas, 3..5) => ("cas", json!([current, serial])),
        (UniqueCas, 5) => ("cas", json!([rng.u64(..=serial), serial])),
        (UniqueCas | UniqueWrites, _) => ("write", json!(serial)),
        (FewValues, 3..5) => ("cas", json!([rng.u8(..3), rng.u8(..3)])),
        (FewValues, 5) if rng.bool() => ("delete", Value::Null),
        (FewValues, _) => ("write", json!(rng.u8(..3))),
        (Strings, 3) => ("write", text),
        (Strings, _) => ("append", text),
        (Sets, _) => ("add", json!(serial)),
    }
}

/// Runs a store that sometimes answers from an old state, or applies a write that it refused.
fn generate(workload: Workload, seed: u64) -> Vec<Operation> {
    let mut rng = Rng::with_seed(seed);
    let (keys, processes, timeouts) = (rng.u8(1..3), rng.usize(2..5), rng.u8(..12));
    let mut clocks = vec![0; processes];
    let mut versions = vec![Store::new()];
    let mut operations = Vec::new();
    let has_transactions = matches!(workload, Lists | Registers);
    for serial in 0..rng.u64(4..if has_transactions { 7 } else { 11 }) {
        let version = if rng.u8(..3) == 0 {
            rng.usize(..versions.len())
        } else {
            versions.len() - 1
        };
        let mut store = versions[version].clone();
        let key = if has_transactions {
            String::new()
        } else {
            rng.u8(..keys).to_string()
        };
        let (f, value) = request(workload, serial, store.get(&key), &mut rng);
        let process = rng.usize(..processes);
        let invoked = (2 * serial).max(clocks[process]);
        clocks[process] = invoked + rng.u64(..8);
        let operation =
            Operation::new(process as u64, f, key, value).during(invoked, clocks[process]);
        let result = execute(&mut store, &operation);
        if rng.u8(..4) == 0 {
            store = versions[versions.len() - 1].clone();
            execute(&mut store, &operation);
        }
        versions.push(store);
        operations.push(match rng.u8(..30) {
            roll if roll == 29 || f == "release" && result == false => operation.fail("refused"),
            roll if roll < timeouts => operation.info("timeout"),
            _ => operation.ok(result),
        });
    }
    operations
}

/// Whether the successful operations of `left` and any indeterminate ones have a legal order.
fn has_order(
    operations: &[Operation],
    left: &[usize],
    store: &Store,
    precedes: &dyn Fn(usize, usize) -> bool,
) -> bool {
    let mut required = left.iter().filter(|&&index| operations[index].is_ok());
    let can_be_next = |&next: &usize| {
        let operation = &operations[next];
        if operation.outcome == Outcome::Fail
            || required.clone().any(|&other| precedes(other, next))
        {
            return false;
        }
        let mut store = store.clone();
        let result = execute(&mut store, operation);
        let rest: Vec<usize> = left
            .iter()
            .copied()
            .filter(|&other| other != next)
            .collect();
        let is_legal = if operation.is_ok() {
            result == operation.result
        } else {
            result != false && !operation.is_read()
        };
        is_legal && has_order(operations, &rest, &store, precedes)
    };
    left.iter().any(can_be_next) || required.next().is_none()
}

fn is_ordered(operations: &[Operation], precedes: impl Fn(usize, usize) -> bool) -> bool {
    has_order(
        operations,
        &Vec::from_iter(0..operations.len()),
        &Store::new(),
        &precedes,
    )
}

fn is_linearizable(all: &[Operation]) -> bool {
    is_ordered(all, |a, b| all[a].returned < all[b].invoked)
}

/// The definition of causal consistency, on a matrix of all pairs.
fn is_causal(all: &[Operation]) -> bool {
    let n = all.len();
    let pairs = || (0..n).flat_map(|a| (0..n).map(move |b| (a, b)));
    let close = |mut order: Vec<Vec<bool>>| {
        for (via, (a, b)) in (0..n).flat_map(|via| pairs().map(move |pair| (via, pair))) {
            order[a][b] |= order[a][via] && order[via][b];
        }
        order
    };
    let conflicts = |w: usize, r: usize| {
        !all[w].is_read() && all[r].is_read() && all[r].is_ok() && all[w].key == all[r].key
    };
    let observes = |w: usize, r: usize| {
        conflicts(w, r)
            && (all[r].result == all[w].value
                || all[r]
                    .result
                    .as_array()
                    .is_some_and(|set| set.contains(&all[w].value)))
    };
    let mut causal = vec![vec![false; n]; n];
    for (a, b) in pairs() {
        causal[a][b] =
            observes(a, b) || a < b && all[a].is_ok() && all[a].process == all[b].process;
    }
    let causal = close(causal);
    all.iter().all(|Operation { process, .. }| {
        let mut order = causal.clone();
        for (w, r) in
            pairs().filter(|&(w, r)| conflicts(w, r) && causal[w][r] && all[r].process == *process)
        {
            match (0..n).find(|&source| observes(source, r)) {
                _ if all[w].outcome == Outcome::Fail => return false,
                _ if observes(w, r) => {}
                Some(source) if all[w].f == "write" => order[w][source] = true,
                _ => return false,
            }
        }
        close(order)
            .iter()
            .enumerate()
            .all(|(index, row)| !row[index])
    })
}

fn compare(checker: Checker, workloads: &[Workload], oracle: impl Fn(&[Operation]) -> bool) {
    let seeds = std::env::var("QUORATE_CHECK_SEEDS").map_or(600, |seeds| seeds.parse().unwrap());
    for &workload in workloads {
        let mut counts = [0; 2];
        for seed in 0..seeds {
            let history = History::from(generate(workload, seed));
            if !history.operations.iter().any(Operation::is_ok) {
                continue;
            }
            let is_valid = oracle(&history.operations);
            counts[usize::from(is_valid)] += 1;
            let result = crate::check(&checker, &history);
            let expected = if is_valid {
                Verdict::Valid
            } else {
                Verdict::Invalid
            };
            assert_eq!(
                result.verdict,
                expected,
                "{workload:?}, seed {seed}: {result}\n{}",
                json!(history)
            );
            if checker == Checker::Linearizable && !is_valid {
                // A proof needs no other read. One from unique values needs no other write either.
                let mut relaxed = history.operations;
                for (index, operation) in relaxed.iter_mut().enumerate() {
                    if operation.is_ok() && !result.anomalies[0].operations.contains(&index) {
                        let can_float = operation.is_read()
                            || result.anomalies[0].name != "not-linearizable"
                                && operation.result != false;
                        if can_float {
                            operation.outcome = Outcome::Info;
                        }
                    }
                }
                assert!(
                    !oracle(&relaxed),
                    "{workload:?}, seed {seed}: no proof: {result}"
                );
            }
        }
        assert!(
            counts.iter().all(|&count| count > seeds / 30),
            "{workload:?}: {counts:?}"
        );
    }
}

#[test]
fn linearizable() {
    compare(
        Checker::Linearizable,
        &[UniqueWrites, UniqueCas, FewValues, Strings, Mutex],
        is_linearizable,
    );
}

#[test]
fn sequential() {
    compare(
        Checker::Sequential,
        &[UniqueWrites, UniqueCas, FewValues, Strings, Mutex, Sets],
        |all| is_ordered(all, |a, b| a < b && all[a].process == all[b].process),
    );
}

#[test]
fn causal_and_session() {
    compare(Checker::Causal, &[UniqueWrites, Sets], is_causal);
    compare(Checker::Session, &[UniqueWrites, Sets], is_causal);
}

#[test]
fn serializable() {
    compare(Checker::Serializable, &[Lists, Registers], |all| {
        is_ordered(all, |_, _| false)
    });
    compare(
        Checker::StrictSerializable,
        &[Lists, Registers],
        is_linearizable,
    );
}

/// Whether the transactions in `left` can commit after `states`. Each reads an earlier state, and
/// no key that it writes has changed since then.
fn has_snapshots(left: &[&Operation], states: &[Store]) -> bool {
    let current = states.last().unwrap();
    let can_be_next = |next: usize| {
        let mut rest = left.to_vec();
        let o = rest.remove(next);
        let is_snapshot = |state: &Store| {
            let mut writes = o.value.as_array().unwrap().iter().filter(|it| it[0] != "r");
            let is_unchanged = writes.all(|step| {
                let [then, now] = [state, current].map(|it| it.get(&step[1].to_string()));
                then.unwrap_or(&Value::Null) == now.unwrap_or(&Value::Null)
            });
            is_unchanged && execute(&mut state.clone(), o) == o.result
        };
        let can_commit = match o.outcome {
            Outcome::Ok => states.iter().any(is_snapshot),
            Outcome::Info => true,
            Outcome::Fail => false,
        };
        let mut committed = current.clone();
        execute(&mut committed, o);
        can_commit && has_snapshots(&rest, &[states, &[committed]].concat())
    };
    !left.iter().any(|o| o.is_ok()) || (0..left.len()).any(can_be_next)
}

#[test]
fn snapshot_isolation() {
    compare(Checker::SnapshotIsolation, &[Lists, Registers], |all| {
        has_snapshots(&Vec::from_iter(all), &[Store::new()])
    });
}

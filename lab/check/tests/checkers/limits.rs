//! Large histories, exhausted budgets, unfit histories and a user's command.

use std::time::Duration;

use quorate_check::{Budget, Checker, Registers, make_one_read_stale, run};
use quorate_history::{History, Operation, Verdict};

use crate::anomalies::history;
use crate::check;

const FLAKY: Registers = Registers {
    operations: 2000,
    clients: 5,
    keys: 1,
    values: Some(5),
    has_cas: true,
    indeterminate_percent: 10,
};

#[test]
fn many_indeterminate_operations_leave_both_verdicts_decidable() {
    for values in [None, Some(5)] {
        let mut all = Registers { values, ..FLAKY }.generate(1);
        assert_eq!(check(&Checker::Linearizable, &all).verdict, Verdict::Valid);
        // The repeated value makes this a case for the search.
        let end = all.end() + 1;
        for o in history("0 write 0 -1; 0 write 0 -1; 0 write 0 -2; 0 read 0 -1").operations {
            all.operations.push(Operation {
                invoked: end + o.invoked,
                returned: end + o.returned,
                ..o
            });
        }
        assert_eq!(
            check(&Checker::Linearizable, &all).anomalies[0].operations,
            [2002, 2003]
        );
    }
}

#[test]
fn unique_writes_are_decided_at_any_concurrency() {
    let valid = Registers {
        clients: 200,
        values: None,
        has_cas: false,
        ..FLAKY
    }
    .generate(1);
    assert_eq!(
        check(&Checker::Linearizable, &valid).verdict,
        Verdict::Valid
    );
    let stale = make_one_read_stale(&valid).unwrap();
    assert_eq!(
        check(&Checker::Linearizable, &stale).anomalies[0].name,
        "stale-read"
    );
}

#[test]
fn skewed_clocks_break_only_linearizability() {
    let mut skewed = Registers {
        keys: 3,
        values: None,
        has_cas: false,
        ..FLAKY
    }
    .generate(1);
    for operation in &mut skewed.operations {
        operation.invoked += 5000 * operation.process;
        operation.returned += 5000 * operation.process;
    }
    assert_eq!(
        check(&Checker::Linearizable, &skewed).verdict,
        Verdict::Invalid
    );
    assert_eq!(check(&Checker::Sequential, &skewed).verdict, Verdict::Valid);
}

#[test]
fn an_exhausted_budget_or_an_empty_history_is_unknown() {
    let hard = Registers {
        clients: 500,
        values: Some(100),
        ..FLAKY
    }
    .generate(1);
    for (history, time, memory, reason) in [
        (&hard, Duration::from_micros(100), usize::MAX, "time"),
        (&hard, Duration::MAX, 1 << 18, "memory"),
        (&History::default(), Duration::MAX, usize::MAX, "empty"),
    ] {
        let result = run(&Checker::Linearizable, history, &Budget { time, memory }).unwrap();
        assert!(
            result.verdict == Verdict::Unknown && result.summary.contains(reason),
            "{result}"
        );
    }
}

#[test]
fn an_unknown_function_is_an_error() {
    for name in "linearizable sequential causal serializable counter set bank lock".split(' ') {
        let error = run(
            &name.parse().unwrap(),
            &history("0 swap x 1"),
            &Budget::default(),
        )
        .unwrap_err();
        assert!(format!("{error:#}").contains("#0 (swap"), "{error:#}");
    }
}

#[test]
fn a_command_answers_with_its_exit_code() {
    let history = history("0 swap x 1");
    let answer = |line: &str, time| {
        run(
            &Checker::Command(line.into()),
            &history,
            &Budget {
                time,
                ..Budget::default()
            },
        )
    };
    let patient = |line| answer(line, Duration::MAX);
    assert_eq!(
        patient(r#"grep swap && grep swap "$1""#).unwrap().verdict,
        Verdict::Valid
    );
    assert_eq!(
        patient("echo '#0 and #7'; exit 1").unwrap().anomalies[0].operations,
        [0]
    );
    assert_eq!(patient("exit 2").unwrap().verdict, Verdict::Unknown);
    assert!(patient("exit 3").is_err());
    assert!(patient("echo Traceback >&2; exit 1").is_err());
    assert_eq!(
        answer("sleep 600", Duration::from_millis(50))
            .unwrap()
            .verdict,
        Verdict::Unknown
    );
}

#[test]
fn a_budget_that_runs_out_during_the_check_is_unknown() {
    use quorate_history::{Operation, json};

    let guarantees = json!({ "sessions": [], "quorum": false });
    for (name, f, value, result) in [
        ("counter", "read", json!(null), json!(0)),
        ("bank", "read", json!(null), json!([1])),
        ("lock", "write", json!(1), json!(true)),
        ("crdt", "guarantees", guarantees, json!(null)),
        ("log", "send", json!(1), json!(0)),
        ("queue", "enqueue", json!(1), json!(null)),
        ("jobs", "submit", json!(1), json!(null)),
        (
            "rate",
            "take",
            json!({ "limit": 1, "seconds": 1 }),
            json!(true),
        ),
    ] {
        let history = vec![Operation::new(0, f, "x", value).ok(result); 1000].into();
        // Enough for the index that every checker starts with.
        for (memory, is_exhausted) in [(10_000, true), (1 << 20, false)] {
            let budget = Budget {
                time: Duration::MAX,
                memory,
            };
            let result = run(&name.parse().unwrap(), &history, &budget).unwrap();
            let is_reported =
                result.verdict == Verdict::Unknown && result.summary.contains("memory budget");
            assert_eq!(is_reported, is_exhausted, "{result}");
        }
    }
}

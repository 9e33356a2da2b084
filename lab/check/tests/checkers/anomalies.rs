//! Textbook histories with the anomaly that each checker must name.

use quorate_check::{Budget, Checker, infer, run, run_from};
use quorate_history::{History, Operation, Value};

use crate::check;

/// Successive operations as `PROCESS F KEY JSON [fail|info|final]`. The JSON is the result of a
/// read or an acquire, and otherwise the value. Each process has its own node.
pub fn history(text: &str) -> History {
    let operations = (0..).zip(text.split(';')).map(|(step, line): (u64, _)| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let json: Value = words[3]
            .replace("[a,", r#"["append","#)
            .replace("[w,", r#"["w","#)
            .replace("[r,", r#"["r","#)
            .parse()
            .unwrap();
        let (value, result) = match words[1] {
            "read" | "acquire" => (Value::Null, json),
            "txn" => (json.clone(), json),
            _ => (json, Value::Null),
        };
        let mut operation = Operation::new(words[0].parse().unwrap(), words[1], words[2], value)
            .on(format!("n{}", words[0]))
            .during(2000 * step, 2000 * step + 1000);
        operation.is_final = words.contains(&"final");
        match words.get(4) {
            Some(&"fail") => operation.fail("refused"),
            Some(&"info") => operation.info("timeout"),
            _ => operation.ok(result),
        }
    });
    Vec::from_iter(operations).into()
}

/// The checker (`*` if it is also the inferred one), the anomaly or verdict, and the history.
const CASES: &str = "\
*linearizable stale-read 0 write x 1; 1 read x null
linearizable stale-read 0 write x 1; 0 cas x [1,2]; 1 read x 1
linearizable future-read 1 read x 1; 0 write x 1
linearizable garbage-read 0 read x 1
linearizable aborted-read 0 write x 1 fail; 1 read x 1
linearizable lost-update 0 write x 1; 0 cas x [1,2]; 1 cas x [1,3]
linearizable cyclic-updates 0 cas x [1,2]; 1 cas x [2,1]
linearizable valid 0 write x 1 info; 0 write x 2; 0 read x 1
linearizable unknown 0 write x 1 info
*linearizable lost-update 0 acquire x null; 1 acquire x null
sequential valid 0 write x 1; 1 read x null
sequential not-sequential 0 write x 1; 0 read y null; 1 write y 1; 1 read x null
sequential not-sequential 0 write x 1; 1 write x 2; 0 read x 2; 1 read x 1
sequential not-sequential 0 write x 1; 1 write x 2; 0 read x [1,2]
causal valid 0 write x 1; 1 write x 2; 0 read x 2; 1 read x 1
causal valid 0 write x 1; 1 write x 2; 0 read x [1,2]
causal cyclic-causality 0 read x 1; 0 write y 1; 1 read y 1; 1 write x 1
causal unknown 0 write x 1; 0 write x 1; 0 write x 2; 0 read x 1
session read-your-writes 0 write x 1; 0 write x 2; 0 read x 1
session monotonic-reads 0 write x 1; 1 read x 1; 1 read x null
session monotonic-reads 0 write x 1; 1 write x 2; 2 read x 1; 2 read x 2; 2 read x 1
session monotonic-writes 0 add x 1; 0 add x 2; 1 read x [2]
session writes-follow-reads 0 write x 1; 1 read x 1; 1 write y 1; 2 read y 1; 2 read x null
read-your-writes read-your-writes 0 add x 1; 0 read x []
read-your-writes valid 0 write x 1; 1 read x 1; 1 read x null
monotonic-reads monotonic-reads 0 add x 1; 0 add x 2; 1 read x [1,2]; 1 read x [2]
monotonic-reads valid 0 write x 1; 0 read x null
convergence valid 0 read x [1,2] final; 1 read x [1] final; 1 read x [2,1] final
convergence divergence 0 write x 1; 0 read x 1; 1 read x null
convergence divergence 0 read x [1,1,2] final; 1 read x [1,2,2] final
convergence unknown 0 write x 1; 0 read x 1 final
convergence unknown 0 read x 1 final; 1 read x 1 final; 2 read x null info final
serializable G0 0 txn - [[a,1,1],[a,2,1]]; 1 txn - [[a,1,2],[a,2,2]]; 2 txn - [[r,1,[1,2]],[r,2,[2,1]]]
serializable G1a 0 txn - [[a,1,1]] fail; 1 txn - [[r,1,[1]]]
serializable G1b 0 txn - [[a,1,1],[a,1,2]]; 1 txn - [[r,1,[1]]]
serializable G1c 0 txn - [[a,1,1],[r,2,[1]]]; 1 txn - [[a,2,1],[r,1,[1]]]
serializable G-single 0 txn - [[a,1,1],[a,2,1]]; 1 txn - [[r,1,[]],[r,2,[1]]]
serializable G2-item 0 txn - [[r,1,[]],[a,2,1]]; 1 txn - [[r,2,[]],[a,1,1]]
serializable internal 0 txn - [[a,1,1],[r,1,[]]]
serializable duplicate-elements 0 txn - [[a,1,1]]; 1 txn - [[r,1,[1,1]]]
serializable torn-append 0 txn - [[a,1,1],[a,1,2]]; 1 txn - [[r,1,[2]]]
serializable incompatible-order 0 txn - [[a,1,1],[r,1,[1]]]; 1 txn - [[a,1,2],[r,1,[2]]]
serializable valid 0 txn - [[a,1,1]]; 1 txn - [[r,1,[]]]
*strict-serializable G-single-realtime 0 txn - [[a,1,1]]; 1 txn - [[r,1,[]]]
read-committed valid 0 txn - [[a,1,1]]; 1 txn - [[r,1,[]],[r,1,[1]]]
read-committed G0 0 txn - [[a,1,1],[a,2,1]]; 1 txn - [[a,1,2],[a,2,2]]; 2 txn - [[r,1,[1,2]],[r,2,[2,1]]]
read-committed valid 0 txn - [[r,1,null],[w,1,1]]; 1 txn - [[r,1,null],[w,1,2]]
read-committed G1a 0 txn - [[w,1,1]] fail; 1 txn - [[r,1,1]]
read-committed G1b 0 txn - [[w,1,1],[w,1,2]]; 1 txn - [[r,1,1]]
read-committed G1c 0 txn - [[w,1,1],[r,2,1]]; 1 txn - [[w,2,1],[r,1,1]]
read-committed internal 0 txn - [[w,1,1],[r,1,null]]
read-committed internal 0 txn - [[r,1,1],[w,1,1]]
read-committed garbage-read 0 txn - [[r,1,1]]
snapshot-isolation valid 0 txn - [[r,1,[]],[a,2,1]]; 1 txn - [[r,2,[]],[a,1,1]]
snapshot-isolation valid 0 txn - [[r,1,null],[w,2,1]]; 1 txn - [[r,2,null],[w,1,1]]
snapshot-isolation G-single 0 txn - [[r,1,[]],[a,2,1],[a,3,1]]; 1 txn - [[r,2,[]],[a,1,1],[a,3,2]]
snapshot-isolation G-single 0 txn - [[r,1,[]],[a,1,1]]; 1 txn - [[r,1,[]],[a,1,2]]
snapshot-isolation lost-update 0 txn - [[r,1,null],[w,1,1]]; 1 txn - [[r,1,null],[w,1,2]]
snapshot-isolation G-single 0 txn - [[w,1,1],[w,2,1]]; 1 txn - [[w,1,2],[w,2,2]]; 2 txn - [[r,1,1],[r,2,2]]
snapshot-isolation G-nonadjacent 0 txn - [[w,1,1]]; 1 txn - [[w,2,1]]; 2 txn - [[r,1,1],[r,2,null]]; 3 txn - [[r,1,null],[r,2,1]]
serializable G2-item 0 txn - [[r,1,null],[w,2,1]]; 1 txn - [[r,2,null],[w,1,1]]
serializable valid 0 txn - [[w,1,1]]; 0 txn - [[w,1,2]]; 1 txn - [[r,1,1]]
*strict-serializable G-single-realtime 0 txn - [[w,1,1]]; 0 txn - [[w,1,2]]; 1 txn - [[r,1,1]]
*counter valid 0 add x 5; 0 add x -2 info; 1 read x 5; 1 read x 3
counter counter-too-low 0 add x 5; 1 read x 0
counter counter-too-high 0 add x 5 fail; 1 read x 5; 0 add x 5
counter unknown 0 add x 5
eventual-counter valid 0 add x 5; 1 read x 0 final; 1 read x 5 final
eventual-counter counter-too-low 0 add x 5; 1 read x 0 final; 0 read x 5 final
eventual-counter unknown 1 read x 0; 0 add x 5
eventual-counter unknown 1 read x 0 final; 0 add x 5
*set valid 0 add x 1; 0 add x 2 info; 1 read x [2]; 1 read x [1] final
set lost-write 0 add x 1; 0 read x [] final; 1 read x [1] final
set aborted-read 0 add x 1 fail; 0 read x [1]
set future-read 0 read x [1]; 0 add x 1
set duplicate-elements 0 add x 1; 0 read x [1,1]
set valid 0 add x 1; 0 add x 1 info; 0 read x [1,1]
set unknown 0 read x []; 0 add x 1
*bank valid 0 init - [5,5]; 0 read - [3,7]
bank wrong-total 0 init - [5,5]; 0 read - [3,5]
bank wrong-total 0 read - [5,5]; 0 read - [3,5]
bank negative-balance 0 read - [-1,11]
bank unknown 0 init - [5,5]
*lock valid 0 acquire x 1; 1 acquire x 2; 0 write x 1; 1 write x 2; 1 write x 2
lock duplicate-token 0 acquire x 1; 1 acquire x 1
lock token-regression 0 acquire x 2; 1 acquire x 1
lock unfenced-write 0 acquire x 1; 1 acquire x 2; 1 write x 2; 0 write x 1
lock unknown 0 acquire x false";

#[test]
fn each_anomaly_has_its_name() {
    for case in CASES.lines() {
        let columns: Vec<&str> = case.splitn(3, ' ').collect();
        let checker: Checker = columns[0].trim_start_matches('*').parse().unwrap();
        let history = history(columns[2]);
        let result = check(&checker, &history);
        println!("{result}");
        let found = result
            .anomalies
            .first()
            .map_or(result.verdict.to_string(), |anomaly| anomaly.name.clone());
        assert_eq!(found, columns[1], "{case}");
        if case.starts_with('*') {
            assert_eq!(infer(&history).unwrap(), [checker], "{case}");
        }
    }
}

#[test]
fn a_stale_read_is_proven_by_three_operations() {
    let history = history("0 write x 1; 1 read x 1; 0 write x 2; 1 read x 2; 2 read x 1");
    assert_eq!(
        check(&Checker::Linearizable, &history).anomalies[0].operations,
        [0, 2, 4]
    );
}

#[test]
fn every_lost_write_is_listed() {
    let result = check(
        &Checker::Set,
        &history("0 add x 1; 0 add x 2; 0 add x 3; 0 read x [2]"),
    );
    assert_eq!(result.summary, "2 of 3 acknowledged writes lost: [1,3]");
    assert_eq!(result.anomalies.len(), 2);
}

#[test]
fn the_lag_ends_when_the_last_node_agrees() {
    let history = history("0 write x 1; 1 read x null; 0 read x 1; 1 read x 1; 1 read x 1");
    let summary = check(&Checker::Convergence, &history).summary;
    assert!(
        summary.contains("at most 6 ms") && summary.contains("stale 1 ms"),
        "{summary}"
    );
}

#[test]
fn no_final_read_hides_another() {
    for (checker, text) in [
        (
            "eventual-counter",
            "0 add x 3; 0 read x 0 final; 1 read x 3 final",
        ),
        ("set", "0 add x 1; 0 read x [] final; 1 read x [1] final"),
        (
            "convergence",
            "0 write x 1; 0 read x null final; 1 read x 1 final",
        ),
    ] {
        let summary = |edit: fn(&mut Operation)| {
            let mut history = history(text);
            history.operations.iter_mut().for_each(edit);
            check(&checker.parse().unwrap(), &history).to_string()
        };
        let edits: [fn(&mut Operation); 4] = [
            |it| it.node = None,
            |it| it.node = Some("n".into()),
            |it| (it.node, it.process) = (None, 0),
            |it| (it.node, it.is_final) = (None, false),
        ];
        for edit in edits {
            assert!(summary(edit).contains(": invalid: "), "{}", summary(edit));
        }
        let polled = summary(|it| (it.node, it.process) = (Some("n".into()), 0));
        assert!(
            !polled.contains("invalid") && polled.contains("1 final read replaced"),
            "{polled}"
        );
    }
}

#[test]
fn a_register_may_start_at_any_value() {
    let from_zero = "0 read x 0; 0 cas x [0,1]; 1 read x 1";
    for (initial, text, expected) in [
        (Some("0"), from_zero, ": valid: "),
        (None, from_zero, ": unknown: "),
        (Some("null"), from_zero, "garbage-read"),
        (None, "0 read x 0; 0 write x 1; 0 read x 0", ": invalid: "),
        (
            Some("7"),
            "0 read x 7; 0 delete x null; 0 read x null",
            ": valid: ",
        ),
        (Some("7"), "0 write x 1; 0 read x 7", r#"#1 (read "x" → 7,"#),
        (Some("7"), "0 read x null", "observed null, which no"),
    ] {
        let initial: Option<Value> = initial.map(|json| json.parse().unwrap());
        for checker in [Checker::Linearizable, Checker::Sequential, Checker::Causal] {
            let result = run_from(
                initial.as_ref(),
                &checker,
                &history(text),
                &Budget::default(),
            );
            let result = result.unwrap().to_string();
            assert!(result.contains(expected), "{text}: {result}");
        }
    }
    let counter = history("0 add x 1; 0 read x 8");
    run_from(
        Some(&7.into()),
        &Checker::Counter,
        &counter,
        &Budget::default(),
    )
    .unwrap_err();
}

#[test]
fn the_registers_of_transactions_may_start_at_zero() {
    let history = history("0 txn - [[r,1,0],[w,1,1]]; 1 txn - [[r,1,1],[r,2,0]]");
    for (initial, expected) in [(Some(Value::from(0)), ": valid: "), (None, ": unknown: ")] {
        let result = run_from(
            initial.as_ref(),
            &Checker::Serializable,
            &history,
            &Budget::default(),
        );
        assert!(result.unwrap().to_string().contains(expected));
    }
}

#[test]
fn a_workload_without_a_checker_is_named() {
    for (steps, name) in [
        (r#"[["read","x",1]]"#, "multi-register"),
        (r#"[["send",1,2]]"#, "Kafka"),
    ] {
        let history = history(&format!("0 txn - {steps}"));
        let named = run(&Checker::Serializable, &history, &Budget::default());
        for error in [infer(&history).unwrap_err(), named.unwrap_err()] {
            assert!(error.to_string().contains(name), "{error}");
        }
    }
}

#[test]
fn a_second_init_cannot_change_the_total() {
    let history = history("0 init - [5,5]; 0 init - [1,1]; 0 read - [1,1]");
    run(&Checker::Bank, &history, &Budget::default()).unwrap_err();
}

#[test]
fn the_summary_counts_comparisons_that_a_session_check_cannot_use() {
    let mut history = history("0 write x 1; 0 cas x [1,2]");
    history.operations[1].result = false.into();
    let summary = check(&Checker::Session, &history).summary;
    assert!(
        summary.ends_with("not checked: 1 failed comparison"),
        "{summary}"
    );
}

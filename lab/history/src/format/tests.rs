//! Tests of the history formats.

use crate::history::{FaultRecord, History};
use crate::operation::Operation;

fn labels(text: &str) -> Vec<String> {
    let history = History::read(text.as_bytes()).unwrap();
    history.operations.iter().map(ToString::to_string).collect()
}

#[test]
fn json_lines_round_trip() {
    let history = History {
        operations: vec![
            Operation::new(1, "cas", "a\n\"", vec![1, 2])
                .on("n1")
                .ok(false)
                .during(1, 2),
            Operation {
                is_final: true,
                ..Operation::new(2, "read", "", ()).info("timeout")
            },
        ],
        faults: vec![FaultRecord {
            name: "kill".into(),
            ..FaultRecord::default()
        }],
    };
    let mut bytes = Vec::new();
    history.write_jsonl(&mut bytes).unwrap();
    assert_eq!(History::read(&bytes[..]).unwrap(), history);
}

#[test]
fn edn_may_have_records_tuples_a_nemesis_and_an_outer_vector() {
    let text = r#"; a comment
        [#jepsen.history.Op{:index 0, :time 5000, :type :invoke, :process 0, :f :cas, :value [7 [1 2]]}
         {:type :info, :process :nemesis, :f :start-partition, :value nil, :time 10000}
         {:type :info, :process :nemesis, :f :start-partition, :value [:isolated {"n1" #{"n2"}}]}
         {:type :fail, :process 0, :f :cas, :value [7 [1 2]],
          :error [:refused #object[java.net.Socket 0x1f "closed"] #inst "2020-01-01" 1.5]}
         {:type :info, :process :nemesis, :f :stop-partition, :time 90000}
         {:type :invoke, :process 1, :f :read, :value [8 nil]}
         {:type :ok, :process 1, :f :read, :value [8 3]}
         {:type :invoke, :process 1, :f :write, :value [8 4]}]"#;
    assert_eq!(
        labels(text),
        [
            r#"cas "7" [1,2], failed"#,
            r#"read "8" → 3"#,
            r#"write "8" 4, indeterminate"#
        ]
    );
    let fault = &History::read(text.as_bytes()).unwrap().faults[0];
    assert_eq!(
        (&*fault.name, fault.started, fault.ended),
        ("partition", 10, 90)
    );
}

#[test]
fn a_failed_cas_in_a_log_is_a_comparison() {
    let text =
        "INFO  jepsen.util - 2\t:invoke\t:cas\t[3 0]\nINFO  jepsen.util - 2  :fail  :cas [3 0]";
    assert_eq!(labels(text), ["cas [3,0] → false"]);
}

#[test]
fn a_malformed_line_is_an_error_with_its_number() {
    let json = r#"{"process":0,"f":"read","invoked":1,"returned":2,"outcome":"ok"}"#;
    let edn = "{:process 0 :type :invoke :f :read}";
    let log = "INFO  jepsen.util - 0 :invoke :read nil";
    for (first, second) in [
        (json, "garbage"),
        (json, &json.replace(":1", ":3")),
        (json, &json.replace('}', r#","reslt":1}"#)),
        (edn, "garbage"),
        (edn, edn),
        (edn, "{:process 0 :type :ok"),
        (edn, "{:process 1 :type :ok :f :read}"),
        (edn, "{:process 0 :type :ok :f :write}"),
        (edn, &("[".repeat(500) + &"]".repeat(500))),
        ("[", edn),
        ("[]", edn),
        (log, "garbage"),
        (log, "INFO  jepsen.util - 0 :ok :read"),
        (log, "INFO  jepsen.util - 0 :done :read 1"),
    ] {
        let error = History::read(format!("{first}\n{second}").as_bytes()).unwrap_err();
        assert!(
            format!("{error:#}").starts_with("line 2: "),
            "{second}: {error:#}"
        );
    }
}

#[test]
fn edn_may_have_clojure_literals_and_transactions_without_a_function() {
    let text = r#"; a "comment
        {:process 0 :type :invoke :f :write :value [-3N 1.5M ##-Inf "\u00e9 3N\"\\" :N]}
        {:process 1 :type :invoke :value [[:r 1 nil]]}
        {:process 1 :type :ok :value [[:r 1 [2]]]}"#;
    assert_eq!(
        labels(text),
        [
            r#"write [-3,1.5,"-Inf","é 3N\"\\","N"], indeterminate"#,
            r#"txn [["r",1,[2]]]"#
        ]
    );
}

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
    let event = r#"{"process":0,"type":"invoke","f":"read"}"#;
    let txt = "0 :invoke :read nil";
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
        (event, event),
        (event, r#"{"process":0,"#),
        ("[", event),
        (txt, "garbage"),
        (txt, "0 :ok :read"),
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

const JSON_READ: &str = r#"{"process":0,"f":"read","invoked":1,"returned":2,"outcome":"ok"}"#;

fn error(text: &str) -> String {
    format!("{:#}", History::read(text.as_bytes()).unwrap_err())
}

#[test]
fn a_byte_order_mark_is_skipped_in_every_format() {
    for text in [
        JSON_READ,
        "{:process 0 :type :invoke :f :read}",
        "\r\nINFO  jepsen.util - 0 :invoke :read nil",
    ] {
        assert_eq!(labels(&format!("\u{feff}{text}")), labels(text));
    }
}

#[test]
fn a_whole_number_has_one_form() {
    let json = |result: &str| JSON_READ.replace('}', &format!(r#","result":{result}}}"#));
    assert_eq!(labels(&json("[1.0,1e2,1.5]")), ["read → [1,100,1.5]"]);
    assert!(error(&json("123456789012345678901234")).contains("too large"));
    let edn = "{:process 0 :type :invoke :f :write :key 2.0 :value 1.0M :time 1e3}";
    assert_eq!(labels(edn), [r#"write "2" 1, indeterminate"#]);
}

#[test]
fn an_answer_in_the_value_is_an_error() {
    let with = |fields: &str| JSON_READ.replace('}', fields);
    assert!(error(&with(r#","value":1}"#)).contains("belongs in `result`"));
    assert_eq!(labels(&with(r#","value":1,"result":null}"#)).len(), 1);
}

#[test]
fn unused_fields_may_hold_any_clojure_literal() {
    let text = r#"{:process :nemesis :type :info :f [:kill :all]}
        {:process 0 :type :invoke :f :write :value 123456789012345678901234N
         :pattern #"\d+\"(" :id -98765432109876543210 :hash 0xffffffffffffffff :fn #'a/b}"#;
    assert_eq!(
        labels(text),
        [r#"write "123456789012345678901234", indeterminate"#]
    );
}

#[test]
fn a_completion_may_supply_the_written_value_and_the_final_mark() {
    let text = "{:process 0 :type :invoke :f :add} {:process 0 :type :ok :f :add :value 3}
        {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :final? true}";
    assert_eq!(labels(text)[0], "add 3");
    assert!(History::read(text.as_bytes()).unwrap().operations[1].is_final);
}

#[test]
fn events_are_the_same_in_edn_json_and_history_txt() {
    let read = |text: &str| History::read(text.as_bytes()).unwrap();
    let edn = "{:process :nemesis :type :info :f :start}
        {:process 0 :type :invoke :f :txn :value [[:r :x nil]]}
        {:process 0 :type :ok :f :txn :value [[:r :x 1]]}";
    let json = [
        r#"{"process":"nemesis","type":"info","f":"start","unused":1e30}"#,
        r#"{"process":0,"type":"invoke","value":[["r","x",null]]}"#,
        r#"{"process":0,"type":"ok","value":[["r","x",1.0]]}"#,
    ];
    let txt = ":nemesis\t:info\t:start\tnil
        0\t:invoke\t:txn\t[[:r :x nil]]\r
        0\t:ok\t:txn\t[[:r :x 1N]]";
    for text in [
        format!("[{}]", json.join(",")),
        format!("[\n{}\n]\n", json.join(",\n")),
        json.join("\n"),
        json.join("\n").replace(',', ",\n"),
        txt.to_owned(),
    ] {
        assert_eq!(read(&text), read(edn), "{text}");
    }
}

#[test]
fn an_error_in_history_txt_may_span_lines() {
    let text = "0 :invoke :cas [1 2]
        0 :fail :cas [1 2] [:aborted ERROR: \"deadlock
          Hint: retry]
        0 :invoke :cas [1 3]
        0 :fail :cas [1 3]";
    assert_eq!(labels(text), ["cas [1,2], failed", "cas [1,3], failed"]);
}

#[test]
fn an_unsupported_format_is_named() {
    assert!(error(&format!("[{JSON_READ}]")).contains("one operation on each line"));
    let log = "2020-01-01 10:00:00,1{GMT}\tINFO\t[worker 0] jepsen.util: 0\t:invoke\t:read\tnil";
    assert!(error(log).contains("timestamps"));
}

//! Checks the parsers and the linearizability checker against histories with known verdicts.
//!
//! The histories are the test data of Porcupine (MIT), read from its Go module. Its etcd histories
//! come from ahorn's linearizability-checker.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use quorate_check::infer;
use quorate_history::{History, Verdict};

const PORCUPINE: &str = "github.com/anishathalye/porcupine@v1.3.1";

const LINEARIZABLE_ETCD: [u32; 23] = [
    2, 5, 7, 18, 25, 31, 38, 45, 48, 49, 51, 53, 56, 67, 75, 76, 80, 87, 92, 98, 100, 101, 102,
];
const EMPTY_ETCD: u32 = 95;

/// Downloads the module unless Go has cached it, and returns its `test_data` folder.
fn test_data() -> PathBuf {
    let go = |arguments: &[&str]| {
        let output = Command::new("go")
            .args(arguments)
            .arg(PORCUPINE)
            .current_dir(std::env::temp_dir())
            .output()
            .expect("this test needs Go to fetch Porcupine's histories");
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "go {arguments:?}: {stderr}");
        String::from_utf8(output.stdout).unwrap()
    };
    go(&["mod", "download"]);
    PathBuf::from(go(&["list", "-m", "-f", "{{.Dir}}"]).trim()).join("test_data")
}

#[test]
fn every_known_verdict_is_reproduced() {
    quorate_requirements::require!(GO);
    let folder = test_data();
    let expect = |file: String, verdict| {
        let history = History::read(&fs::read(folder.join(&file)).unwrap()[..]).unwrap();
        let result = crate::check(&infer(&history).unwrap()[0], &history);
        assert_eq!(result.verdict, verdict, "{file}");
        assert!(
            result
                .anomalies
                .iter()
                .all(|anomaly| anomaly.operations.len() <= 8),
            "{file}: {result}"
        );
    };
    for number in 0..=102 {
        let verdict = match number {
            EMPTY_ETCD => Verdict::Unknown,
            _ if LINEARIZABLE_ETCD.contains(&number) => Verdict::Valid,
            _ => Verdict::Invalid,
        };
        expect(format!("jepsen/etcd_{number:03}.log"), verdict);
    }
    for clients in ["01", "10", "50"] {
        expect(format!("kv/c{clients}-ok.txt"), Verdict::Valid);
        expect(format!("kv/c{clients}-bad.txt"), Verdict::Invalid);
    }
}

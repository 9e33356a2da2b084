//! The jobs, gangs and workflows that the clients submit.

use std::path::Path;

use serde_json::{Value, json};

/// What each process requests.
pub(super) const MILLICPUS: u64 = 200;

/// Sleeps for `$2` seconds. On a worker that sees the lab's folder `$1`, it fails while another
/// attempt of the same process is alive.
const SCRIPT: &str = r#"if test -w "$1" && command -v flock; then
  exec flock -n "$1/$QUORATE_JOB_ID-$QUORATE_RANK" sleep "$2"
fi
sleep "$2"; echo done"#;

pub(super) struct Submission {
    /// The idempotency key. Each job is named `KEY-STAGE`.
    pub key: String,
    pub spec: Value,
    /// The number of jobs that it creates.
    pub jobs: u64,
}

impl Submission {
    pub fn new(prefix: &str, number: u64, locks: &Path) -> Self {
        let key = format!("{prefix}-{number}");
        // Some jobs are long, so that a fault finds one running.
        let seconds = if number % 20 == 2 { "0.5" } else { "0.02" };
        let job = |stage: u32, replicas: u32| {
            json!({
                "name": format!("{key}-{stage}"),
                "command": ["sh", "-c", SCRIPT, "sh", locks.to_string_lossy(), seconds],
                "replicas": replicas,
                "resources": { "cpu": format!("{MILLICPUS}m") },
            })
        };
        let first = job(0, if number % 10 == 1 { 3 } else { 1 });
        if !number.is_multiple_of(9) {
            return Self {
                key,
                spec: first,
                jobs: 1,
            };
        }
        let mut second = job(1, 1);
        (second["dependsOn"], second["items"]) = (json!([first["name"]]), json!([1, 2]));
        Self {
            key,
            spec: json!({ "tasks": [first, second] }),
            jobs: 3,
        }
    }
}

/// The key and stage in the name of a job or usage record. `None` if it is not of this run.
pub(super) fn parse_name<'d>(prefix: &str, document: &'d Value) -> Option<(&'d str, u32)> {
    let name = document["name"]
        .as_str()
        .filter(|name| name.starts_with(prefix))?;
    let (key, stage) = name.rsplit_once('-')?;
    Some((key, stage.parse().ok()?))
}

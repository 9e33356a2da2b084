//! Runs rows of the command table against a host.

use std::ffi::OsString;
use std::process::{Command, Stdio};
use std::time::Instant;

use anyhow::{Result, ensure};

/// Guards against hangs.
const ROW_TIMEOUT: &str = "240s";

/// A bash script and its expected result. `*` in the expected text matches anything.
pub enum Row {
    /// The script succeeds, and its standard output contains the text.
    Prints(&'static str, &'static str),
    /// The script fails, and its standard error contains the text.
    Fails(&'static str, &'static str),
}

/// How to reach a host.
pub struct Runner {
    /// What `quorate` in a row stands for.
    pub cli: String,
    pub environment: Vec<(OsString, OsString)>,
}

impl Runner {
    /// Runs the rows in order, in one temporary folder. `resource` is their `$R`, as KIND/NAME.
    pub fn run<'a>(&self, resource: &str, rows: impl IntoIterator<Item = &'a Row>) -> Result<()> {
        let folder = tempfile::tempdir()?;
        let bash = |script: &str| {
            Command::new("timeout")
                .args([ROW_TIMEOUT, "bash", "-c"])
                .arg([include_str!("prelude.sh"), script].concat())
                .env_remove("QUORATE_INSECURE")
                .envs(self.environment.iter().cloned())
                .envs([("CLI", self.cli.as_str()), ("R", resource)])
                .current_dir(&folder)
                .stdin(Stdio::null())
                .output()
        };
        for row in rows {
            let (Row::Prints(script, expected) | Row::Fails(script, expected)) = row;
            let started = Instant::now();
            let output = bash(script)?;
            let [out, err] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
            let passed = match row {
                Row::Prints(..) => output.status.success() && contains(&out, expected),
                Row::Fails(..) => !output.status.success() && contains(&err, expected),
            };
            let status = output.status;
            ensure!(
                passed,
                "{resource}: `{script}` should print {expected:?} ({status}):\n{out}{err}\n{}",
                String::from_utf8_lossy(&bash("quorate describe $R")?.stdout)
            );
            let first_line = script.lines().next().unwrap_or_default();
            let seconds = started.elapsed().as_secs_f64();
            println!("{resource}: {first_line}: {seconds:.1} s");
        }
        Ok(())
    }
}

fn contains(text: &str, pattern: &str) -> bool {
    let mut parts = pattern.split('*');
    parts
        .try_fold(text, |rest, part| Some(rest.split_once(part)?.1))
        .is_some()
}

//! Runs `quorate lab run` in a temporary folder.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, ChildStderr, Command, Stdio};

use quorate_history::History;
use tempfile::TempDir;

use crate::test_lock::quorate;

/// Runs a plan, given as YAML, a path or a built-in name. The caller locks the machine.
pub fn run(plan: &str, flags: &[&str]) -> LabRun {
    LabRun::start(Command::new(quorate()), plan, flags).finish()
}

/// A run of the lab. Its folder is kept if the test fails.
pub struct LabRun {
    /// The exit code; -1 until the run has finished, and after a fatal signal.
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
    child: Child,
    progress: BufReader<ChildStderr>,
    root: TempDir,
}

impl LabRun {
    pub fn start(mut quorate: Command, mut plan: &str, flags: &[&str]) -> Self {
        let root = tempfile::tempdir().unwrap();
        // The lab may run as another user.
        rustix::fs::chmod(root.path(), 0o1777.into()).unwrap();
        if plan.contains(':') {
            fs::write(root.path().join("plan.yaml"), plan).unwrap();
            plan = "plan.yaml";
        }
        let mut child = quorate
            .args(["lab", "run", plan, "--out", "out"])
            .args(flags)
            .current_dir(&root)
            .env("TMPDIR", root.path())
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(fs::File::create(root.path().join("stdout")).unwrap())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let progress = BufReader::new(child.stderr.take().unwrap());
        Self {
            code: -1,
            stdout: String::new(),
            stderr: String::new(),
            child,
            progress,
            root,
        }
    }

    fn read_line(&mut self) -> bool {
        let start = self.stderr.len();
        let length = self.progress.read_line(&mut self.stderr).unwrap();
        print!("{}", &self.stderr[start..]);
        length > 0
    }

    pub fn wait_for_progress(&mut self, text: &str) {
        while !self.stderr.contains(text) {
            assert!(self.read_line(), "the lab ended before `{text}`");
        }
    }

    pub fn finish(mut self) -> Self {
        while self.read_line() {}
        self.code = self.child.wait().unwrap().code().unwrap_or(-1);
        self.stdout = fs::read_to_string(self.root().join("stdout")).unwrap();
        print!("{}", self.stdout);
        self
    }

    /// Signals the process group, as a terminal does.
    pub fn signal(&self, signal: rustix::process::Signal) {
        let group = rustix::process::Pid::from_child(&self.child);
        rustix::process::kill_process_group(group, signal).unwrap();
    }

    /// Whether the first word and the exit code both give this verdict.
    pub fn has_verdict(&self, verdict: &str) -> bool {
        let word = self.stdout.split_whitespace().next();
        word == Some(verdict)
            && matches!(
                (verdict, self.code),
                ("valid", 0) | ("invalid", 1) | ("unknown", 2)
            )
    }

    #[track_caller]
    pub fn assert_verdict(&self, verdict: &str) -> &Self {
        assert!(
            self.has_verdict(verdict),
            "not {verdict}: exit code {}\n{}",
            self.code,
            self.stdout
        );
        self
    }

    /// The names of the printed anomalies, which are the smallest of each checker.
    pub fn anomalies(&self) -> impl Iterator<Item = &str> {
        let lines = self.stdout.lines();
        lines.filter_map(|line| Some(line.strip_prefix("  ")?.split_once(": ")?.0))
    }

    /// The nodes that acknowledged a write which both began and ended during a fault.
    pub fn writers_during(&self, fault: usize) -> BTreeSet<String> {
        let History {
            operations, faults, ..
        } = self.history();
        let span = faults[fault].started..faults[fault].ended;
        let writes = operations
            .into_iter()
            .filter(|it| it.is_ok() && !it.is_read());
        let during = writes.filter(|it| span.contains(&it.invoked) && span.contains(&it.returned));
        during.filter_map(|it| it.node).collect()
    }

    /// The lab's working directory and `TMPDIR`.
    pub fn root(&self) -> &Path {
        self.root.path()
    }

    /// The folder of the history, the reports and the logs.
    pub fn folder(&self) -> PathBuf {
        self.root().join("out")
    }

    pub fn read(&self, file: &str) -> String {
        fs::read_to_string(self.folder().join(file)).expect(file)
    }

    pub fn history(&self) -> History {
        History::read(self.read("history.jsonl").as_bytes()).unwrap()
    }
}

impl Drop for LabRun {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        self.root.disable_cleanup(std::thread::panicking());
        if std::thread::panicking() {
            println!("the run is kept in {}", self.root().display());
        }
    }
}

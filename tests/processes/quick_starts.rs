//! Tests the quick starts in `docs/kinds`: runs each page's shell blocks as written, in an empty folder.
//!
//! The first block starts `quorate up`. The other blocks run in a second shell once the resource is ready, unless they
//! follow a `<!-- not run: REASON -->` line. A command that ends in `# prints: TEXT` must print that text. The commands after
//! `quorate connect ... --shell` run in that shell, up to `exit`.

use std::ffi::{OsStr, OsString};
use std::fs::{self, File};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate_plan::kinds;
use rustix::process::{Pid, Signal, kill_process_group};

use crate::test_lock::{lock_machine, quorate};

/// Long enough for emulated binaries.
const TIMEOUT: Duration = Duration::from_mins(5);
const EXPECTED_OUTPUT: &str = "# prints: ";

#[test]
fn every_quick_start_runs_as_written() -> Result<()> {
    quorate_requirements::require!(REDIS_TOOLS, KCAT);
    let _lock = lock_machine();
    run_all(quorate().parent().context("quorate has no parent folder")?)
}

/// Runs every kind's quick start with the binaries in `bin`.
pub fn run_all(bin: &Path) -> Result<()> {
    let apps = kinds().iter().map(|kind| kind.kind_names().app);
    let overviews = apps.map(|app| format!("{app}/overview"));
    let topics = ["job-queue/jobs", "job-queue/files", "job-queue/workflows"];
    for page in overviews.chain(topics.map(String::from)) {
        // Tests run in the package's folder.
        let page = format!("../docs/kinds/{page}.md");
        let started = Instant::now();
        run(&fs::read_to_string(&page)?, &user_path(bin)).with_context(|| page.clone())?;
        println!("{page}: {:.1} s", started.elapsed().as_secs_f64());
    }
    Ok(())
}

/// A PATH of `bin` and the system's folders, so that no other build of Quorate is found.
pub fn user_path(bin: &Path) -> OsString {
    let mut path = bin.as_os_str().to_owned();
    path.push(":/usr/bin:/bin");
    path
}

/// Runs the shell blocks of a page with this PATH.
pub fn run(page: &str, path: &OsStr) -> Result<()> {
    let blocks = shell_blocks(page);
    let (up, clients) = blocks.split_first().context("no shell block")?;
    let clients = clients.concat();
    ensure!(clients.contains(EXPECTED_OUTPUT), "no output is checked");

    let home = tempfile::tempdir()?;
    fs::create_dir(home.path().join("empty"))?;
    // With a trap, the shell outlives Ctrl-C and exits with the status of `quorate up`.
    let mut up = Shell::start(home.path(), "up", path, &format!("trap : INT\n{up}"))?;
    up.wait_for_output(" is ready after ")?;
    Shell::start(
        home.path(),
        "clients",
        path,
        &with_shell(&with_checks(&clients)),
    )?
    .wait()?;
    up.signal(Signal::INT)?;
    up.wait()
}

/// The `sh` code blocks of a Markdown page that are not marked as not run.
fn shell_blocks(page: &str) -> Vec<&str> {
    let starts = page.match_indices("```sh\n").filter(|(at, _)| {
        let previous = page[..*at].lines().next_back().unwrap_or_default();
        !previous.starts_with("<!-- not run: ")
    });
    let blocks = starts.filter_map(|(at, fence)| page[at + fence.len()..].split("```").next());
    blocks.collect()
}

/// The script, with a check of the output of each command that states it.
fn with_checks(script: &str) -> String {
    let lines = script
        .lines()
        .map(|line| match line.split_once(EXPECTED_OUTPUT) {
            Some((command, expected)) => {
                let expected = expected.replace('\'', r"'\''");
                format!("printed=$({command})\n[[ $printed == *'{expected}'* ]]\n")
            }
            None => format!("{line}\n"),
        });
    lines.collect()
}

/// The script, with the commands that a user types into the shell of `quorate connect` passed to it.
fn with_shell(script: &str) -> String {
    let Some((before, rest)) = script.split_once(" --shell\n") else {
        return script.to_owned();
    };
    let (before, connect) = before.rsplit_once('\n').unwrap_or(("", before));
    let (typed, after) = rest.split_once("\nexit\n").unwrap_or((rest, ""));
    // In a function, no command can read the later ones as its input.
    format!(
        "{before}\ntyped() {{\n{typed}\n}}\nexport -f typed\n\
         {connect} --shell <<<'set -euxo pipefail; typed </dev/null'\n{}",
        with_shell(after)
    )
}

/// A bash script in its own process group, like a job in a terminal. Dropping it stops the group.
struct Shell {
    child: Child,
    log: PathBuf,
}

impl Shell {
    fn start(home: &Path, name: &str, path: &OsStr, script: &str) -> Result<Self> {
        let log = home.join(format!("{name}.log"));
        let output = File::create(&log)?;
        // A background job inherits SIGINT as ignored, and a shell cannot undo that.
        let child = Command::new("env")
            .args(["--default-signal=INT", "bash"])
            .args(["-euxo", "pipefail", "-c", script])
            .current_dir(home.join("empty"))
            .env_clear()
            .env("HOME", home)
            .env("PATH", path)
            .env("SHELL", "/bin/bash")
            .process_group(0)
            .stdin(Stdio::null())
            .stdout(output.try_clone()?)
            .stderr(output)
            .spawn()?;
        Ok(Self { child, log })
    }

    fn output(&self) -> String {
        String::from_utf8_lossy(&fs::read(&self.log).unwrap_or_default()).into_owned()
    }

    fn signal(&self, signal: Signal) -> Result<()> {
        Ok(kill_process_group(Pid::from_child(&self.child), signal)?)
    }

    /// Waits until the script exits or `done` holds for its output. Returns the exit status, if it exited.
    fn poll(&mut self, done: impl Fn(&str) -> bool) -> Result<Option<ExitStatus>> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let (status, output) = (self.child.try_wait()?, self.output());
            if status.is_some() || done(&output) {
                return Ok(status);
            }
            ensure!(Instant::now() < deadline, "timed out:\n{output}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn wait_for_output(&mut self, text: &str) -> Result<()> {
        let status = self.poll(|output| output.contains(text))?;
        ensure!(status.is_none(), "exited early:\n{}", self.output());
        Ok(())
    }

    /// Waits until the script exits successfully.
    fn wait(&mut self) -> Result<()> {
        let status = self.poll(|_| false)?.context("no exit status")?;
        ensure!(status.success(), "{status}:\n{}", self.output());
        Ok(())
    }
}

impl Drop for Shell {
    fn drop(&mut self) {
        // Gently first: `quorate up` stops its members on SIGINT, and leaves them running on SIGKILL.
        for signal in [Signal::INT, Signal::KILL] {
            if matches!(self.child.try_wait(), Ok(None)) {
                let _ = self.signal(signal);
                let _ = self.poll(|_| false);
            }
        }
    }
}

#[test]
fn a_quick_start_that_fails_or_prints_something_else_is_detected() {
    let outcome = |client: &str| {
        let up = "trap 'exit 0' INT; echo 'it is ready after 0 s'; while sleep 0.1; do :; done";
        let skipped = "<!-- not run: it fails -->\n```sh\nfalse\n```\n";
        let page = format!("```sh\n{up}\n```\n{skipped}```sh\n{client}\n```\n");
        run(&page, OsStr::new("/usr/bin:/bin"))
    };
    outcome("echo \"it's here\" # prints: it's").unwrap();
    assert!(outcome("echo hello # prints: goodbye").is_err());
    assert!(outcome("false\necho hello # prints: hello").is_err());
    assert!(outcome("echo hello").is_err());
    let connected = |typed| {
        outcome(&format!(
            "open() {{ URL=inner $SHELL; }}\nopen --shell\n{typed}"
        ))
    };
    connected("echo $URL # prints: inner\nexit\necho ${URL-outer} # prints: outer").unwrap();
    assert!(connected("false\necho hello # prints: hello").is_err());
    assert!(connected("echo hello # prints: goodbye").is_err());
}

//! Tests how `program::main` ends a process. It needs the process's arguments, so this test has no
//! harness, and runs itself as the server.

use std::future::pending;
use std::process::{Command, ExitCode};
use std::time::Duration;

use quorate_server_base::config::{ConfigErrors, Program, Settings};
use quorate_server_base::program;
use quorate_server_base::required_task::required;

#[derive(clap::Args, serde::Serialize)]
struct Failure {
    /// How the server fails
    #[arg(long)]
    failure: String,
}

impl Settings for Failure {
    fn check(&self, _: &mut ConfigErrors) {}
}

async fn serve(settings: Failure) -> anyhow::Result<()> {
    match settings.failure.as_str() {
        "task" => drop(tokio::spawn(async { panic!("in a task") })),
        "thread" => drop(std::thread::spawn(|| panic!("in a thread"))),
        "none" => return Ok(()),
        "error" => anyhow::bail!("no disk"),
        _ => drop(tokio::spawn(required("log", async {}))),
    }
    // A server that survives fails the test with another exit code.
    Ok(tokio::time::timeout(Duration::from_secs(60), pending()).await?)
}

/// Stands for RocksDB's destructors, which abort if another thread still uses a store.
fn abort_at_exit() {
    extern "C" fn abort() {
        std::process::abort();
    }
    #[expect(unsafe_code, reason = "std cannot register an exit handler")]
    // SAFETY: the handler is a function that lives as long as the process.
    let failed = unsafe { libc::atexit(abort) };
    assert_eq!(failed, 0);
}

fn main() -> anyhow::Result<ExitCode> {
    if std::env::args().any(|it| it == "--failure") {
        abort_at_exit();
        let server = Program {
            name: "server",
            version: "1",
            about: "A server that fails",
        };
        return Ok(program::main(server, serve, |_| None));
    }
    let mut server = Command::new(std::env::current_exe()?);
    let ended = server.env_clear().args(["--failure", "none"]).status()?;
    assert_eq!(ended.code(), Some(0), "{ended}");
    for (failure, code, cause) in [
        ("task", 101, "in a task"),
        ("thread", 101, "in a thread"),
        ("required", 101, "the background task \"log\" has ended"),
        ("error", 78, "no disk"),
    ] {
        let mut server = Command::new(std::env::current_exe()?);
        let ended = server.env_clear().args(["--failure", failure]).output()?;
        let log = String::from_utf8(ended.stderr)?;
        let last_line = log.lines().last().unwrap_or("");
        assert_eq!(ended.status.code(), Some(code), "{failure}: {log}");
        assert!(
            last_line.starts_with("server: ") && last_line.contains(cause),
            "{log}"
        );
    }
    println!("each way to end the process has its exit code: ok");
    Ok(ExitCode::SUCCESS)
}

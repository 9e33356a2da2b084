//! Runs the command of `quorate connect -- COMMAND`, and forwards signals to it.

use std::os::unix::process::ExitStatusExt;
use std::task::Poll;

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, getpgrp, kill_process};
use tokio::process::Command;
use tokio::signal::unix::{self, SignalKind};

/// Handlers of the signals that ask a process to stop.
pub(super) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    pub fn new() -> Result<Self> {
        let mut handlers = Vec::new();
        for signal in [Signal::INT, Signal::QUIT, Signal::TERM, Signal::HUP] {
            if signal != Signal::HUP || !is_under_nohup() {
                handlers.push((signal, unix::signal(SignalKind::from_raw(signal.as_raw()))?));
            }
        }
        Ok(Self(handlers))
    }

    pub async fn next(&mut self) -> Signal {
        std::future::poll_fn(|context| {
            for (signal, handler) in &mut self.0 {
                if handler.poll_recv(context).is_ready() {
                    return Poll::Ready(*signal);
                }
            }
            Poll::Pending
        })
        .await
    }
}

/// Returns the exit status as a shell reports it.
pub(super) async fn run(mut command: Command, signals: &mut Signals) -> Result<i32> {
    let program = command.as_std().get_program().display().to_string();
    let mut child = command
        .spawn()
        .with_context(|| format!("cannot run {program}"))?;
    let status = loop {
        let signal = tokio::select! {
            status = child.wait() => break status?,
            signal = signals.next() => signal,
        };
        // The terminal signals the child too, and many programs take a second Ctrl-C as "abort".
        if [Signal::INT, Signal::QUIT].contains(&signal) && is_in_foreground() {
            continue;
        }
        if let Some(pid) = child.id().and_then(|id| Pid::from_raw(id.cast_signed())) {
            let _ = kill_process(pid, signal);
        }
    };
    let code = status.code().or(status.signal().map(|signal| 128 + signal));
    Ok(code.expect("a process ends with a code or a signal"))
}

fn is_in_foreground() -> bool {
    let terminal = std::fs::File::open("/dev/tty");
    terminal.is_ok_and(|terminal| rustix::termios::tcgetpgrp(terminal) == Ok(getpgrp()))
}

/// Whether SIGHUP, the lowest bit of the mask, is ignored. A handler would undo that.
fn is_under_nohup() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.is_some_and(|mask| u64::from_str_radix(mask.trim(), 16).is_ok_and(|mask| mask & 1 == 1))
}

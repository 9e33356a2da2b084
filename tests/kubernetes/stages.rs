//! Runs the scenarios of the Kubernetes tests in sequence or in parallel, and prints how long each takes.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};

pub type Scenario<'a> = (&'static str, Box<dyn FnOnce() -> Result<()> + Send + 'a>);

pub fn stage<T>(name: &str, run: impl FnOnce() -> Result<T>) -> Result<T> {
    let started = Instant::now();
    let done = run().with_context(|| name.to_owned());
    let seconds = started.elapsed().as_secs_f64();
    match &done {
        Ok(_) => println!("== {name}: {seconds:.1} s"),
        Err(error) => println!("== {name} failed after {seconds:.1} s: {error:#}"),
    }
    done
}

/// Runs scenarios that mostly wait in parallel. All run to completion, even if one fails.
pub fn in_parallel(scenarios: Vec<Scenario<'_>>) -> Result<()> {
    let done: Vec<Result<()>> = std::thread::scope(|scope| {
        let running: Vec<_> = scenarios
            .into_iter()
            .map(|(name, run)| scope.spawn(move || stage(name, run)))
            .collect();
        let ended = running.into_iter().map(|it| it.join());
        ended
            .map(|it| it.unwrap_or_else(|_| Err(anyhow!("a scenario panicked"))))
            .collect()
    });
    done.into_iter().collect()
}

/// Calls `follow` twice a second while `act` runs. Its errors are ignored until the next call.
pub fn poll_during<T>(follow: impl Fn() -> Result<()> + Send, act: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_lasts, over) = mpsc::channel::<()>();
        scope.spawn(move || {
            loop {
                let _ = follow();
                if over.recv_timeout(Duration::from_millis(500)) != Err(RecvTimeoutError::Timeout) {
                    break;
                }
            }
        });
        act()
    })
}

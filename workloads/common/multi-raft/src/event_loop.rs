//! A single-threaded tokio runtime on a thread of its own.
//!
//! A peer message passes through several tasks. On a work-stealing runtime each step may wake
//! another thread, which costs more than the step. Here they run back to back.

use std::io;

use tokio::net::TcpListener;
use tokio::runtime::{Builder, Handle};
use tokio_util::sync::{CancellationToken, DropGuard};

/// A thread for tasks that never block. Dropping it cancels them.
#[derive(Debug)]
pub struct EventLoop {
    handle: Handle,
    _stop: DropGuard,
}

impl EventLoop {
    /// Starts a thread with this name.
    pub fn start(name: &str) -> io::Result<Self> {
        let stop = CancellationToken::new();
        let stopped = stop.clone().cancelled_owned();
        let (started, has_started) = std::sync::mpsc::channel();
        // The thread builds the runtime, because an async caller could not drop it after an error.
        let run = move || match Builder::new_current_thread().enable_all().build() {
            Ok(runtime) => {
                _ = started.send(Ok(runtime.handle().clone()));
                runtime.block_on(stopped);
            }
            Err(error) => _ = started.send(Err(error)),
        };
        std::thread::Builder::new().name(name.into()).spawn(run)?;
        Ok(Self {
            handle: has_started.recv().map_err(io::Error::other)??,
            _stop: stop.drop_guard(),
        })
    }

    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Moves a listener here, so that accepting does not depend on the runtime that bound it.
    pub fn register(&self, listener: TcpListener) -> io::Result<TcpListener> {
        let _entered = self.handle.enter();
        TcpListener::from_std(listener.into_std()?)
    }
}

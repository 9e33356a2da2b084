//! An HTTP service with a known capacity, which uses almost no CPU.
//!
//! Requests wait in one unbounded FIFO queue for a fixed number of workers. Like a database, the
//! service also finishes work whose client has gone.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::Result;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep_until};

/// A running service. A request takes its service time, give or take 20%, and ten times as long
/// under `/slow`.
pub struct ModelService {
    pub address: SocketAddr,
    state: Arc<Mutex<State>>,
    task: JoinHandle<()>,
}

#[derive(Default)]
struct State {
    /// When each worker has finished the work assigned so far.
    workers: Vec<Instant>,
    service_time: Duration,
    error_share: f64,
    in_flight: usize,
    peak: usize,
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

impl ModelService {
    /// Serves `workers / service_time` requests per second on a free loopback port.
    pub fn start(workers: usize, service_time: Duration) -> Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind(([127, 0, 0, 1], 0).into())?;
        let (address, listener) = (socket.local_addr()?, socket.listen(4096)?);
        let state = Arc::new(Mutex::new(State {
            workers: vec![Instant::now(); workers],
            service_time,
            ..State::default()
        }));
        let shared = Arc::clone(&state);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                connections.spawn(serve(stream, Arc::clone(&shared)));
                while connections.try_join_next().is_some() {}
            }
        });
        Ok(Self {
            address,
            state,
            task,
        })
    }

    /// Changes the capacity. The backlog is spread over the new workers.
    pub fn set_workers(&self, workers: usize) {
        let (mut state, now) = (lock(&self.state), Instant::now());
        let backlog: Duration = state.workers.iter().map(|free| *free - now).sum();
        state.workers = vec![now + backlog / workers as u32; workers];
    }

    /// Makes this share of the requests fail at once, with status 500.
    pub fn set_error_share(&self, share: f64) {
        lock(&self.state).error_share = share;
    }

    /// The most requests in the service at one time since the last call.
    pub fn take_peak(&self) -> usize {
        let state = &mut *lock(&self.state);
        std::mem::replace(&mut state.peak, state.in_flight)
    }
}

impl Drop for ModelService {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl State {
    /// Assigns a request to a worker, and returns when it ends. `None` if it fails.
    fn schedule(&mut self, is_slow: bool) -> Option<Instant> {
        if fastrand::f64() < self.error_share {
            return None;
        }
        let factor = (0.8 + 0.4 * fastrand::f64()) * if is_slow { 10.0 } else { 1.0 };
        let free = self.workers.iter_mut().min()?;
        *free = Instant::now().max(*free) + self.service_time.mul_f64(factor);
        self.in_flight += 1;
        self.peak = self.peak.max(self.in_flight);
        Some(*free)
    }
}

/// Serves requests without bodies.
async fn serve(mut stream: TcpStream, state: Arc<Mutex<State>>) -> Option<()> {
    let mut head = Vec::with_capacity(1024);
    loop {
        head.clear();
        while !head.ends_with(b"\r\n\r\n") {
            stream
                .read_buf(&mut head)
                .await
                .ok()
                .filter(|read| *read > 0 && head.len() < 1 << 16)?;
        }
        let Some(end) = lock(&state).schedule(head.starts_with(b"GET /slow")) else {
            stream
                .write_all(b"HTTP/1.1 500 Error\r\ncontent-length: 0\r\n\r\n")
                .await
                .ok()?;
            continue;
        };
        if end > Instant::now() {
            // Only the socket is freed when the client leaves. The worker stays busy.
            tokio::select! {
                () = sleep_until(end) => {}
                _ = stream.read_u8() => {}
            }
        }
        lock(&state).in_flight -= 1;
        stream
            .write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 2\r\n\r\nok")
            .await
            .ok()?;
    }
}

//! Fault hooks for the chaos lab: a wall clock offset, a memory ballast and a proxy for peers.
//!
//! They are off unless `QUORATE_FAULT_HOOKS` names the lab's Unix socket when the member starts.
//! The member connects and sends a line with its bind address. The lab then sends each [`Request`]
//! as a line of JSON, and gets a [`Response`]. All faults end when the connection does.

use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering::Relaxed};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::Context;
use serde::{Deserialize, Serialize};

const SOCKET_VARIABLE: &str = "QUORATE_FAULT_HOOKS";
const STARTUP_TIMEOUT: Duration = Duration::from_secs(30);

static CLOCK_OFFSET_MS: AtomicI64 = AtomicI64::new(0);
static SKEWED_READS: AtomicU64 = AtomicU64::new(0);
static PROXY: Mutex<Option<SocketAddr>> = Mutex::new(None);

/// The faults that apply from now on.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Request {
    proxy: Option<SocketAddr>,
    clock_offset_ms: i64,
    ballast_bytes: usize,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Response {
    /// How far [`unix_time`] is from the machine's clock.
    clock_error_ms: i64,
    /// How often the member has read a wrong time since the last response.
    skewed_reads: u64,
}

/// The wall clock, as time since the Unix epoch. Protocols must read it here, so that the lab can
/// skew it.
#[inline]
pub fn unix_time() -> Duration {
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    match CLOCK_OFFSET_MS.load(Relaxed) {
        0 => now,
        offset_ms => {
            SKEWED_READS.fetch_add(1, Relaxed);
            shift(now, offset_ms)
        }
    }
}

#[cold]
fn shift(time: Duration, offset_ms: i64) -> Duration {
    let offset = Duration::from_millis(offset_ms.unsigned_abs());
    if offset_ms < 0 {
        time.saturating_sub(offset)
    } else {
        time.saturating_add(offset)
    }
}

/// The proxy through which peers are dialled, if any.
pub(crate) fn proxy() -> Option<SocketAddr> {
    *PROXY.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Connects to the lab, if the environment enables the hooks.
pub(crate) fn start() -> anyhow::Result<()> {
    let Some(path) = std::env::var_os(SOCKET_VARIABLE) else {
        return Ok(());
    };
    connect(path.as_ref())
        .with_context(|| format!("{SOCKET_VARIABLE}: no lab answers at {}", path.display()))
}

fn connect(path: &Path) -> io::Result<()> {
    let mut socket = UnixStream::connect(path)?;
    let address = std::env::var("QUORATE_BIND_ADDRESS").unwrap_or_default();
    writeln!(socket, "{address}")?;
    let (mut lab, mut ballast) = (BufReader::new(socket), Vec::new());
    // A member that restarts during a fault must have it before it reads the clock or dials.
    lab.get_ref().set_read_timeout(Some(STARTUP_TIMEOUT))?;
    serve_request(&mut lab, &mut ballast)?;
    lab.get_ref().set_read_timeout(None)?;
    let thread = std::thread::Builder::new().name("fault-hooks".to_owned());
    thread.spawn(move || {
        while serve_request(&mut lab, &mut ballast).is_ok() {}
        apply(&Request::default(), &mut ballast);
    })?;
    Ok(())
}

fn serve_request(lab: &mut BufReader<UnixStream>, ballast: &mut Vec<u8>) -> io::Result<()> {
    let mut line = String::new();
    lab.read_line(&mut line)?;
    apply(&serde_json::from_str(&line)?, ballast);
    let now = UNIX_EPOCH.elapsed().unwrap_or_default();
    let skewed = shift(now, CLOCK_OFFSET_MS.load(Relaxed));
    let response = serde_json::to_string(&Response {
        clock_error_ms: (skewed.as_millis() as i64).wrapping_sub(now.as_millis() as i64),
        skewed_reads: SKEWED_READS.swap(0, Relaxed),
    })?;
    lab.get_mut().write_all((response + "\n").as_bytes())
}

fn apply(request: &Request, ballast: &mut Vec<u8>) {
    *PROXY.lock().unwrap_or_else(PoisonError::into_inner) = request.proxy;
    CLOCK_OFFSET_MS.store(request.clock_offset_ms, Relaxed);
    // Pages of zeros would not be resident.
    if ballast.len() != request.ballast_bytes {
        // Unlike `resize`, this is one `memset` in an unoptimised build too.
        *ballast = vec![1; request.ballast_bytes];
    }
    std::hint::black_box(ballast);
}

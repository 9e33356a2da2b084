//! Tells another thread that a long operation of the engine is advancing.
//!
//! `KEYS`, a flush or the eviction of much data takes one step of the event loop, however many keys there are. The lease and the
//! liveness probe must tell that from a hung thread.

use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

/// The units of work, such as keys, between two calls of the hook.
const STEPS_PER_CALL: u32 = 1024;

/// Is called regularly during an operation that grows with the data. The default does nothing.
#[derive(Clone, Default)]
pub struct ProgressHook(Option<Arc<dyn Fn() + Send + Sync>>);

impl ProgressHook {
    pub fn new(hook: impl Fn() + Send + Sync + 'static) -> Self {
        Self(Some(Arc::new(hook)))
    }
}

impl fmt::Debug for ProgressHook {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ProgressHook")
    }
}

#[derive(Debug)]
pub(crate) struct Progress {
    hook: ProgressHook,
    steps: Cell<u32>,
}

impl Progress {
    pub fn new(hook: ProgressHook) -> Self {
        Self {
            hook,
            steps: Cell::new(0),
        }
    }

    /// Counts one unit of work.
    #[inline]
    pub fn step(&self) {
        self.steps.update(|steps| (steps + 1) % STEPS_PER_CALL);
        if self.steps.get() == 0
            && let Some(hook) = &self.hook.0
        {
            hook();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

    use super::*;
    use crate::Settings;
    use crate::engine::tests::Client;

    #[test]
    fn operations_on_all_keys_report_progress() {
        const CALLS: u32 = 4;
        for request in [
            "keys x",
            "flushall",
            "flushdb",
            "config set maxmemory-policy allkeys-lru",
            "config set maxmemory 1",
        ] {
            let calls = Arc::new(AtomicU32::new(0));
            let counted = Arc::clone(&calls);
            let mut client = Client::new(Settings {
                on_progress: ProgressHook::new(move || _ = counted.fetch_add(1, Relaxed)),
                ..Settings::default()
            });
            for key in 0..CALLS * STEPS_PER_CALL {
                // A stream is never packed, so `FLUSHALL` must free each.
                client.request(&format!("xadd {key} 1 a 1"));
            }
            if request == "flushdb" {
                // With keys in another database, they are deleted one by one.
                client.request("copy 0 0 db 1");
            }
            calls.store(0, Relaxed);
            client.request(request);
            assert!(calls.load(Relaxed) >= CALLS, "{request}");
        }
    }

    #[test]
    fn compiling_libraries_reports_progress() {
        let calls = Arc::new(AtomicU32::new(0));
        let counted = Arc::clone(&calls);
        let mut client = Client::new(Settings {
            on_progress: ProgressHook::new(move || _ = counted.fetch_add(1, Relaxed)),
            ..Settings::default()
        });
        let library = "#!lua name=l\nredis.register_function('f', function() return 1 end)";
        for _ in 0..STEPS_PER_CALL {
            client.send(["function", "load", "replace", library]);
        }
        assert_eq!(calls.load(Relaxed), 1);
    }
}

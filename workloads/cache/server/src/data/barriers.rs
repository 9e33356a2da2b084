//! Passes a request's changes to the replicas and the log, and decides when its reply may be sent.

use std::task::Context;

use quorate_cache_core::Millis;
use quorate_cache_core::aof::LogBuffer;
use quorate_cache_core::cluster::member::{Barrier, Release};

use super::server::Server;

impl Server {
    /// Call it after anything that may have changed keys. Returns the reply's barrier, and whether
    /// there were changes to pass on.
    #[inline]
    pub fn on_executed(&mut self, now: Millis) -> (Barrier, bool) {
        if let Some(driver) = &mut self.driver {
            return driver.on_executed(&mut self.engine, now);
        }
        if self.engine.log().is_none() || self.engine.journal().bytes().is_empty() {
            return (Barrier::default(), false);
        }
        self.engine.journal().clear();
        self.schedule_log_write();
        let log = self.engine.log().expect("it was checked above");
        (Barrier::of_log(log), true)
    }

    /// Whether a reply may be sent. If it must wait, `cx` is woken when that may have changed.
    #[inline]
    pub fn release(&mut self, barrier: Barrier, cx: &Context<'_>) -> Release {
        if let Some(driver) = &mut self.driver {
            return driver.release(barrier, cx);
        }
        if self.engine.log().is_none_or(|log| barrier.is_logged(log)) {
            return Release::Send;
        }
        self.snapshots.wake_later(cx);
        Release::Wait
    }

    pub fn schedule_log_write(&self) {
        if self.engine.log().is_some_and(LogBuffer::has_batches) {
            self.snapshots.log_needed.notify_one();
        }
    }

    /// Makes the log's buffer describe the current keyspace, so that its batch can end.
    pub fn update_log(&mut self) {
        match &mut self.driver {
            Some(driver) => driver.update_log(&mut self.engine, super::now()),
            None if self.engine.log().is_some() => self.engine.journal().clear(),
            None => {}
        }
    }
}

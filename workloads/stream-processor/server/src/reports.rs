//! Sends the worker's reports, also while the worker's thread is busy.

use std::io;
use std::sync::{Arc, Mutex};
use std::time::Instant;

use quorate_multi_raft::GroupsStatus;
use quorate_server_base::health::Heartbeat;
use quorate_stream_processor_core::coordinator::Event;
use quorate_stream_processor_core::{Config, Effect, Keepalive, LastReport};
use tokio::sync::{mpsc, watch};

use crate::disk_probe::DiskProbe;
use crate::transport::Links;

pub struct Reports {
    /// Reports have links of their own, so that they do not wait behind rows.
    pub links: Mutex<Links>,
    pub coordinator: mpsc::Sender<Event>,
    pub raft: watch::Receiver<Arc<GroupsStatus>>,
    pub disk: DiskProbe,
    pub last: watch::Sender<Option<Arc<LastReport>>>,
}

impl Reports {
    /// A stalled disk would hold up every checkpoint. If this member is silent, the coordinator
    /// counts it as failed, and the others take over.
    pub fn must_be_silent(&self) -> bool {
        self.raft.borrow().left_behind || self.disk.is_stalled()
    }

    /// Needs the context of a tokio runtime.
    pub fn send(&self, report: Effect) {
        match report {
            _ if self.must_be_silent() => {}
            Effect::Send(to, message) => self.links.lock().expect("not poisoned").send(to, message),
            Effect::Report(report) => drop(self.coordinator.try_send(Event::Report(report))),
            _ => unreachable!("the effect is a report"),
        }
    }

    /// Starts the thread that repeats the last report of a busy worker. It ends with `self`.
    pub fn keep_alive(self: &Arc<Self>, config: &Config, liveness: Heartbeat) -> io::Result<()> {
        let (reports, runtime) = (Arc::downgrade(self), tokio::runtime::Handle::current());
        let (mut keepalive, interval) = (Keepalive::new(config), config.heartbeat_interval);
        let run = move || {
            let (_context, origin) = (runtime.enter(), Instant::now());
            loop {
                std::thread::sleep(interval);
                let Some(reports) = reports.upgrade() else {
                    return;
                };
                let Some(last) = reports.last.borrow().clone() else {
                    continue;
                };
                for report in keepalive.poll(&last, origin.elapsed()) {
                    liveness.touch();
                    reports.send(report);
                }
            }
        };
        let thread = std::thread::Builder::new().name("keepalive".into());
        thread.spawn(run).map(drop)
    }
}

//! Another worker of the attempt: the batch for it, and what it has announced.

use std::time::Duration;

use prost::Message;
use quorate_stream_processor_operators::{Change, codec};

use super::channel::Channel;
use crate::config::Config;
use crate::group_set::GroupSet;
use crate::message::{Batch, MergePosition, Rows, Watermark};
use crate::metadata::Owner;

/// What a worker asks the others to stop. See the same fields of [`Batch`].
#[derive(Clone, Copy, Default, PartialEq)]
pub struct Pressure {
    pub is_congested: bool,
    pub has_backlog: bool,
}

pub struct Peer {
    pub id: u64,
    pub name: String,
    /// Its key groups in this worker's epoch. Empty while it joins or leaves.
    pub groups: GroupSet,
    pub channel: Channel,
    /// The next batch for it.
    pub batch: Batch,
    /// The fields of its latest batches.
    pub watermarks: Vec<Watermark>,
    pub barrier: u32,
    pub progress: Option<MergePosition>,
    pub pressure: Pressure,
    /// The watermarks last sent to it.
    pub sent_watermarks: Vec<Watermark>,
    sent_pressure: Pressure,
    /// Watermarks travel without rows no earlier than this.
    pub watermarks_due: Duration,
    watermark_interval: Duration,
}

impl Peer {
    pub fn new(owner: &Owner, config: &Config, now: Duration) -> Self {
        Self {
            id: owner.id,
            name: owner.name.clone(),
            groups: GroupSet::EMPTY,
            channel: Channel::new(config, now),
            batch: Batch::default(),
            watermarks: Vec::new(),
            barrier: 0,
            progress: None,
            pressure: Pressure::default(),
            sent_watermarks: Vec::new(),
            sent_pressure: Pressure::default(),
            watermarks_due: now,
            watermark_interval: config.heartbeat_interval / 10,
        }
    }

    pub fn is_active(&self) -> bool {
        !self.groups.is_empty()
    }

    pub fn push_change(
        &mut self,
        node: usize,
        input: usize,
        group: usize,
        change: &Change,
        time: Option<i64>,
    ) {
        let (node, input, rows) = (node as u32, input as u32, &mut self.batch.rows);
        if rows
            .last()
            .is_none_or(|last| (last.node, last.input) != (node, input))
        {
            rows.push(Rows {
                node,
                input,
                changes: Vec::new(),
                times_ms: Vec::new(),
            });
        }
        let last = rows.last_mut().expect("it was just added");
        last.changes.push(group as u8);
        codec::encode_change(change, &mut last.changes);
        last.times_ms.extend(time);
    }

    /// Queues the batch, if there is anything to tell.
    pub fn flush(
        &mut self,
        epoch: u64,
        watermarks: &[Watermark],
        pressure: Pressure,
        now: Duration,
    ) {
        let has_watermarks = self.sent_watermarks != watermarks;
        let is_urgent = self.batch != Batch::default() || pressure != self.sent_pressure;
        if !is_urgent && has_watermarks && self.channel.is_backlogged() {
            self.watermarks_due = now + self.watermark_interval;
        }
        if !(is_urgent || has_watermarks && now >= self.watermarks_due) {
            return;
        }
        let mut batch = std::mem::take(&mut self.batch);
        if has_watermarks {
            batch.watermarks = watermarks.to_vec();
            watermarks.clone_into(&mut self.sent_watermarks);
            self.watermarks_due = now + self.watermark_interval;
        }
        batch.is_congested = pressure.is_congested;
        batch.has_backlog = pressure.has_backlog;
        self.sent_pressure = pressure;
        self.channel.push(epoch, batch.encode_to_vec().into(), now);
    }
}

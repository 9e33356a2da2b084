//! A partition leader's append path for transaction markers.

use quorate_kafka::{Batch, ErrorCode, Marker};

use super::Partition;
use crate::Millis;

impl Partition {
    /// Appends a marker, and returns true. Returns false if it would change nothing, as after a retry.
    ///
    /// # Errors
    /// This broker is not the leader, or an I/O error occurred.
    pub fn append_marker(&mut self, marker: Marker, now: Millis) -> Result<bool, ErrorCode> {
        let epoch = self.epoch()?;
        let log = self
            .log
            .as_mut()
            .map_err(|_| ErrorCode::KAFKA_STORAGE_ERROR)?;
        let is_known = log
            .producer(marker.producer)
            .is_some_and(|known| known.epoch >= marker.epoch.into());
        if is_known && log.open_transaction(marker.producer) != Some(marker.epoch) {
            return Ok(false);
        }
        let bytes = marker.batch(now);
        let batch = Batch::parse(&bytes).map_err(|_| ErrorCode::CORRUPT_MESSAGE)?;
        let appended = log.append(&batch, epoch, now);
        self.check_storage(appended).map(|_| true)
    }
}

//! Pauses transaction markers while a backup reads the high watermarks. Once the earlier decisions
//! have drained, every transaction has its markers in all its partitions or in none.

use super::TransactionCoordinator;
use super::shard::MarkerPause;
use crate::Millis;
use crate::internal_apis::{PauseRequest, PauseResponse};
use crate::replica_manager::ReplicaManager;

impl TransactionCoordinator {
    /// Begins, checks or ends a pause in the loaded partitions.
    pub fn pause_markers(
        &mut self,
        replicas: &ReplicaManager,
        request: &PauseRequest,
        now: Millis,
    ) -> PauseResponse {
        let mut response = PauseResponse::default();
        for (index, shard) in &mut self.shards {
            if request.begins {
                shard.pause = replicas.log(shard.id).map(|log| MarkerPause {
                    id: request.pause,
                    from: log.end_offset(),
                    until: now + request.markers_ms,
                });
            }
            let Some(pause) = shard
                .pause
                .filter(|it| it.id == request.pause && now < it.until)
            else {
                continue;
            };
            let completing = shard
                .transactions
                .iter()
                .filter(|(_, it)| it.metadata.state.is_completing());
            if completing.clone().all(|(_, it)| it.written > pause.from) {
                response.drained.insert(*index, shard.epoch);
            }
            if request.markers_ms == 0 {
                for name in Vec::from_iter(completing.map(|(name, _)| name.clone())) {
                    shard.set_timer(&name, now);
                }
                shard.pause = None;
            }
        }
        response
    }
}

//! The controller of a single-broker CommitLog. It applies commands synchronously and stores the metadata in a file, without
//! Raft.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use quorate_multi_raft_core::metadata::{Controller as _, Outcome};
use quorate_store::{Disk, LogError};

use crate::broker::Broker;
use crate::cluster::control::{Controller, Effect, Input};
use crate::cluster::{AppliedRequests, ClusterMetadata, FEATURE_LEVEL, MetadataMachine};
use crate::{Millis, document, standalone_metadata};

/// The controller's clock is frozen, so no broker session ever expires.
const NOW: Duration = Duration::ZERO;
const SESSION_TIMEOUT: Duration = Duration::from_secs(1);

/// An in-process controller and metadata store for one broker.
pub struct StandaloneController {
    disk: Disk,
    state: Arc<ClusterMetadata>,
    controller: Controller,
}

impl StandaloneController {
    /// Loads the metadata that is stored beside this broker's logs.
    ///
    /// # Errors
    /// An I/O error, or corrupt data.
    pub fn open(disk: Disk, broker: i32) -> Result<Self, LogError> {
        let state = Arc::new(standalone_metadata::load(&*disk, broker)?);
        let mut controller = Controller::new(broker, SESSION_TIMEOUT, NOW);
        controller.is_replicated = false;
        for input in [
            Input::Leader(Some(format!("broker-{broker}"))),
            // No other broker reads this metadata, so the highest feature level is safe.
            Input::Level(FEATURE_LEVEL),
            Input::State(Arc::clone(&state)),
        ] {
            controller.step(input, NOW, &mut Vec::new());
        }
        Ok(Self {
            disk,
            state,
            controller,
        })
    }

    /// Exchanges messages between the broker and the controller until none is left.
    pub fn exchange_messages(&mut self, broker: &mut Broker, now: Millis) {
        loop {
            let messages = broker.take_messages();
            if messages.is_empty() {
                return;
            }
            for (_, envelope) in messages {
                match envelope.message.is_for_controller() {
                    true => self.step(Input::Event(envelope), broker),
                    false => broker.handle_message(envelope, now),
                }
            }
        }
    }

    fn step(&mut self, input: Input, broker: &mut Broker) {
        let mut effects = Vec::new();
        self.controller.step(input, NOW, &mut effects);
        for effect in effects {
            match effect {
                Effect::Output((to, message)) => broker.send_message(to, message),
                Effect::Propose { id, command, .. } => {
                    let outcome = self
                        .apply(command)
                        .map_or(Outcome::Unknown, Outcome::Applied);
                    self.step(Input::State(Arc::clone(&self.state)), broker);
                    self.step(Input::Proposed { id, outcome }, broker);
                }
                Effect::Read { id } => {
                    let state = Some(Arc::clone(&self.state));
                    self.step(Input::Read { id, state }, broker);
                }
            }
        }
    }

    /// Returns `None` and changes nothing if the batch is undecodable or the write fails. The broker then retries or times out.
    fn apply(&mut self, commands: Bytes) -> Option<Bytes> {
        let mut state = ClusterMetadata::clone(&self.state);
        let response =
            MetadataMachine::run(&mut state, &mut AppliedRequests::default(), commands).ok()?;
        if state.version != self.state.version {
            document::write(
                &*self.disk,
                Path::new(standalone_metadata::METADATA_FILE),
                &state,
            )
            .ok()?;
            self.state = Arc::new(state);
        }
        Some(response)
    }
}

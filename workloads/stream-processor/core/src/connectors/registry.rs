//! Requests to schema registries, with at most one in flight for each schema.

use std::collections::BTreeMap;

use quorate_stream_processor_operators::formats::{SchemaRequest, SchemaResponse, Schemas};

#[derive(Default)]
pub(super) struct Registry {
    pub schemas: Schemas,
    pub unsent: Vec<SchemaRequest>,
    /// Unanswered requests, with the error of their last attempt.
    pub pending: BTreeMap<SchemaRequest, Option<String>>,
}

impl Registry {
    pub fn request(&mut self, request: &SchemaRequest) {
        if !self.pending.contains_key(request) {
            self.pending.insert(request.clone(), None);
            self.unsent.push(request.clone());
        }
    }

    pub fn on_response(&mut self, response: SchemaResponse) {
        let Some((request, _)) = self.pending.remove_entry(&response.request) else {
            return;
        };
        if let Err(error) = self.schemas.insert(response) {
            self.unsent.push(request.clone());
            self.pending.insert(request, Some(error));
        }
    }

    pub fn is_registering(&self) -> bool {
        self.pending
            .keys()
            .any(|it| matches!(it, SchemaRequest::Register { .. }))
    }
}

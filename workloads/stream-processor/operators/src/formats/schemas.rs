//! The cache of a schema registry's responses. The server sends the requests.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_avro::{AvroSchema, Imports};
use quorate_parser_guard::guard;

use super::FormatError;

/// A cache of writers' schemas is emptied at this size. Records can name any number of IDs.
pub(super) const MAX_SCHEMAS: usize = 4096;

/// A request to a schema registry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SchemaRequest {
    /// Fetches a schema with its references.
    Fetch {
        /// The registry's URL.
        registry: String,
        id: u32,
    },
    /// Registers a schema, or finds its ID.
    Register {
        /// The registry's URL.
        registry: String,
        subject: String,
        /// The Avro schema.
        schema: String,
    },
}

/// The outcome of a [`SchemaRequest`].
#[derive(Clone, Debug)]
pub struct SchemaResponse {
    pub request: SchemaRequest,
    /// An error means that the request should be sent again.
    pub result: Result<Resolved, String>,
}

/// A registry's final answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Resolved {
    /// The ID of a registered schema.
    Id(u32),
    /// The text of a fetched schema, and those of its references.
    Schema(String, Imports),
    /// The registry has no Avro schema with the ID.
    NotFound,
}

/// The schemas and IDs that are known so far.
#[derive(Default)]
pub struct Schemas {
    ids: BTreeMap<SchemaRequest, u32>,
    schemas: BTreeMap<SchemaRequest, Result<Arc<AvroSchema>, String>>,
}

impl Schemas {
    /// Stores a response, or returns its error.
    pub fn insert(&mut self, response: SchemaResponse) -> Result<(), String> {
        let schema = match response.result? {
            Resolved::Id(id) => {
                self.ids.insert(response.request, id);
                return Ok(());
            }
            Resolved::Schema(text, imports) => guard(|| AvroSchema::parse(&text, &imports))
                .unwrap_or_else(|panic| Err(panic.into()))
                .map(Arc::new)
                .map_err(|error| format!("is invalid: {error}")),
            Resolved::NotFound => Err("is not in the registry".into()),
        };
        if self.schemas.len() >= MAX_SCHEMAS {
            self.schemas.clear();
        }
        self.schemas.insert(response.request, schema);
        Ok(())
    }

    pub(super) fn id(&self, request: &SchemaRequest) -> Option<u32> {
        self.ids.get(request).copied()
    }

    pub(super) fn schema(&self, registry: &str, id: u32) -> Result<Arc<AvroSchema>, FormatError> {
        let request = SchemaRequest::Fetch {
            registry: registry.into(),
            id,
        };
        match self.schemas.get(&request) {
            Some(Ok(schema)) => Ok(Arc::clone(schema)),
            Some(Err(why)) => Err(format!("the Avro schema {id} {why}").into()),
            None => Err(FormatError::Pending(request)),
        }
    }
}

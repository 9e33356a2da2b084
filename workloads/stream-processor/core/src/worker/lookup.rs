//! Looks up a key's state at the owner of its key group.

use std::time::Duration;

use quorate_store::StateError;
use quorate_stream_processor_operators::formats::parse_scalar;
use quorate_stream_processor_operators::{Operator, codec, key_group_of};
use quorate_stream_sql::Field;

use super::Worker;
use crate::group_set::KEY_GROUPS;
use crate::io::{Effect, RequestError, Response};
use crate::message::{Body, LookupRequest, LookupResponse, MAX_MESSAGE_BYTES};

/// A lookup, which is repeated until the key group runs somewhere.
pub struct Lookup {
    request: LookupRequest,
    group: usize,
    columns: Vec<Field>,
    retry_at: Duration,
    deadline: Duration,
}

impl Worker {
    pub(super) fn prepare_lookup(
        &self,
        id: u64,
        node: &str,
        key: &[String],
        limit: u32,
    ) -> Result<Lookup, RequestError> {
        let plan = self
            .plan
            .as_ref()
            .ok_or_else(|| RequestError::Unavailable("no job is running".into()))?;
        let index = plan
            .nodes
            .iter()
            .position(|it| it.id == node && it.is_stateful());
        let index = index.ok_or_else(|| {
            RequestError::NotFound(format!("the plan has no stateful node {node:?}"))
        })?;
        let operator = Operator::new(plan, index, None);
        let types = operator.key_types();
        if key.len() != types.len() {
            return Err(RequestError::Invalid(format!(
                "the key of {node} has {} columns, not {}",
                types.len(),
                key.len()
            )));
        }
        let parse = |(text, to): (&String, _)| {
            parse_scalar(text, to).ok_or_else(|| {
                RequestError::Invalid(format!("the key {text:?} is not a valid {to}"))
            })
        };
        let key = key
            .iter()
            .zip(types)
            .map(parse)
            .collect::<Result<Vec<_>, _>>()?;
        let mut request = LookupRequest {
            from: self.config.name.clone(),
            // A response to an earlier process must not match.
            id: id ^ self.config.incarnation,
            fingerprint: plan.nodes[index].fingerprint,
            key: Vec::new(),
            limit,
        };
        codec::encode_row(&key, &mut request.key);
        Ok(Lookup {
            request,
            group: key_group_of(&key, KEY_GROUPS as u32) as usize,
            columns: operator.lookup_columns().to_vec(),
            retry_at: self.now.monotonic,
            deadline: self.now.monotonic + self.config.failure_timeout() * 2,
        })
    }

    pub(super) fn poll_lookups(&mut self) -> Result<(), StateError> {
        let now = self.now.monotonic;
        let (mut expired, mut sends) = (Vec::new(), Vec::new());
        for (id, lookup) in self
            .requests
            .lookups
            .iter_mut()
            .filter(|(_, it)| it.retry_at <= now)
        {
            lookup.retry_at = now + self.config.heartbeat_interval / 2;
            if now >= lookup.deadline {
                expired.push(*id);
            } else if let Some(owner) = self.metadata.assignment.owner_of(lookup.group) {
                sends.push((owner.name.clone(), lookup.request.clone()));
            }
        }
        for id in expired {
            self.requests.lookups.remove(&id);
            self.unavailable(
                id,
                "the key's state is not loaded on a reachable member; try again",
            );
        }
        for (owner, request) in sends {
            if owner == self.config.name {
                self.on_lookup_request(&request)?;
            } else {
                self.send(&owner, Body::LookupRequest(request));
            }
        }
        Ok(())
    }

    pub(super) fn on_lookup_request(&mut self, request: &LookupRequest) -> Result<(), StateError> {
        let mut nodes = self.plan.iter().flat_map(|plan| &plan.nodes);
        let node = nodes.position(|it| it.fingerprint == request.fingerprint && it.is_stateful());
        // A worker without a coordinator may have been replaced.
        if self.was_directed_within(self.config.failure_timeout())
            && let (Some(node), Some(execution)) = (node, &mut self.execution)
            && let Ok(key) = codec::decode_row(&mut &request.key[..])
            && let Some(rows) = execution.lookup(node, &key, request.limit as usize)?
        {
            let mut encoded = Vec::new();
            for row in rows.iter().flatten() {
                codec::encode_row(row, &mut encoded);
            }
            let rows = rows.and((encoded.len() <= MAX_MESSAGE_BYTES / 2).then_some(encoded));
            let response = LookupResponse {
                id: request.id,
                rows,
            };
            if request.from == self.config.name {
                self.on_lookup_response(response);
            } else {
                self.send(&request.from, Body::LookupResponse(response));
            }
        }
        Ok(())
    }

    pub(super) fn on_lookup_response(&mut self, response: LookupResponse) {
        let id = response.id ^ self.config.incarnation;
        let Some(lookup) = self.requests.lookups.remove(&id) else {
            return;
        };
        let Some(mut encoded) = response.rows.as_deref() else {
            let error = RequestError::Invalid("the rows are too large; lower the limit".into());
            return self.effects.push(Effect::Response(id, Err(error)));
        };
        let rows =
            std::iter::from_fn(|| (!encoded.is_empty()).then(|| codec::decode_row(&mut encoded)));
        match rows.collect() {
            Ok(rows) => self.effects.push(Effect::Response(
                id,
                Ok(Response::Lookup(lookup.columns, rows)),
            )),
            Err(error) => self.unavailable(id, &error.to_string()),
        }
    }
}

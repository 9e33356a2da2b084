//! The permissions that each Kafka API needs. An API cannot be served without a rule here. A rule removes the denied parts from
//! the request, so handlers see only what is allowed, and adds their errors to the response.

/// Implements [`Authorize`] for a request type.
macro_rules! rule {
    ($type:ty, |$request:pat_param, $access:pat_param| $body:expr) => {
        impl Authorize for $type {
            fn authorize(&mut self, $access: &Access, _: i16) -> Decision<Self::Response> {
                let $request = self;
                $body
            }
        }
    };
}

mod cluster;
mod groups;
mod topics;
mod transactions;

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Request};

use super::Access;
use crate::cluster::acls::Operation::*;
use crate::cluster::acls::{CLUSTER_NAME, Resource};

const TOPIC_DENIED: ErrorCode = ErrorCode::TOPIC_AUTHORIZATION_FAILED;
const GROUP_DENIED: ErrorCode = ErrorCode::GROUP_AUTHORIZATION_FAILED;
const CLUSTER_DENIED: ErrorCode = ErrorCode::CLUSTER_AUTHORIZATION_FAILED;
const TRANSACTION_DENIED: ErrorCode = ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED;

/// What happens to a request with the response type `T`.
pub enum Decision<T> {
    Allow,
    /// It gets this response instead of being served.
    Deny(T),
    /// It has no response, so its connection is closed.
    Close(ErrorCode),
    /// It is served, and the function changes its response.
    Amend(Box<dyn Fn(&mut T) + Send + Sync>),
}

/// A request with a rule.
pub trait Authorize: Request {
    fn authorize(&mut self, access: &Access, version: i16) -> Decision<Self::Response>;
}

fn require<T>(is_allowed: bool, denial: impl FnOnce() -> T) -> Decision<T> {
    if is_allowed {
        Decision::Allow
    } else {
        Decision::Deny(denial())
    }
}

/// Removes the items that are not allowed, and returns their results.
fn remove<I, O>(
    items: &mut Vec<I>,
    is_allowed: impl Fn(&I) -> bool,
    result: impl FnMut(I) -> O,
) -> Vec<O> {
    items
        .extract_if(.., |item| !is_allowed(item))
        .map(result)
        .collect()
}

/// Adds results to a list of the response.
fn report<T: 'static, O: Clone + Send + Sync + 'static>(
    denied: Vec<O>,
    list: fn(&mut T) -> &mut Vec<O>,
) -> Decision<T> {
    match denied.is_empty() {
        true => Decision::Allow,
        false => Decision::Amend(Box::new(move |response| {
            list(response).extend_from_slice(&denied)
        })),
    }
}

/// Changes the response by the client's permissions.
fn amend<T>(
    access: &Access,
    change: impl Fn(&mut T, &Access) + Send + Sync + 'static,
) -> Decision<T> {
    let access = access.clone();
    Decision::Amend(Box::new(move |response| change(response, &access)))
}

fn denied_topic(
    name: String,
    indexes: impl Iterator<Item = i32>,
    error: ErrorCode,
) -> CommittedTopic {
    CommittedTopic {
        name,
        partitions: indexes
            .map(|index| CommittedPartition { index, error })
            .collect(),
    }
}

//! The addresses that a broker advertises to the clients of its external listener.
//!
//! They are not in the cluster metadata. Each broker sends its own to the others with every heartbeat, so an address can change
//! without a new registration.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_kafka::apis::*;
use quorate_kafka::{ErrorCode, Request};

use super::Broker;
use crate::clients::{ClientId, RequestContext};
use crate::cluster::{ExternalAddress, Message, PartitionState};

/// The last known external address of each broker.
#[derive(Clone, Default)]
pub struct ExternalAddresses(Arc<BTreeMap<i32, ExternalAddress>>);

impl Broker {
    /// Sets this broker's external address.
    pub fn set_external_address(&mut self, address: ExternalAddress) {
        self.external_addresses
            .insert(self.settings.broker, address);
    }

    /// This broker's external address, once it is known.
    pub fn external_address(&self) -> Option<&ExternalAddress> {
        self.external_addresses.0.get(&self.settings.broker)
    }

    /// Marks a connection as one of the external listener.
    pub fn mark_external(&mut self, client: ClientId) {
        self.clients.session_mut(client).is_external = true;
    }

    pub(super) fn publish_external_address(&mut self) {
        let metadata = self.lifecycle.metadata();
        let Some(address) = self.external_address().cloned() else {
            return;
        };
        let others = metadata
            .brokers
            .keys()
            .filter(|id| **id != self.settings.broker);
        for to in others.filter(|id| metadata.is_live(**id)) {
            self.channel
                .send(*to, Message::ExternalAddress(address.clone()));
        }
    }
}

impl ExternalAddresses {
    pub fn insert(&mut self, broker: i32, address: ExternalAddress) {
        Arc::make_mut(&mut self.0).insert(broker, address);
    }

    /// Makes the response to a request name external addresses. A broker without one appears to be down, so clients retry.
    pub fn advertise_in(&self, api: i16, call: RequestContext) -> RequestContext {
        let this = self.clone();
        match api {
            MetadataRequest::KEY => call.amended(move |response| this.amend_metadata(response)),
            FindCoordinatorRequest::KEY => {
                call.amended(move |response| this.amend_coordinators(response))
            }
            DescribeClusterRequest::KEY => {
                call.amended(move |response: &mut DescribeClusterResponse| {
                    response
                        .brokers
                        .retain_mut(|one| this.replace(one.id, &mut one.host, &mut one.port));
                })
            }
            _ => call,
        }
    }

    fn amend_metadata(&self, response: &mut MetadataResponse) {
        response
            .brokers
            .retain_mut(|one| self.replace(one.id, &mut one.host, &mut one.port));
        let partitions = response
            .topics
            .iter_mut()
            .flat_map(|topic| &mut topic.partitions);
        for partition in partitions.filter(|one| !self.0.contains_key(&one.leader)) {
            partition.leader = PartitionState::NO_LEADER;
            partition.error = ErrorCode::LEADER_NOT_AVAILABLE;
        }
    }

    fn amend_coordinators(&self, response: &mut FindCoordinatorResponse) {
        let single = (
            &mut response.error,
            &mut response.broker,
            &mut response.host,
            &mut response.port,
        );
        let batched = response.coordinators.iter_mut().map(|one| {
            (
                &mut one.error,
                &mut one.broker,
                &mut one.host,
                &mut one.port,
            )
        });
        for (error, broker, host, port) in batched.chain([single]) {
            if *error == ErrorCode::NONE && !self.replace(*broker, host, port) {
                (*error, *broker) = (ErrorCode::COORDINATOR_NOT_AVAILABLE, -1);
            }
        }
    }

    /// Overwrites an internal address. Returns whether the broker has an external one.
    fn replace(&self, broker: i32, host: &mut String, port: &mut i32) -> bool {
        let address = self.0.get(&broker);
        (*host, *port) = address.map_or((String::new(), -1), |one| (one.host.clone(), one.port));
        address.is_some()
    }
}

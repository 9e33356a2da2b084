//! Runs the RateLimiter's membership controller, which joins and leaves the cluster, and performs the I/O that it requests.

use std::sync::Arc;

use quorate_member_runtime::metadata::MetadataGroup;
use quorate_rate_limiter_core::ring::controller::{Controller, Output};
use quorate_rate_limiter_core::ring::{Machine, Membership};
use quorate_wire::rate_limiter::VOTERS;
use tokio::sync::mpsc;
use tokio::task::block_in_place;

use super::{Event, Peers, non_voter};
use crate::counter_store::uptime;
use crate::rule_store::RuleStore;

/// Starts the controller, which joins the ring. Call it once, when the member accepts its peers' connections.
pub fn start_controller(
    group: &mut MetadataGroup<Machine>,
    peers: Arc<Peers>,
    events: mpsc::Receiver<Event>,
    rule_store: Arc<RuleStore>,
) {
    // The controller has at most one forwarded request in flight.
    let (forward, requests) = mpsc::unbounded_channel();
    tokio::spawn(non_voter::forward_requests(Arc::clone(&peers), requests));
    let controller = Controller::new(peers.id(), VOTERS.into(), uptime());
    group.spawn_controller(controller, uptime, events, move |output| {
        match output {
            Output::MemberCount(members) => peers.update(|it, _| it.on_member_count(members)),
            Output::ReadFailed => peers.update(Membership::on_read_failed),
            Output::Ring(ring, read_started) => peers.on_ring(ring, Some(read_started)),
            Output::Forward(voter, request) => drop(forward.send((voter, request))),
            Output::Respond(reply_to, response) => drop(reply_to.send(response)),
            Output::Sync {
                metadata,
                read_started,
            } => {
                let rules = metadata.rules.as_ref();
                let rules = rules.map(|(version, text)| (*version, &text[..]));
                let rules = block_in_place(|| rule_store.sync_with_group(rules));
                let overrides = metadata.overrides.as_ref();
                let overrides = overrides.map(|(version, text)| (*version, &text[..]));
                let overrides =
                    block_in_place(|| rule_store.sync_overrides(overrides, read_started));
                peers.on_ring(metadata.ring.clone(), Some(read_started));
                return Some(peers.update(|membership, now| {
                    let own = membership.next_command(&metadata.ring, now);
                    Event::Synced {
                        commands: own.into_iter().chain(rules).chain(overrides).collect(),
                        stable_version: membership.stable_version(now),
                    }
                }));
            }
        }
        None
    });
}

//! Packs the messages for each peer into frames, and exchanges heartbeats.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use quorate_raft::{MemberAddress, MemberId, Now};

use super::config::Config;
use crate::context::Context;
use crate::context::io::Effect;
use crate::context::message::{Envelope, Frame, Heartbeat, Message};

/// A frame ends with the message that reaches this size.
const FRAME_BYTES: usize = 256 << 10;

pub(super) struct Bus {
    heartbeat: Heartbeat,
    heartbeat_interval: Duration,
    next_heartbeat: Now,
    seeds: Vec<MemberAddress>,
    queues: BTreeMap<MemberId, Queue>,
}

#[derive(Default)]
struct Queue {
    has_heartbeat: bool,
    envelopes: Vec<Envelope>,
}

impl Bus {
    pub fn new(config: &Config) -> Self {
        let MemberAddress { name, address } = config.address.clone();
        Self {
            seeds: config
                .seeds
                .iter()
                .filter(|seed| seed.name != name)
                .cloned()
                .collect(),
            heartbeat: Heartbeat {
                name,
                address,
                zone: config.zone.clone(),
                running: Vec::new(),
            },
            heartbeat_interval: config.heartbeat_interval,
            next_heartbeat: Now::ZERO,
            queues: BTreeMap::new(),
        }
    }

    pub fn send(&mut self, to: MemberId, message: Message) {
        self.queues.entry(to).or_default().envelopes.push(Envelope {
            message: Some(message),
        });
    }

    /// Returns a frame's sender and messages, unless it is malformed or for another identity.
    pub fn receive(
        &mut self,
        frame: Bytes,
        ctx: &mut Context,
    ) -> Option<(MemberId, Vec<Envelope>)> {
        let frame = Frame::decode(frame)
            .inspect_err(|error| ctx.report("decoding a member's message", error))
            .ok()
            .filter(|frame| frame.from != ctx.me.0)?;
        let from = MemberId(frame.from);
        if !ctx.is_alive(from) {
            // Answer at once, so that a restarted member need not wait for the next interval.
            self.queues.entry(from).or_default().has_heartbeat = true;
        }
        match frame.heartbeat {
            Some(Heartbeat {
                name,
                address,
                zone,
                running,
            }) => {
                ctx.peers
                    .on_heartbeat(from, MemberAddress { name, address }, zone, ctx.now);
                ctx.peers.set_running(from, running);
            }
            None => ctx.peers.on_message(from, ctx.now),
        }
        (frame.to == Some(ctx.me.0)).then_some((from, frame.envelopes))
    }

    pub fn tick(&mut self, ctx: &mut Context) {
        if ctx.now < self.next_heartbeat {
            return;
        }
        self.next_heartbeat = ctx.now + self.heartbeat_interval;
        for id in ctx.peers.ids() {
            self.queues.entry(id).or_default().has_heartbeat = true;
        }
        // A voter of the metadata group knows the others, and a small cluster lacks some seeds.
        if ctx
            .replicas
            .contains_key(&quorate_multi_raft_core::metadata::GROUP)
        {
            return;
        }
        for seed in &self.seeds {
            if !ctx.peers.has_name(&seed.name) {
                let frame = Frame {
                    from: ctx.me.0,
                    heartbeat: Some(self.heartbeat.clone()),
                    ..Frame::default()
                };
                ctx.emit(send(seed, &frame));
            }
        }
    }

    pub fn flush(&mut self, ctx: &Context, effects: &mut Vec<Effect>) {
        while let Some((to, queue)) = self.queues.pop_first() {
            let Some(address) = ctx.peers.address(to) else {
                continue;
            };
            let heartbeat = queue.has_heartbeat.then(|| Heartbeat {
                running: ctx.running.clone(),
                ..self.heartbeat.clone()
            });
            let mut frame = Frame {
                from: ctx.me.0,
                to: Some(to.0),
                heartbeat,
                envelopes: Vec::with_capacity(queue.envelopes.len()),
            };
            let mut bytes = 0;
            for envelope in queue.envelopes {
                if bytes >= FRAME_BYTES {
                    effects.push(send(address, &frame));
                    frame.heartbeat = None;
                    frame.envelopes.clear();
                    bytes = 0;
                }
                bytes += envelope.encoded_len();
                frame.envelopes.push(envelope);
            }
            effects.push(send(address, &frame));
        }
    }
}

fn send(to: &MemberAddress, frame: &Frame) -> Effect {
    Effect::Send {
        to: to.clone(),
        message: frame.encode_to_vec().into(),
    }
}

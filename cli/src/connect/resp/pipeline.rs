//! Matches RESP replies to their requests. Replies come in order, but Pub/Sub, `MONITOR` and
//! `CLIENT REPLY` break the rule of one frame for each request, and `MULTI` defers replies.

use std::collections::VecDeque;

use quorate_resp::Args;
use quorate_resp::frame::Frame;

use super::rewrite::Layout;

/// Commands that are confirmed under the same name: two each for channels, patterns and shards.
const SUBSCRIPTION_COMMANDS: [&str; 6] = [
    "subscribe",
    "unsubscribe",
    "psubscribe",
    "punsubscribe",
    "ssubscribe",
    "sunsubscribe",
];

/// A request that awaits its reply.
enum Pending {
    Plain(Layout),
    BlockingPop,
    /// `command` indexes [`SUBSCRIPTION_COMMANDS`]. No channels means all.
    Subscription {
        command: usize,
        channels: usize,
    },
    /// `CLIENT REPLY OFF` or `SKIP`, which has a reply only if it is refused or queued.
    Mute,
    Hello,
    Multi,
    Exec,
    Discard,
    Monitor,
    Reset,
}

#[derive(Clone, Copy, Default, PartialEq)]
enum ReplyMode {
    #[default]
    On,
    Skip,
    Off,
}

/// The protocol state of one connection.
#[derive(Default)]
pub(super) struct Pipeline {
    pending: VecDeque<Pending>,
    reply_mode: ReplyMode,
    /// The commands queued since `MULTI`.
    transaction: Option<Vec<Layout>>,
    /// The numbers of subscribed channels, patterns and shard channels.
    subscriptions: [usize; 3],
    is_resp3: bool,
    is_monitoring: bool,
    /// Set when replies can no longer be matched with certainty. All are then treated as data.
    is_out_of_sync: bool,
}

impl Pipeline {
    /// Whether the client waits for a blocking pop.
    pub fn is_blocked(&self) -> bool {
        self.pending
            .iter()
            .any(|it| matches!(it, Pending::BlockingPop))
    }

    pub fn on_request(&mut self, args: Args<'_>) {
        if args.is_empty() || self.is_out_of_sync {
            return;
        }
        let is = |command: &[&str]| {
            let mut words = command.iter().zip(args.iter());
            args.len() == command.len() && words.all(|(a, b)| b.eq_ignore_ascii_case(a.as_bytes()))
        };
        let previous = self.reply_mode;
        if is(&["client", "reply", "on"]) || is(&["reset"]) {
            self.reply_mode = ReplyMode::On;
            return self.pending.push_back(classify(args));
        }
        self.reply_mode = if previous == ReplyMode::Off || is(&["client", "reply", "off"]) {
            ReplyMode::Off
        } else if is(&["client", "reply", "skip"]) {
            ReplyMode::Skip
        } else {
            ReplyMode::On
        };
        match (previous, self.reply_mode, classify(args)) {
            (ReplyMode::On, ReplyMode::On, request) => self.pending.push_back(request),
            (ReplyMode::On, ..) if matches!(self.pending.back(), Some(Pending::Mute)) => {}
            (ReplyMode::On, ..) => self.pending.push_back(Pending::Mute),
            (.., Pending::Plain(_) | Pending::BlockingPop) => {}
            // The connection's state may change without a reply that shows it.
            _ => self.is_out_of_sync = true,
        }
    }

    /// Accounts for a frame from the member, and returns where it has addresses.
    pub fn on_frame(&mut self, frame: Frame<'_>) -> Layout {
        let is_error = frame.kind() == b'-';
        let is_monitor_line = self.is_monitoring && matches!(frame.header, [b'+', b'0'..=b'9', ..]);
        if self.is_out_of_sync || is_monitor_line || self.on_push(frame) {
            return Layout::Data;
        }
        if self
            .pending
            .pop_front_if(|it| matches!(it, Pending::Mute))
            .is_some()
        {
            let is_refused = is_error
                && ["NOAUTH", "client"]
                    .iter()
                    .any(|it| frame.text().contains(it));
            if is_refused || self.transaction.is_some() {
                self.is_out_of_sync = true;
                return Layout::Data;
            }
        }
        let Some(request) = self.pending.pop_front() else {
            return Layout::Data;
        };
        if let Some(queued) = &mut self.transaction
            && frame.header == b"+QUEUED\r\n"
        {
            match request {
                Pending::Plain(layout) => queued.push(layout),
                Pending::BlockingPop => queued.push(Layout::Data),
                _ => self.is_out_of_sync = true,
            }
            return Layout::Data;
        }
        match request {
            Pending::Plain(layout) => return layout,
            Pending::Exec => return self.transaction.take().map_or(Layout::Data, Layout::Exec),
            Pending::BlockingPop => {}
            _ if is_error => {}
            Pending::Hello => self.is_resp3 = frame.kind() == b'%',
            Pending::Multi => self.transaction = Some(Vec::new()),
            Pending::Discard => self.transaction = None,
            Pending::Monitor => self.is_monitoring = true,
            Pending::Reset => {
                *self = Self {
                    pending: std::mem::take(&mut self.pending),
                    reply_mode: self.reply_mode,
                    ..Self::default()
                };
            }
            Pending::Subscription { .. } | Pending::Mute => self.is_out_of_sync = true,
        }
        Layout::Data
    }

    /// Handles a message or the confirmation of a subscription. Returns false for other frames.
    fn on_push(&mut self, frame: Frame<'_>) -> bool {
        let next = usize::from(matches!(self.pending.front(), Some(Pending::Mute)));
        // RESP2 has no push type, but a subscriber cannot run commands that return stored arrays.
        let is_subscriber = self.subscriptions != [0; 3]
            || matches!(self.pending.get(next), Some(Pending::Subscription { .. }));
        if frame.kind() != b'>' && (frame.kind() != b'*' || self.is_resp3 || !is_subscriber) {
            return false;
        }
        let mut items = frame.items();
        let name = items.next().map_or("", Frame::text);
        let Some(confirmed) = SUBSCRIPTION_COMMANDS.iter().position(|it| *it == name) else {
            return name != "pong";
        };
        let total: usize = items
            .nth(1)
            .and_then(|it| it.text().parse().ok())
            .unwrap_or(0);
        // Channels and patterns are reported as one sum.
        let family = confirmed / 2;
        let others = [self.subscriptions[1], self.subscriptions[0], 0][family];
        self.subscriptions[family] = total.saturating_sub(others);
        if let Some(Pending::Subscription { command, channels }) = self.pending.get_mut(next)
            && *command == confirmed
        {
            if *channels > 1 {
                *channels -= 1;
            } else if *channels == 1 || self.subscriptions[family] == 0 {
                self.pending.drain(..=next);
            }
        }
        true
    }
}

fn classify(args: Args<'_>) -> Pending {
    let name = args[0].to_ascii_lowercase();
    if let Some(command) = SUBSCRIPTION_COMMANDS
        .iter()
        .position(|it| it.as_bytes() == name)
    {
        return Pending::Subscription {
            command,
            channels: args.len() - 1,
        };
    }
    match name.as_slice() {
        b"blpop" | b"brpop" | b"brpoplpush" | b"blmove" | b"blmpop" | b"bzpopmin" | b"bzpopmax"
        | b"bzmpop" => Pending::BlockingPop,
        b"hello" => Pending::Hello,
        b"multi" => Pending::Multi,
        b"exec" => Pending::Exec,
        b"discard" => Pending::Discard,
        b"monitor" => Pending::Monitor,
        b"reset" => Pending::Reset,
        b"info" => Pending::Plain(Layout::Info),
        b"role" => Pending::Plain(Layout::Role),
        b"cluster" if args.len() > 1 => {
            Pending::Plain(match args[1].to_ascii_lowercase().as_slice() {
                b"slots" => Layout::Slots,
                b"shards" => Layout::Shards,
                b"nodes" | b"replicas" | b"slaves" => Layout::Nodes,
                _ => Layout::Data,
            })
        }
        _ => Pending::Plain(Layout::Data),
    }
}

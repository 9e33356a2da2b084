//! The executable specification of expiry: the contents and the expiry time of a collection as a
//! function of its history. Random schedules on three replicas must agree with it after every step.
//!
//! 1. Of concurrent `Expire`s the latest time wins. A write never changes that time.
//! 2. A write expires with the key if it observed an expiry, or precedes the expiry time. Any other
//!    write cancels the expiry.
//! 3. If a delete has removed every `Expire`, the surviving writes keep the expiry that they
//!    observed, unless another write observed none.
//! 4. A write to an expired key hides the writes that it observed, unless a concurrent `Expire`
//!    renewed the key in time. Only a delete removes writes.

use std::collections::BTreeSet;

use fastrand::Rng;

use super::harness::*;
use crate::api::Operation;
use crate::replica::row::NEVER;

/// Positions in the history.
type Known = BTreeSet<usize>;

/// The expiry of the key, as a write found it.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Found {
    NoExpiry,
    /// It was removed by a client, which wins over concurrent expiries.
    Persisted,
    Expires(u64),
    Expired(u64),
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Action {
    Write(Found),
    /// `since` is when the first expiry in its chain of renewals was set.
    Expire {
        time: u64,
        since: u64,
    },
    Delete,
}

#[derive(Debug)]
struct Event {
    action: Action,
    at_ms: u64,
    observed: Known,
}

/// The part of a history that one replica knows.
struct View<'a>(Vec<(usize, &'a Event)>);

impl<'a> View<'a> {
    fn of(history: &'a [Event], known: &Known) -> Self {
        Self(known.iter().map(|id| (*id, &history[*id])).collect())
    }

    /// The events that no cancelling event has observed.
    fn surviving(&self, cancels: fn(Action) -> bool) -> impl Iterator<Item = (usize, &'a Event)> {
        self.0.iter().copied().filter(move |(id, _)| {
            !self
                .0
                .iter()
                .any(|(_, later)| cancels(later.action) && later.observed.contains(id))
        })
    }

    fn writes(&self) -> impl Iterator<Item = (usize, &'a Event)> {
        let events = self.surviving(|later| later == Action::Delete);
        events.filter(|(_, event)| matches!(event.action, Action::Write(_)))
    }

    /// The `Expire`s in force, each with its time and its `since`.
    fn explicit(&self) -> impl Iterator<Item = (&'a Event, u64, u64)> {
        let events = self.surviving(|later| {
            !matches!(later, Action::Write(Found::Expires(_) | Found::Persisted))
        });
        events.filter_map(|(_, event)| match event.action {
            Action::Expire { time, since } => Some((event, time, since)),
            _ => None,
        })
    }

    /// The latest writes that observed an expiry, each with its time.
    fn inherited(&self) -> impl Iterator<Item = (usize, &'a Event, u64)> {
        let events = self.surviving(|later| later != Action::Write(Found::Persisted));
        events.filter_map(|(id, event)| match event.action {
            Action::Write(Found::Expires(time)) => Some((id, event, time)),
            _ => None,
        })
    }

    /// The writes that found the key expired, each with the expiry time.
    fn restarts(&self) -> impl Iterator<Item = (&'a Event, u64)> {
        self.writes().filter_map(|(_, event)| match event.action {
            Action::Write(Found::Expired(time)) => Some((event, time)),
            _ => None,
        })
    }

    /// Rule 4.
    fn unrenewed_restarts(&self) -> impl Iterator<Item = (&'a Event, u64)> {
        self.restarts().filter(|(_, expired)| {
            !self.explicit().any(|(_, time, since)| {
                since < *expired && self.writes().all(|(_, write)| write.at_ms < time)
            })
        })
    }

    /// Rules 1 to 3.
    fn expiry(&self) -> Option<u64> {
        let explicit = self.explicit().map(|(_, time, _)| time).max();
        let time = explicit.or(self.inherited().map(|(.., time)| time).max())?;
        let expires_with_key = |(id, write): (usize, &Event)| {
            explicit.is_some() && write.at_ms < time
                || self.explicit().any(|(it, ..)| it.observed.contains(&id))
                || self
                    .inherited()
                    .any(|(own, it, _)| own == id || it.observed.contains(&id))
                || self.restarts().any(|(it, _)| it.observed.contains(&id))
        };
        self.writes().all(expires_with_key).then_some(time)
    }

    /// The writes that a read returns.
    fn contents(&self, now_ms: u64) -> Vec<usize> {
        if self.expiry().is_some_and(|time| time <= now_ms) {
            return Vec::new();
        }
        let is_visible = |id: &usize| {
            !self
                .unrenewed_restarts()
                .any(|(it, _)| it.observed.contains(id))
        };
        self.writes().map(|(id, _)| id).filter(is_visible).collect()
    }

    fn write(&self, now_ms: u64) -> Action {
        Action::Write(match self.expiry() {
            Some(NEVER) => Found::Persisted,
            Some(time) if time <= now_ms => Found::Expired(time),
            Some(time) if !self.contents(now_ms).is_empty() => Found::Expires(time),
            _ => Found::NoExpiry,
        })
    }

    /// An `Expire` has no effect on an absent key, or if it removes an expiry that is not there.
    fn expire(&self, time: u64, now_ms: u64) -> Option<Action> {
        let since = self
            .explicit()
            .map(|(.., since)| since)
            .fold(now_ms, u64::min);
        let since = self
            .unrenewed_restarts()
            .map(|(_, time)| time)
            .fold(since, u64::max);
        let changes = time != NEVER || self.expiry().is_some_and(|time| time != NEVER);
        (changes && !self.contents(now_ms).is_empty()).then_some(Action::Expire { time, since })
    }

    fn check(&self, member: &mut Member, seed: u64) {
        let names: Vec<_> = self.contents(member.now_ms).into_iter().map(name).collect();
        let expiry = self.expiry().filter(|time| *time != NEVER);
        let expected = (!names.is_empty()).then(|| (format!("[{}]", names.join(" ")), expiry));
        let found = member
            .item("k", None)
            .map(|it| (show(&it.value), it.description.expires_at_ms));
        assert_eq!(found, expected, "seed {seed}: {:?}", self.0);
    }
}

fn name(id: usize) -> String {
    format!("{id:02}")
}

#[test]
fn any_schedule_has_the_specified_contents_and_expiry() {
    let soaks = std::env::var_os("QUORATE_SOAK").is_some();
    for seed in 0..if soaks { 1000 } else { 100 } {
        let (mut rng, mut history) = (Rng::with_seed(seed), Vec::new());
        let mut replicas = members::<3>().map(|member| (member, Known::new()));
        for now_ms in START_MS..START_MS + 40 {
            replicas.iter_mut().for_each(|(it, _)| it.now_ms = now_ms);
            let (at, from) = (rng.usize(..3), rng.usize(..3));
            if rng.bool()
                && let Ok([(member, known), (peer, theirs)]) = replicas.get_disjoint_mut([at, from])
            {
                member.pull(peer);
                known.extend(theirs.iter());
            }
            let (member, known) = &mut replicas[at];
            let (view, time) = (View::of(&history, known), now_ms + rng.u64(1..15));
            view.check(member, seed);
            let (operation, action) = match rng.u8(..20) {
                0 => (Operation::Delete, Some(Action::Delete)),
                1 => (Operation::Expire(None), view.expire(NEVER, now_ms)),
                2..10 => (Operation::Expire(Some(time)), view.expire(time, now_ms)),
                _ => (add(&name(history.len())), Some(view.write(now_ms))),
            };
            member.run("k", operation);
            if let Some(action) = action {
                history.push(Event {
                    action,
                    at_ms: now_ms,
                    observed: known.clone(),
                });
                known.insert(history.len() - 1);
            }
            View::of(&history, known).check(member, seed);
        }
        // Maintenance changes nothing that a client can see, and leaves no hidden rows.
        let [(a, _), (b, _), (c, _)] = &mut replicas;
        a.pull(b);
        a.pull(c);
        while !a.clean().is_empty() {}
        let view = View::of(&history, &(0..history.len()).collect());
        view.check(a, seed);
        let elements = view.contents(a.now_ms).len() as u64;
        assert_eq!(
            a.replica.stats().rows,
            elements + elements.min(1),
            "seed {seed}"
        );
    }
}

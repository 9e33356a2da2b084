//! The context of a running command: arguments, reply writer and engine state.

use quorate_resp::{Args, Reply, integer};

use super::{Command, Refusal, Stop};
use crate::Session;
use crate::engine::{Config, Heat, Key, SlowLog, Space};
use crate::memory::{Entry, Kind, Place};
use crate::slot::Slots;

pub(crate) struct Call<'a> {
    pub command: &'static Command,
    pub args: Args<'a>,
    pub reply: Reply<'a>,
    pub session: &'a mut Session,
    pub space: &'a mut Space,
    pub config: &'a mut Config,
    pub slow: &'a mut SlowLog,
    pub heat: &'a Heat,
    pub random: &'a mut fastrand::Rng,
    pub jitter_percent: u8,
    pub password: Option<&'a [u8]>,
    pub in_cluster: bool,
    /// The slots that this node serves.
    pub served: &'a Slots,
}

impl<'a> Call<'a> {
    /// An argument by index. The arity check guarantees that it exists.
    pub fn word(&self, at: usize) -> &'a [u8] {
        self.args.get(at).unwrap_or_default()
    }

    /// An argument as a key of the selected database.
    pub fn key(&self, at: usize) -> Key<'a> {
        self.named(self.word(at))
    }

    pub fn named(&self, name: &'a [u8]) -> Key<'a> {
        self.space.key(self.session.database, name)
    }

    pub fn integer(&self, at: usize) -> Result<i64, Refusal> {
        integer(self.word(at)).ok_or(Refusal::NotInteger)
    }

    /// Compares an argument case-insensitively.
    pub fn says(&self, at: usize, word: &str) -> bool {
        self.word(at).eq_ignore_ascii_case(word.as_bytes())
    }

    pub fn entry(&self, place: Place) -> Entry<'_> {
        self.space.entry(place)
    }

    fn is_a(&self, place: Option<Place>, kind: Kind) -> Result<Option<Place>, Refusal> {
        match place {
            Some(place) if self.entry(place).kind() != kind => Err(Refusal::WrongType),
            place => Ok(place),
        }
    }

    /// Looks up a key for reading and checks its type. Counts a hit or a miss.
    pub fn read(&mut self, key: &Key<'_>, kind: Kind) -> Result<Option<Place>, Refusal> {
        let place = self.space.read(key);
        self.is_a(place, kind)
    }

    /// Looks up a key for writing and checks its type.
    pub fn look(&mut self, key: &Key<'_>, kind: Kind) -> Result<Option<Place>, Refusal> {
        let place = self.space.look(key);
        self.is_a(place, kind)
    }

    /// Replies with a string's value, or null.
    pub fn tell(&mut self, place: Option<Place>) {
        match place {
            Some(place) => self.reply.bulk(self.space.entry(place).value()),
            None => self.reply.null(),
        }
    }

    /// Replies with the help of a command that has subcommands.
    pub fn help(&mut self, lines: &[&str]) -> Result<(), Stop> {
        self.reply.array(lines.len() + 1);
        let name = self.command.name.to_ascii_uppercase();
        self.reply.simple(&format!(
            "{name} <subcommand> [<arg> [value] [opt] ...]. Subcommands are:"
        ));
        lines.iter().for_each(|line| self.reply.simple(line));
        Ok(())
    }

    /// The error for an unknown subcommand.
    pub fn no_subcommand(&self) -> Stop {
        Refusal::Subcommand {
            word: String::from_utf8_lossy(self.word(1))
                .chars()
                .take(128)
                .collect(),
            command: self.command.name.to_ascii_uppercase(),
        }
        .into()
    }
}

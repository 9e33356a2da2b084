//! The Redis commands that promise one winner among concurrent clients.

use quorate_resp::Args;

use super::executor::{Run, Spec};

impl Spec {
    /// Whether what it writes, or the element that it takes, depends on what it finds.
    pub(super) fn is_conditional(&self, args: Args<'_>) -> bool {
        let is_any = |argument: &[u8], options: &[&[u8]]| {
            options.iter().any(|it| it.eq_ignore_ascii_case(argument))
        };
        let is_condition = |argument: &[u8]| is_any(argument, &[b"nx", b"xx", b"gt", b"lt"]);
        match self.name() {
            b"set" => (args.from(3).iter()).any(|it| is_any(it, &[b"nx", b"xx", b"get"])),
            // The options end at the first score, and a member may have the name of one.
            b"zadd" => (args.from(2).iter())
                .find(|it| !is_any(it, &[b"ch", b"incr"]))
                .is_some_and(is_condition),
            b"expire" | b"pexpire" | b"expireat" | b"pexpireat" => {
                args.from(3).iter().any(is_condition)
            }
            b"setnx" | b"hsetnx" | b"getset" | b"getdel" | b"rename" | b"renamenx" => true,
            b"lpop" | b"rpop" | b"spop" | b"zpopmin" | b"zpopmax" | b"lmove" | b"rpoplpush" => true,
            b"blpop" | b"brpop" | b"bzpopmin" | b"bzpopmax" | b"blmove" | b"brpoplpush" => true,
            // `WATCH` sends it.
            b"keyversion" => true,
            _ => false,
        }
    }

    /// Whether it returns stored data, on which a script can base a later write.
    pub(super) fn reads_data(&self) -> bool {
        match self.run {
            Run::NoKey(_) => matches!(self.name(), b"scan" | b"keys" | b"dbsize"),
            _ => !self.writes || self.name() == b"getex",
        }
    }

    pub(super) fn writes_data(&self) -> bool {
        self.writes && self.name() != b"publish"
    }
}

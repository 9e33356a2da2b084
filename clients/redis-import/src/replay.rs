//! Replays the source's writes on the target. A write that may have had another effect there makes
//! its keys stale.

use anyhow::Result;
use quorate_net_client::redis::Reply;
use quorate_resp::Request;

use crate::rewrite::command;
use crate::stale_keys::{Key, StaleKeys};
use crate::support::{TargetKind, TargetLimits};
use crate::target::{KeyRequest, Target};

/// A key with a shorter TTL could expire between its probe and its write.
const MIN_TTL_MS: i64 = 5000;

/// A command of the replication stream that has keys.
pub(crate) struct Write {
    /// In lower case.
    pub name: String,
    pub request: Request,
    /// The first is in the selected database.
    pub keys: Vec<Key>,
    /// The offset of its end.
    pub offset: u64,
}

impl Write {
    pub fn is_deletion(&self) -> bool {
        matches!(&*self.name, "del" | "unlink")
    }

    /// Whether the expiry of a key or a field may have caused it.
    pub fn may_be_expiry(&self) -> bool {
        self.is_deletion() || self.name == "hdel"
    }

    fn has_set_option(&self, options: &[&str]) -> bool {
        let mut words = self.request.args().from(3).iter();
        words.any(|word| {
            options
                .iter()
                .any(|it| word.eq_ignore_ascii_case(it.as_bytes()))
        })
    }

    fn is_replayable(&self, limits: &TargetLimits) -> bool {
        let is_deterministic = match &*self.name {
            // Redis 6 replicates relative TTLs, which the lag would extend.
            "expire" | "pexpire" | "setex" | "psetex" | "restore" => false,
            "set" => !self.has_set_option(&["ex", "px"]),
            // The bytes of a HyperLogLog depend on the server's settings.
            "pfadd" | "pfmerge" | "pfcount" => false,
            "eval" | "evalsha" => false,
            // A GeoStore keeps increments apart from the score, so it may round differently.
            "zincrby" => limits.kind != TargetKind::GeoStore,
            _ => true,
        };
        is_deterministic
            && limits.admits_request(&self.request)
            && self
                .keys
                .iter()
                .all(|(database, key)| limits.admits_key(*database, key))
    }

    /// Whether it moves an element to another key. Its effect on the first does not depend on that one.
    fn is_move(&self) -> bool {
        matches!(&*self.name, "lmove" | "rpoplpush" | "smove")
            && matches!(&self.keys[..], [from, to] if from != to)
    }

    /// Reduces a move to its removal.
    fn drop_destination(&mut self) {
        let args = self.request.args();
        let (name, rest) = match (&*self.name, args.get(3)) {
            ("smove", member) => ("srem", member),
            (_, Some(side)) if side.eq_ignore_ascii_case(b"left") => ("lpop", None),
            _ => ("rpop", None),
        };
        self.request = command(name, &self.keys[0].1, rest.as_slice());
        self.name = name.into();
        self.keys.truncate(1);
    }

    /// The keys whose old values the write depends on.
    fn inputs(&self) -> &[Key] {
        let is_blind = match &*self.name {
            "set" => !self.has_set_option(&["xx", "keepttl"]),
            name => name == "mset" || self.is_deletion(),
        };
        if is_blind { &[] } else { &self.keys }
    }
}

/// The target expires keys by its own clock, so it may have dropped a key that a lagging write
/// extends. A `PTTL` before each write detects that, at the price of copying each new key once.
pub(crate) async fn replay(
    mut writes: Vec<Write>,
    stale: &mut StaleKeys,
    target: &mut Target,
) -> Result<()> {
    writes.retain_mut(|write| {
        // A long queue must not be copied again for the sake of a short list of running jobs.
        if write.is_move() && !stale.admit(&write.keys[1..], write.offset) {
            write.drop_destination();
        }
        let is_admitted = stale.admit(&write.keys, write.offset);
        if is_admitted && !write.is_replayable(&target.limits) {
            stale.mark(&write.keys);
            return false;
        }
        is_admitted
    });
    let mut requests = Vec::new();
    for write in &writes {
        for (database, key) in write.inputs() {
            requests.push(KeyRequest::new(*database, command("PTTL", key, &[])));
        }
        let (database, key) = write.keys[0].clone();
        requests.push(KeyRequest {
            database,
            key,
            request: write.request.clone(),
        });
    }
    let mut replies = target.send(&requests).await?.into_iter();
    for write in &writes {
        let mut is_exact = true;
        let sources = if write.is_move() {
            &write.keys[..1]
        } else {
            &write.keys[..]
        };
        for (at, ttl) in replies.by_ref().take(write.inputs().len()).enumerate() {
            let is_kept = matches!(ttl.number(), Ok(-1 | MIN_TTL_MS..));
            if at < sources.len() {
                is_exact &= is_kept;
            } else if !is_kept {
                stale.mark(&write.keys[at..]);
            }
        }
        is_exact &= match replies.next() {
            Some(Reply::Error(_)) => false,
            // The claimed entry is deleted. Redis 6 keeps it pending, and the target does not.
            Some(Reply::Array(claimed)) if write.name == "xclaim" => !claimed.is_empty(),
            // The field has expired here before the write that extends it.
            Some(Reply::Array(results)) if matches!(&*write.name, "hpexpireat" | "hpersist") => {
                results.iter().all(|it| !matches!(it.number(), Ok(-2)))
            }
            Some(reply) if write.name == "hsetex" => matches!(reply.number(), Ok(1)),
            _ => true,
        };
        // It may also have read a key that an earlier write of this pipeline has made stale.
        if !is_exact || sources.iter().any(|key| stale.keys().contains(key)) {
            stale.mark(&write.keys);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_move_without_its_destination_removes_the_same_element() {
        for (request, expected) in [
            ("lmove a b LEFT RIGHT", "lpop a"),
            ("lmove a b right left", "rpop a"),
            ("rpoplpush a b", "rpop a"),
            ("smove a b left", "srem a left"),
        ] {
            let words = Vec::from_iter(request.split(' '));
            let mut write = Write {
                name: words[0].into(),
                request: Request::of(&words),
                keys: vec![(0, b"a".into()), (0, b"b".into())],
                offset: 0,
            };
            assert!(write.is_move());
            write.drop_destination();
            assert!(
                write
                    .request
                    .args()
                    .iter()
                    .eq(expected.split(' ').map(str::as_bytes))
            );
            assert_eq!(write.keys, [(0, b"a".to_vec())]);
        }
    }
}

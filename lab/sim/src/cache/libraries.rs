//! Function libraries. They belong to a shard and not to a slot, so they have their own history:
//! each copy has the libraries that its primary had at the same offset, and runs their current code.

use quorate_cache_core::cluster::Role;
use quorate_cache_core::cluster::member::EngineHandle;
use quorate_resp::Request;

use super::companions::reply_to;
use super::state::World;
use crate::trace::fingerprint;

/// The hash of a node without libraries.
const NONE: u64 = 0;

/// A hash of the sources, and of what the first library's function returns.
fn hash_libraries(data: &mut EngineHandle<'_>) -> u64 {
    let mut replies = reply_to(data, &Request::of(["FUNCTION", "LIST", "WITHCODE"]));
    if replies == b"*0\r\n" {
        return NONE;
    }
    replies.extend(reply_to(data, &Request::of(["FCALL_RO", "f0", "0"])));
    fingerprint(&replies)
}

impl World {
    /// Sometimes loads or deletes a library on a primary that has just executed a write.
    pub(super) fn maybe_change_libraries(&mut self, at: usize) {
        if !self.kind.parameters.has_functions || self.rng.u8(..12) > 0 {
            return;
        }
        let now = self.now();
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        let Role::Primary { shard, epoch } = process.node.role() else {
            panic!("only a primary executes writes")
        };
        let number = self.rng.u8(..2);
        let name = format!("library{number}");
        let source = format!(
            "#!lua name={name}\nredis.register_function{{function_name='f{number}', \
             callback=function() return {now} end, flags={{'no-writes'}}}}"
        );
        let words: &[&str] = match self.rng.u8(..8) {
            0 => &["FUNCTION", "FLUSH"],
            1 => &["FUNCTION", "DELETE", &name],
            _ => &["FUNCTION", "LOAD", "REPLACE", &source],
        };
        let mut data = process.store.data(now);
        let is_done = !reply_to(&mut data, &Request::of(words)).starts_with(b"-");
        process.node.on_executed(&mut data);
        if is_done {
            self.counters.add("libraries changed");
            let hash = hash_libraries(&mut data);
            process.libraries = Some((shard, hash));
            let history = &mut self.kind.oracle.epoch(shard, epoch).libraries;
            history.push((process.node.offset(), hash));
        }
    }

    /// Checks a node's libraries after it has applied a message or changed its role.
    pub(super) fn check_libraries(&mut self, at: usize) {
        if !self.kind.parameters.has_functions {
            return;
        }
        let now = self.now();
        let process = self.nodes[at].process.as_mut().expect("the node runs");
        let before = process.libraries.take();
        let role = process.node.role();
        let (Some(shard), Some(position)) = (role.shard_number(), process.node.position()) else {
            return;
        };
        let hash = hash_libraries(&mut process.store.data(now));
        process.libraries = Some((shard, hash));
        let history = &mut self.kind.oracle.epoch(shard, position.epoch).libraries;
        if matches!(role, Role::Primary { .. }) {
            let before = before.filter(|it| it.0 == shard).map(|it| it.1);
            // Only a shard without libraries takes those of a shard whose slots it imports.
            let is_import = before == Some(NONE) && process.node.copied_bytes().is_some();
            assert!(
                is_import || before.is_none_or(|it| it == hash),
                "lost: the libraries of n-{at} change without a client's command"
            );
            self.counters
                .add_if("libraries imported", is_import && hash != NONE);
            history.push((position.offset, hash));
        } else if let Some((_, original)) = history.iter().rfind(|it| it.0 <= position.offset) {
            assert!(
                hash == *original,
                "divergence: n-{at} has other libraries than its primary at {position:?}"
            );
            self.counters.add_if("libraries compared", hash != NONE);
        }
    }
}

//! Merkle-tree anti-entropy over pending writes. Raft replicates everything else.
//!
//! A replica with overdue writes sends the root of their span to the other replicas. One with a
//! different root returns its leaves, and receives the writes in the leaves that differ. Trees are
//! built on demand from the index, so splits and merges need not maintain them.

use bytes::Bytes;
use quorate_raft::{MemberId, Now};
use quorate_replication::MerkleTree;
use quorate_store::StateError;
use siphasher::sip::SipHasher13;

use super::Eventual;
use super::local_range::LocalRange;
use super::message::{Body, Span, TreeRequest, TreeResponse};
use crate::context::Context;
use crate::keys;

const MAX_LEAVES: usize = 4096;

impl Eventual {
    /// Makes every pending write due for its fold, comparison or handoff.
    pub fn repair(&mut self) {
        self.pending.set_retry_at(&keys::MIN, &keys::MAX, Now::ZERO);
        (self.sweep_cursor, self.next_sweep) = (keys::MIN, Now::ZERO);
    }

    /// Compares the span of these sorted keys with the range's other replicas.
    pub(super) fn start_comparison(
        &mut self,
        keys: &[Bytes],
        range: &LocalRange<'_>,
        ctx: &Context,
    ) {
        let span = Span {
            start: keys[0].clone(),
            end: keys::successor(&keys[keys.len() - 1]),
        };
        self.pending.set_retry_at(
            &span.start,
            &span.end,
            ctx.now + self.config.anti_entropy_interval,
        );
        let request = TreeRequest {
            root: self.tree(&span, 1).root(),
            leaves: (4 * keys.len()).min(MAX_LEAVES) as u32,
            span,
        };
        for voter in range
            .voters()
            .filter(|voter| *voter != ctx.me && ctx.is_alive(*voter))
        {
            self.send(voter, Body::Tree(request.clone()));
        }
    }

    pub(super) fn on_tree_request(&mut self, from: MemberId, request: TreeRequest) {
        let tree = self.tree(
            &request.span,
            (request.leaves as usize).clamp(1, MAX_LEAVES),
        );
        if tree.root() != request.root {
            self.send(
                from,
                Body::TreeResponse(TreeResponse {
                    span: request.span,
                    leaves: tree.leaves().to_vec(),
                }),
            );
        }
    }

    pub(super) fn on_tree_response(
        &mut self,
        from: MemberId,
        response: &TreeResponse,
        ctx: &mut Context,
    ) -> Result<(), StateError> {
        let TreeResponse { span, leaves } = response;
        if leaves.is_empty() {
            return Ok(());
        }
        let differing: Vec<_> = self.tree(span, leaves.len()).diff(leaves).collect();
        let keys = self
            .pending
            .unfolded(&span.start, &span.end)
            .map(|(key, _)| key);
        let keys: Vec<_> = keys
            .filter(|key| differing.binary_search(&leaf(key, leaves.len())).is_ok())
            .cloned()
            .collect();
        for key in keys {
            if !self.send_repair(from, self.pending.load(&key)?, ctx) {
                break;
            }
            self.stats.anti_entropy_repairs += 1;
        }
        Ok(())
    }

    fn tree(&self, span: &Span, leaves: usize) -> MerkleTree {
        let mut tree = MerkleTree::new(leaves);
        for (key, write) in self.pending.unfolded(&span.start, &span.end) {
            let hash = SipHasher13::new_with_keys(write.stamp.time, write.stamp.origin).hash(key);
            tree.update(leaf(key, leaves), 0, hash);
        }
        tree
    }
}

fn leaf(key: &[u8], leaves: usize) -> usize {
    (SipHasher13::new().hash(key) % leaves as u64) as usize
}

//! Revokes the generated tokens that a spec no longer has.
//!
//! A pod of the previous revision cannot start without a token's Secret. So the token is replaced at
//! once, in case its name is reused, and its Secret is deleted after the rollout.

use std::collections::BTreeSet;

use super::build::{TokenSecret, mounted_tokens};
use super::spec::Pool;
use super::view::is_synced;
use crate::Observed;

/// What one reconcile does about removed tokens.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RemovedTokens {
    /// The Secrets that get a new token before the pod template drops them.
    pub to_replace: Vec<TokenSecret>,
    /// The Secrets that no pod needs any more.
    pub to_delete: Vec<TokenSecret>,
    /// The tokens to record in the status after that, because the operator cannot list Secrets.
    pub remaining: Vec<String>,
}

impl RemovedTokens {
    /// `specified` builds the pools of the spec, which differ from `pools` after a rollback.
    pub(crate) fn of(
        pools: &[Pool],
        specified: impl FnOnce() -> Vec<Pool>,
        recorded: &[String],
        observed: &Observed,
    ) -> Self {
        let sets = || {
            pools
                .iter()
                .filter_map(|pool| observed.stateful_sets.get(&pool.set))
        };
        let templates = sets().filter_map(|set| set.spec.as_ref()?.template.spec.as_ref());
        let in_templates: BTreeSet<_> = templates.flat_map(mounted_tokens).collect();
        let pods = observed.pods.values().filter_map(|pod| pod.spec.as_ref());
        let mut mounted = in_templates.clone();
        mounted.extend(pods.flat_map(mounted_tokens));

        let mut removed: BTreeSet<_> = mounted.iter().copied().chain(recorded).collect();
        removed.retain(|token| !has_token(pools, token));
        let mut result = Self::default();
        if removed.is_empty() {
            return result;
        }
        let specified = specified();
        removed.retain(|token| !has_token(&specified, token));
        // During a rollout, a missing pod may return at the previous revision.
        let is_rolled_out = sets().all(|set| {
            let status = set.status.as_ref();
            is_synced(set) && status.is_some_and(|it| it.current_revision == it.update_revision)
        });
        for token in removed {
            let secret = TokenSecret::named(&pools[0], token);
            if is_rolled_out && !mounted.contains(token) {
                result.to_delete.push(secret);
                continue;
            }
            if in_templates.contains(token) {
                result.to_replace.push(secret);
            }
            result.remaining.push(token.clone());
        }
        result
    }
}

fn has_token(pools: &[Pool], token: &str) -> bool {
    pools
        .iter()
        .any(|pool| pool.credentials.tokens.contains(token))
}

//! Locks on the server's leases. A lock is a key with a lease, and its revision is the fencing token.

use async_trait::async_trait;
use etcd_client::{Compare, CompareOp, PutOptions, Txn, TxnOp};
use serde_json::json;

use super::api::Api;
use crate::endpoints::{Endpoints, Node};
use crate::kv::{Action, Client, Command, TransactionalClient};
use crate::request::{Failure, Response};

pub(super) struct LockClient {
    /// Runs the fenced writes.
    pub inner: TransactionalClient,
    pub api: Api,
}

#[async_trait]
impl Client for LockClient {
    async fn execute(
        &mut self,
        endpoints: &Endpoints,
        node: &mut Node,
        command: &Command,
    ) -> Response {
        let key = &*format!("{}/{}", self.inner.prefix, command.key);
        let (revision, operation) = match command.action {
            Action::Acquire => {
                let lease = self.api.grant(endpoints, &node.address).await;
                let options = PutOptions::new().with_lease(lease.map_err(Failure::without_effect)?);
                (0, TxnOp::put(key, "", Some(options)))
            }
            Action::Release(token) => (token as i64, TxnOp::delete(key, None)),
            _ => return self.inner.execute(endpoints, node, command).await,
        };
        let txn = Txn::new()
            .when([Compare::mod_revision(key, CompareOp::Equal, revision)])
            .and_then([operation]);
        match self.api.txn(endpoints, &node.address, txn).await {
            Ok(token) if command.action == Action::Acquire => Ok(json!(token)),
            Err(Failure::Conflict) => Ok(json!(false)),
            released => released.and(Ok(json!(true))),
        }
    }
}

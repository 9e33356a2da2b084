//! Every key-value workload as optimistic transactions on a store with revisions.

use std::collections::BTreeMap;
use std::sync::LazyLock;
use std::time::Instant;

use async_trait::async_trait;
use quorate_lab_plan::Reads;
use serde_json::{Value, json};

use super::command::{Action, Command, LEASE, Step};
use super::store::Client;
use crate::endpoints::{Endpoints, Node};
use crate::request::{Failure, Response};

/// Keys retire long before a set or a queue has this many elements.
const MAX_ELEMENTS: usize = 1000;
/// The origin of lease deadlines. All clients run in this process, so they share its clock.
static EPOCH: LazyLock<Instant> = LazyLock::new(Instant::now);

/// A key's value and the revision of its last change. An absent key is `null` at revision 0.
#[derive(Clone, Debug, Default)]
pub(crate) struct Entry {
    pub value: Value,
    pub revision: u64,
}

/// Writes that apply atomically if each of some keys is still at its revision.
pub(crate) struct Transaction {
    pub conditions: Vec<(String, u64)>,
    /// `null` deletes the key.
    pub writes: Vec<(String, Value)>,
}

/// The requests of such a store. Each goes to the node at `address`.
#[async_trait]
pub(crate) trait Transactional: Send {
    async fn get(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        key: &str,
        reads: Reads,
    ) -> Result<Entry, Failure>;

    /// The first `limit` keys with this prefix, from one snapshot.
    async fn list(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        prefix: &str,
        limit: usize,
        reads: Reads,
    ) -> Result<Vec<(String, Entry)>, Failure>;

    /// Returns the new revision, or [`Failure::Conflict`] if a condition does not hold.
    async fn commit(
        &mut self,
        endpoints: &Endpoints,
        address: &str,
        transaction: Transaction,
    ) -> Result<u64, Failure>;
}

/// A client that builds commands from those requests.
pub(crate) struct TransactionalClient {
    pub protocol: Box<dyn Transactional>,
    pub prefix: String,
    pub reads: Option<Reads>,
}

#[async_trait]
impl Client for TransactionalClient {
    async fn execute(
        &mut self,
        endpoints: &Endpoints,
        node: &mut Node,
        command: &Command,
    ) -> Response {
        let reads = self.reads.filter(|_| command.action.is_read());
        let mut call = Call {
            protocol: &mut *self.protocol,
            endpoints,
            address: &node.address,
            reads: reads.unwrap_or(Reads::Linearizable),
            conditions: Vec::new(),
        };
        call.run(format!("{}/{}", self.prefix, command.key), &command.action)
            .await
    }
}

/// One command in progress. Its commit requires that no key that it got has changed.
struct Call<'a> {
    protocol: &'a mut dyn Transactional,
    endpoints: &'a Endpoints,
    address: &'a str,
    reads: Reads,
    conditions: Vec<(String, u64)>,
}

impl Call<'_> {
    async fn run(&mut self, key: String, action: &Action) -> Response {
        match *action {
            Action::Read => self.get(&key).await,
            Action::Write(value) => self.put(key, value).await,
            Action::Delete => self.put(key, Value::Null).await,
            Action::Cas { old, new } => {
                if self.get(&key).await? != old {
                    return Ok(json!(false));
                }
                // Values are unique, so after a conflict the register no longer holds `old`.
                was_applied(self.put(key, new).await)
            }
            Action::EventualRead(_) | Action::EventualWrite(..) => {
                unreachable!("an eventual request is not a transaction")
            }
            Action::ReadCounter => Ok(self.number(&key).await?.into()),
            Action::Increment(amount) => {
                let sum = self.number(&key).await? + amount;
                self.put(key, sum).await
            }
            Action::Add(element) | Action::Enqueue(element) => {
                self.put(element_key(&key, element), element).await
            }
            Action::Remove(element) => self.put(element_key(&key, element), Value::Null).await,
            Action::ReadSet | Action::Drain => {
                let entries = self.list(&format!("{key}/"), MAX_ELEMENTS).await?;
                Ok(entries.into_iter().map(|(_, entry)| entry.value).collect())
            }
            Action::Dequeue => {
                let Some((head, entry)) = self.list(&format!("{key}/"), 1).await?.pop() else {
                    return Ok(Value::Null);
                };
                self.conditions.push((head.clone(), entry.revision));
                self.put(head, Value::Null).await.and(Ok(entry.value))
            }
            Action::OpenAccounts { accounts, balance } => {
                self.conditions.push((format!("{key}0"), 0));
                let writes = (0..accounts)
                    .map(|account| (format!("{key}{account}"), json!(balance)))
                    .collect();
                was_applied(self.commit(writes).await)
            }
            Action::Transfer { from, to, amount } => {
                let (from, to) = (format!("{key}{from}"), format!("{key}{to}"));
                let debited = self.number(&from).await? - amount;
                if debited >= 0 {
                    let credited = self.number(&to).await? + amount;
                    self.commit(vec![(from, json!(debited)), (to, json!(credited))])
                        .await?;
                }
                Ok(json!(debited >= 0))
            }
            Action::ReadAccounts { .. } => {
                let entries = self.list(&key, MAX_ELEMENTS).await?.into_iter();
                Ok(entries
                    .map(|(name, entry)| (name.replacen(&key, "", 1), entry.value))
                    .collect())
            }
            Action::Txn(ref steps) => self.list_append(&key, steps).await,
            Action::Acquire => {
                if self.number(&key).await? > EPOCH.elapsed().as_millis() as i64 {
                    return Ok(json!(false));
                }
                let deadline = (EPOCH.elapsed() + LEASE).as_millis() as i64;
                Ok(self.commit(vec![(key, json!(deadline))]).await?.into())
            }
            Action::Release(token) => {
                self.conditions.push((key.clone(), token));
                was_applied(self.put(key, 0).await)
            }
            Action::FencedWrite(token) => {
                self.conditions.push((key.clone(), token));
                was_applied(self.put(format!("{key}/resource"), token).await)
            }
        }
    }

    async fn list_append(&mut self, prefix: &str, steps: &[Step]) -> Response {
        let (mut lists, mut writes, mut results) = (BTreeMap::new(), BTreeMap::new(), Vec::new());
        for step in steps {
            let key = format!("{prefix}{}", step.key);
            let mut list = match lists.remove(&key) {
                Some(list) => list,
                None => self.get(&key).await?,
            };
            if let Some(element) = step.append {
                list = list
                    .as_array()
                    .into_iter()
                    .flatten()
                    .cloned()
                    .chain([json!(element)])
                    .collect();
                writes.insert(key.clone(), list.clone());
            }
            results.push(step.to_json(list.clone()));
            lists.insert(key, list);
        }
        if !writes.is_empty() {
            self.commit(writes.into_iter().collect()).await?;
        } else if lists.len() > 1 {
            // Lists only grow, so two equal rounds of reads are a snapshot.
            for (key, list) in lists {
                if self.get(&key).await? != list {
                    return Err(Failure::Conflict);
                }
            }
        }
        Ok(results.into())
    }

    async fn get(&mut self, key: &str) -> Response {
        let entry = self
            .protocol
            .get(self.endpoints, self.address, key, self.reads);
        let entry = entry.await.map_err(Failure::without_effect)?;
        self.conditions.push((key.to_owned(), entry.revision));
        Ok(entry.value)
    }

    /// An absent key counts as 0.
    async fn number(&mut self, key: &str) -> Result<i64, Failure> {
        match self.get(key).await? {
            Value::Null => Ok(0),
            value => value.as_i64().ok_or_else(|| {
                Failure::Fatal(format!("{key} holds {value}, which no client wrote"))
            }),
        }
    }

    async fn list(&mut self, prefix: &str, limit: usize) -> Result<Vec<(String, Entry)>, Failure> {
        let entries = self
            .protocol
            .list(self.endpoints, self.address, prefix, limit, self.reads);
        entries.await.map_err(Failure::without_effect)
    }

    async fn put(&mut self, key: String, value: impl Into<Value>) -> Response {
        self.commit(vec![(key, value.into())])
            .await
            .and(Ok(Value::Null))
    }

    async fn commit(&mut self, writes: Vec<(String, Value)>) -> Result<u64, Failure> {
        let conditions = std::mem::take(&mut self.conditions);
        self.protocol
            .commit(
                self.endpoints,
                self.address,
                Transaction { conditions, writes },
            )
            .await
    }
}

/// Elements sort by number.
fn element_key(key: &str, element: u64) -> String {
    format!("{key}/{element:020}")
}

fn was_applied<T>(committed: Result<T, Failure>) -> Response {
    match committed {
        Err(Failure::Conflict) => Ok(json!(false)),
        other => other.and(Ok(json!(true))),
    }
}

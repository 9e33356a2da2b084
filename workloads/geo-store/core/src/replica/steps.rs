//! Runs the steps of a request in a transaction, and applies the key's expiry to each.

use bytes::Bytes;
use quorate_store::Read;

use super::ReplicaError;
use super::query::Paging;
use super::row::NEVER;
use super::table::Record;
use super::transaction::Transaction;
use super::tree::Target;
use crate::api::{DataType, Description, Error, MAX_VALUE_BYTES, Operation, Outcome, Step};

/// The steps of a request share one delta up to this size, so that peers see them together.
const REQUEST_DELTA_BYTES: usize = 4 * MAX_VALUE_BYTES;

impl<S: Read> Transaction<'_, S> {
    pub fn run(&mut self, steps: &[Step]) -> Result<Vec<Outcome>, ReplicaError> {
        let mut outcomes = Vec::with_capacity(steps.len());
        for step in steps {
            self.seal_at(REQUEST_DELTA_BYTES);
            outcomes.push(self.step(&step.path, &step.operation)?);
            // A single read always succeeds. Otherwise a register with very large merged siblings could not be resolved.
            if steps.len() > 1 {
                self.reader().check_response_size()?;
            }
        }
        Ok(outcomes)
    }

    fn step(&mut self, path: &[Bytes], operation: &Operation) -> Result<Outcome, ReplicaError> {
        Ok(match operation {
            Operation::Get {
                data_type,
                after,
                limit,
            } => {
                let paging = Paging {
                    after: after.as_deref(),
                    limit: *limit,
                };
                let found = self.describe(path, *data_type)?;
                let item = found
                    .map(|(record, description)| self.reader().item(&record, description, paging));
                Outcome::Value(item.transpose()?)
            }
            Operation::Describe => Outcome::Description(
                self.describe(path, None)?
                    .map(|(_, description)| description),
            ),
            Operation::Require { exists } if self.describe(path, None)?.is_some() == *exists => {
                Outcome::Done
            }
            Operation::Require { .. } => return Err(Error::PreconditionFailed.into()),
            Operation::Count(data_type) => Outcome::Count(match self.find(path)? {
                Some(record) => self.reader().count(&record, *data_type)?,
                None => 0,
            }),
            Operation::Contains(elements) => Outcome::Flags(match self.find(path)? {
                Some(record) => self.reader().contains(&record, elements)?,
                None => vec![false; elements.len()],
            }),
            Operation::Increment {
                data_type,
                by,
                idempotency_key,
            } => {
                let target = self.prepare(path)?;
                Outcome::Counter(self.increment(
                    target,
                    *data_type,
                    *by,
                    idempotency_key.as_ref(),
                )?)
            }
            Operation::Add {
                data_type,
                elements,
            } => {
                let target = self.prepare(path)?;
                Outcome::Count(self.add(target, *data_type, elements)?)
            }
            // Another replica may have renewed the key, so these leave its contents alone.
            Operation::Remove(_) | Operation::Expire(_) if self.is_expired() => Outcome::Count(0),
            Operation::Delete if self.is_expired() => {
                if path.is_empty() {
                    self.delete_key()?;
                }
                Outcome::Count(0)
            }
            Operation::Remove(elements) => {
                let target = self.prepare(path)?;
                Outcome::Count(self.remove(target, elements)?)
            }
            Operation::Set {
                data_type,
                value,
                context,
                timestamp_ms,
            } => {
                let replaces_key = path.is_empty() && *data_type != Some(DataType::JsonRegister);
                if replaces_key && self.is_expired() {
                    self.delete_key()?;
                }
                let target = self.prepare(path)?;
                self.set(target, *data_type, value, context.as_ref(), *timestamp_ms)?;
                Outcome::Done
            }
            Operation::Delete => {
                let record = self.prepare(path)?.record;
                let has_existed = !self.reader().types(&record)?.is_empty();
                self.delete(record)?;
                Outcome::Count(has_existed.into())
            }
            Operation::Expire(at_ms) => Outcome::Count(self.expire(*at_ms)?.into()),
        })
    }

    fn is_expired(&self) -> bool {
        self.head().row.is_expired(self.environment.now_ms)
    }

    /// The row that a read addresses, unless the key has expired.
    pub fn find(&mut self, path: &[Bytes]) -> Result<Option<Record>, ReplicaError> {
        if self.is_expired() {
            return Ok(None);
        }
        let head = self.head().clone();
        self.reader().find(head, path)
    }

    fn describe(
        &mut self,
        path: &[Bytes],
        wanted: Option<DataType>,
    ) -> Result<Option<(Record, Description)>, ReplicaError> {
        let Some(record) = self.find(path)? else {
            return Ok(None);
        };
        let expires_at_ms = self.head().row.expires_at_ms();
        let description = self.reader().describe(&record, wanted)?;
        Ok(description.map(|description| {
            (
                record,
                Description {
                    expires_at_ms,
                    ..description
                },
            )
        }))
    }

    /// The row that a write addresses, after an expired key has been cleared.
    pub fn prepare(&mut self, path: &[Bytes]) -> Result<Target, ReplicaError> {
        self.clear_if_expired()?;
        self.target(path)
    }

    fn expire(&mut self, at_ms: Option<u64>) -> Result<bool, ReplicaError> {
        if at_ms.is_none() && self.head().row.expires_at_ms().is_none() {
            return Ok(false);
        }
        let mut head = self.head().clone();
        if self.reader().types(&head)?.is_empty() {
            return Ok(false);
        }
        self.set_expiry(&mut head.row, at_ms.unwrap_or(NEVER));
        self.save(&mut head)?;
        Ok(true)
    }
}

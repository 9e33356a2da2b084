//! Counts parsed DynamoDB requests, whose size is unknown until their body has been read.
//!
//! A request that holds its body cannot queue for more of the same memory, or full bodies would
//! block each other. It waits only until the memory is not overdrawn, and then overdraws it. That
//! ends without further memory, when the request has run.

use std::time::Duration;

use quorate_kv_store_dynamodb::{Error, parsed_bytes};
use quorate_server_base::client_memory::{ClientMemory, Exhausted, Reservation, SMALL_BYTES, Use};
use tokio::sync::Mutex;

/// Admits request bodies to the parser.
pub struct ParseBudget {
    memory: ClientMemory,
    /// The largest parsed request.
    max_bytes: usize,
    max_wait: Duration,
    /// Only its holder may overdraw the memory.
    turn: Mutex<()>,
}

impl ParseBudget {
    pub fn new(memory: ClientMemory, max_bytes: usize, max_wait: Duration) -> Self {
        Self {
            memory,
            max_bytes,
            max_wait,
            turn: Mutex::new(()),
        }
    }

    /// Counts what `body` will be parsed to.
    pub async fn reserve(&self, body: &[u8]) -> Result<Reservation, Error> {
        let bytes = parsed_bytes(body);
        if bytes > self.max_bytes {
            return Err(Error::validation(format!(
                "The request has too many attribute values: it needs {} MiB of memory, and may have {} MiB. \
                 Send fewer items at once, or raise the members' memory request",
                bytes.div_ceil(1 << 20),
                self.max_bytes >> 20
            )));
        }
        // Only one body of this size is admitted at a time, and it may overdraw the memory by itself.
        let is_alone = body.len() > self.memory.limit(Use::Request) / 2;
        if bytes <= SMALL_BYTES || is_alone {
            return Ok(self.memory.charge(Use::Request, bytes));
        }
        let charged = tokio::time::timeout(self.max_wait, async {
            let _turn = self.turn.lock().await;
            self.memory.room(Use::Request).await;
            self.memory.charge(Use::Request, bytes)
        });
        let refusal = |_| Error::throttled(Exhausted(Use::Request).to_string());
        charged.await.map_err(refusal)
    }
}

#[cfg(test)]
mod tests {
    use quorate_server_base::client_memory::Limits;

    use super::*;

    fn list(values: usize) -> String {
        format!("[{}]", vec![r#"{"N":"1"}"#; values].join(","))
    }

    #[tokio::test]
    async fn large_documents_take_turns_and_small_ones_pass() {
        let memory = ClientMemory::new(Limits {
            connections: 0,
            requests: 1 << 20,
            replies: 0,
        });
        let budget = ParseBudget::new(memory, 4 << 20, Duration::ZERO);
        let [small, large, too_large] = [10, 2_000, 10_000].map(list);
        let refusal = async |body: &str| {
            let result = budget.reserve(body.as_bytes()).await;
            result.err().map(|it| it.to_string())
        };
        let first = budget.reserve(large.as_bytes()).await;
        assert!(first.is_ok());
        assert!(refusal(&large).await.unwrap().contains("is full"));
        assert_eq!(refusal(&small).await, None);
        drop(first);
        assert_eq!(refusal(&large).await, None);
        let refused = refusal(&too_large).await.unwrap();
        assert!(refused.contains("may have 4 MiB"), "{refused}");
    }
}

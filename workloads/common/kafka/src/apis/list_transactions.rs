//! Kafka's ListTransactions API: the transactional ids of one coordinator.

use std::ops::RangeInclusive;

use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for ListTransactionsRequest {
    const KEY: i16 = 66;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    const FLEXIBLE: i16 = 0;
    type Response = ListTransactionsResponse;
}

crate::message! {
    /// Lists transactions. An empty filter matches all.
    struct ListTransactionsRequest {
        /// The states to list.
        states: Vec<String>,
        /// The producer ids to list.
        producers: Vec<i64>,
        /// Lists only transactions that began longer ago.
        min_duration_ms: i64 [1..] = -1,
    }

    /// The matching transactions.
    struct ListTransactionsResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// The error code.
        error: ErrorCode,
        /// The state filters that name no state.
        unknown_states: Vec<String>,
        /// The transactions.
        transactions: Vec<ListedTransaction>,
    }

    /// One transaction.
    struct ListedTransaction {
        /// The transactional id.
        transaction: String,
        /// The producer id.
        producer: i64,
        /// The state's name.
        state: String,
    }
}

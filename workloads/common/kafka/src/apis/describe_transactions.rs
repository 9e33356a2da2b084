//! Kafka's DescribeTransactions API: the coordinator's state of transactional ids.

use std::ops::RangeInclusive;

use super::TopicPartitions;
use crate::error::ErrorCode;
use crate::frame::Request;

impl Request for DescribeTransactionsRequest {
    const KEY: i16 = 65;
    const VERSIONS: RangeInclusive<i16> = 0..=0;
    const FLEXIBLE: i16 = 0;
    type Response = DescribeTransactionsResponse;
}

crate::message! {
    /// Asks for transactions.
    struct DescribeTransactionsRequest {
        /// The transactional ids.
        transactions: Vec<String>,
    }

    /// The transactions.
    struct DescribeTransactionsResponse {
        /// Quota throttle time in milliseconds.
        throttle_ms: i32,
        /// One entry per id.
        transactions: Vec<DescribedTransaction>,
    }

    /// One transaction.
    struct DescribedTransaction {
        /// The error code.
        error: ErrorCode,
        /// The transactional id.
        transaction: String,
        /// The state's name.
        state: String,
        /// The timeout in milliseconds.
        timeout_ms: i32,
        /// When it began, or -1.
        start_time: i64,
        /// The producer id.
        producer: i64,
        /// The producer epoch.
        epoch: i16,
        /// The topics.
        topics: Vec<TopicPartitions>,
    }
}

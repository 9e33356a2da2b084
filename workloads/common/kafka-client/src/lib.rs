//! A Kafka client without I/O: metadata, fetches, groups and transactions.

//! DynamoDB Streams.
//!
//! A shard is a [changelog](quorate_kv_store_core::changelog) for a span of partition hashes. The
//! batch that changes an item also appends its record. A shard is sealed in the batch that replaces
//! it in the table's definition. A writer with the old definition therefore fails and retries, and
//! all of an item's records in a parent precede those in its child.

pub mod iterator;
pub mod record;
pub mod registry;
pub mod resharding;
pub mod specification;

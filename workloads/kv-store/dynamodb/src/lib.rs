//! The DynamoDB API of a KvStore.

//! The KvStore server: HTTP and the DynamoDB API in front of replicated ranges.

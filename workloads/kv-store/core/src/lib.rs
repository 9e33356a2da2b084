//! The KvStore without I/O: ranges, transactions, eventual writes and placement.

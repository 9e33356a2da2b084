//! The ordered keyspace. A key's first byte is its [`Class`].

use bytes::Bytes;

/// The start of the keyspace, below every key.
pub const MIN: Bytes = Bytes::new();
/// The end of the keyspace, above every key.
pub const MAX: Bytes = Bytes::from_static(&[0xff]);

/// What a key belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum Class {
    /// The cluster's own keys.
    System = 1,
    /// A table that accepts only strong writes.
    Strong = 2,
    /// A table that also accepts eventual writes.
    Mixed = 3,
    /// The DynamoDB API, which defines the rest of the key.
    DynamoDb = 4,
}

impl Class {
    /// The class of a key, or `None` if it is not a valid key.
    pub fn of(key: &[u8]) -> Option<Self> {
        [Self::System, Self::Strong, Self::Mixed, Self::DynamoDb]
            .into_iter()
            .find(|class| key.first() == Some(&(*class as u8)))
    }

    /// The class byte followed by `rest`.
    pub fn key(self, rest: &[u8]) -> Bytes {
        [&[self as u8], rest].concat().into()
    }
}

/// The second byte of a key of [`Class::DynamoDb`].
pub mod dynamodb {
    /// The shards of streams. They sort first, so that a write's transaction record is at its
    /// log's tail, and the decision itself appends the entry.
    pub const CHANGELOGS: u8 = b'a';
    /// Table definitions.
    pub const CATALOG: u8 = b'c';
    /// Items and index entries.
    pub const DATA: u8 = b'd';
    /// The TTL timers of tables with a stream.
    pub const TIMERS: u8 = b'e';
    /// Background jobs.
    pub const JOBS: u8 = b'j';
    /// Stream definitions.
    pub const STREAMS: u8 = b's';
    /// Client request tokens.
    pub const TOKENS: u8 = b't';
}

/// Whether the key accepts eventual writes.
pub fn is_mixed(key: &[u8]) -> bool {
    Class::of(key) == Some(Class::Mixed)
}

/// Whether the key belongs to a [`crate::changelog`].
pub fn is_in_changelog(key: &[u8]) -> bool {
    key.starts_with(&[Class::DynamoDb as u8, dynamodb::CHANGELOGS])
}

/// Whether the key is a DynamoDB item or index entry.
pub fn is_dynamodb_data(key: &[u8]) -> bool {
    key.starts_with(&[Class::DynamoDb as u8, dynamodb::DATA])
}

/// A key of an HTTP table. An empty `key` gives the table's prefix.
pub fn table_key(class: Class, table: &str, key: &[u8]) -> Bytes {
    assert!(!table.contains('\0'), "a table name contains no NUL");
    [&[class as u8], table.as_bytes(), &[0], key]
        .concat()
        .into()
}

/// The inverse of [`table_key`]: the table and the client's key.
pub fn split_table_key(key: &[u8]) -> Option<(&str, &[u8])> {
    if !matches!(Class::of(key)?, Class::Strong | Class::Mixed) {
        return None;
    }
    let separator = key.iter().position(|byte| *byte == 0)?;
    Some((
        str::from_utf8(&key[1..separator]).ok()?,
        &key[separator + 1..],
    ))
}

/// The smallest key above `key`.
pub fn successor(key: &[u8]) -> Bytes {
    [key, &[0]].concat().into()
}

/// The smallest key above all keys that start with `prefix`.
pub fn prefix_end(prefix: &[u8]) -> Bytes {
    match prefix.iter().rposition(|byte| *byte != 0xff) {
        Some(last) => [&prefix[..last], &[prefix[last] + 1]].concat().into(),
        None => MAX,
    }
}

/// A printable form of a key or a range boundary.
pub fn display(key: &[u8]) -> String {
    if let Some((table, key)) = split_table_key(key) {
        return format!("/table/{}/{}", table.escape_default(), key.escape_ascii());
    }
    let class = match Class::of(key) {
        Some(Class::System) => "system",
        Some(Class::Strong | Class::Mixed) => "table",
        Some(Class::DynamoDb) => "dynamodb",
        None if key.is_empty() => return "/min".into(),
        None if key == MAX => return "/max".into(),
        None => return key.escape_ascii().to_string(),
    };
    format!("/{class}/{}", key[1..].escape_ascii())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_table_prefix_covers_only_that_table() {
        let prefix = table_key(Class::Mixed, "a", b"");
        let table = prefix.clone()..prefix_end(&prefix);
        let key = table_key(Class::Mixed, "a", b"\xff\0");
        assert!(table.contains(&key));
        assert!(!table.contains(&table_key(Class::Mixed, "ab", b"")));
        assert_eq!(split_table_key(&key), Some(("a", &b"\xff\0"[..])));
        assert_eq!(display(&key), r"/table/a/\xff\x00");
        assert_eq!(prefix_end(b"\x02a\xff"), &b"\x02b"[..]);
    }
}

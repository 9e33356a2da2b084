//! The records of the input topics, and what a prefix of them implies.

/// The watermark delay. Events of one partition are out of order by less.
pub const DISORDER_MS: i64 = 50;
pub const EVENTS: &str = "events";
/// The versioned table of the temporal join. It has one partition.
pub const VERSIONS: &str = "versions";
/// The table of Debezium's events. It has one partition, and no event time.
pub const CHANGES: &str = "changes";

/// The next offset of each [`InputPartition`].
pub type Offsets = Vec<usize>;

/// What the job must do with a record.
#[derive(Clone, Copy, PartialEq)]
pub enum Class {
    OnTime,
    /// Its window has closed.
    Late,
    Undecodable,
    /// It precedes a job that starts at the latest offset.
    Skipped,
    /// In [`CHANGES`], it deletes its key's row, or all rows.
    Delete,
    Truncate,
    /// In [`CHANGES`], it updates a row and keeps the stored value of one column.
    Placeholder,
}

#[derive(Clone, Copy)]
pub struct Record {
    /// Rises over all partitions.
    pub id: i64,
    pub key: i64,
    pub ms: i64,
    pub class: Class,
    pub partition: i32,
    pub offset: i64,
}

impl Record {
    pub fn is_row(&self) -> bool {
        matches!(self.class, Class::OnTime | Class::Late)
    }
}

pub struct InputPartition {
    pub topic: &'static str,
    pub index: i32,
    pub records: Vec<Record>,
}

impl InputPartition {
    pub fn new(topic: &'static str, index: i32) -> Self {
        Self {
            topic,
            index,
            records: Vec::new(),
        }
    }

    pub fn watermark_before(&self, offset: usize) -> i64 {
        let records = self.records[..offset].iter();
        let rows = records.filter(|it| it.is_row() && self.topic != CHANGES);
        rows.map(|it| it.ms - DISORDER_MS).max().unwrap_or(i64::MIN)
    }
}

/// One topic up to some offsets.
pub struct Prefix {
    /// In time order.
    pub records: Vec<Record>,
    pub watermark: i64,
}

impl Prefix {
    pub fn new(input: &[InputPartition], offsets: &[usize], topic: &str) -> Self {
        let mut records = Vec::new();
        let mut watermark = i64::MAX;
        for (at, partition) in input.iter().enumerate().filter(|(_, it)| it.topic == topic) {
            // The partition may be newer than the offsets.
            let offset = offsets.get(at).copied().unwrap_or(0);
            records.extend_from_slice(&partition.records[..offset]);
            watermark = watermark.min(partition.watermark_before(offset));
        }
        records.sort_by_key(|it| it.ms);
        Self { records, watermark }
    }
}

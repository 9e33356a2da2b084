//! What the target can hold, and the list of what it cannot.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use quorate_cache_formats::Value;
use quorate_cache_formats::file::KeyValue;
use quorate_resp::Request;
use quorate_wire::Limit;
use quorate_wire::cache::{MAX_KEY_BYTES, MAX_REQUEST_BYTES, MAX_VALUE_BYTES};

use crate::key_list::KeyList;
use crate::progress::Reporter;
use crate::rewrite::{self, ARGUMENT_OVERHEAD, groups_payload, wire_bytes};

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum TargetKind {
    Cache,
    CacheCluster,
    GeoStore,
}

/// What a Cache or a GeoStore can hold.
#[derive(Clone, Copy)]
pub struct TargetLimits {
    pub(crate) kind: TargetKind,
    key_bytes: usize,
    /// Of a set's or sorted set's member, and of a field name.
    member_bytes: usize,
    value_bytes: usize,
    request_bytes: usize,
    collection_bytes: usize,
}

impl TargetLimits {
    pub const GEO_STORE: Self = Self {
        kind: TargetKind::GeoStore,
        key_bytes: 4 << 10,
        member_bytes: 4 << 10,
        value_bytes: 1 << 20,
        request_bytes: 4 << 20,
        collection_bytes: usize::MAX,
    };

    pub fn of_cache(spec: &serde_json::Value) -> Result<Self> {
        let is_cluster = spec["mode"] == "Cluster";
        ensure!(
            is_cluster || spec["shards"].as_u64() <= Some(1),
            "the members of this Cache are independent: use mode Cluster, or one shard"
        );
        let field = |name: &str| spec["limits"][name.trim_start_matches("limits.")].as_i64();
        let limit = |limit: Limit| field(limit.field).unwrap_or(limit.default) as usize;
        Ok(Self {
            kind: if is_cluster {
                TargetKind::CacheCluster
            } else {
                TargetKind::Cache
            },
            key_bytes: limit(MAX_KEY_BYTES),
            member_bytes: limit(MAX_VALUE_BYTES),
            value_bytes: limit(MAX_VALUE_BYTES),
            request_bytes: limit(MAX_REQUEST_BYTES),
            collection_bytes: field("maxCollectionBytes").map_or(usize::MAX, |it| it as usize),
        })
    }

    pub(crate) fn databases(&self) -> u64 {
        if self.kind == TargetKind::CacheCluster {
            1
        } else {
            16
        }
    }

    pub(crate) fn admits_key(&self, database: u64, key: &[u8]) -> bool {
        database < self.databases() && key.len() <= self.key_bytes
    }

    /// A member closes the connection on a request that is too large.
    pub(crate) fn admits_request(&self, request: &Request) -> bool {
        let size = wire_bytes(request);
        size <= self.request_bytes.min(32 * rewrite::MAX_REQUEST_BYTES)
            && request.args().iter().all(|it| it.len() <= self.value_bytes)
    }

    /// Why the target cannot hold a key.
    pub(crate) fn objection(&self, entry: &KeyValue) -> Option<String> {
        let is_geo_store = self.kind == TargetKind::GeoStore;
        match &entry.value {
            Value::Unsupported(feature) => Some(feature.clone()),
            Value::VolatileHash(_) if is_geo_store => Some("hash field expiry".into()),
            Value::Stream(_) if is_geo_store => Some("streams".into()),
            Value::String(it) if is_geo_store && it.starts_with(b"HYLL") => {
                Some("HyperLogLogs in Redis's format".into())
            }
            _ if entry.database >= self.databases() => {
                Some(format!("databases above {}", self.databases() - 1))
            }
            _ => self.exceeded_size(entry),
        }
    }

    fn exceeded_size(&self, KeyValue { key, value, .. }: &KeyValue) -> Option<String> {
        let lengths = || value.strings().map(Vec::len);
        let longest = lengths().max().unwrap_or(0);
        let total = |overhead: usize| lengths().map(|it| it + overhead).sum::<usize>();
        let mut member = 0;
        let mut groups = 0;
        // The largest part that cannot be split between requests.
        let mut element = longest;
        // As `limits.maxCollectionBytes` counts.
        let mut collection = total(10);
        match value {
            Value::String(_) => collection = 0,
            Value::Set(_) | Value::SortedSet(_) => member = longest,
            Value::Hash(_) | Value::VolatileHash(_) => {
                member = lengths().step_by(2).max().unwrap_or(0);
                element += member;
                collection = total(1);
            }
            Value::Stream(stream) => {
                groups = groups_payload(stream).len();
                let sizes = stream
                    .entries
                    .iter()
                    .map(|(_, fields)| fields.iter().map(|it| it.len() + ARGUMENT_OVERHEAD).sum());
                element = sizes.fold(groups, usize::max);
            }
            Value::List(_) | Value::Unsupported(_) => {}
        }
        let request = key.len() + element + 8 * ARGUMENT_OVERHEAD;
        [
            ("keys", key.len(), self.key_bytes),
            ("values", longest, self.value_bytes),
            ("members and field names", member, self.member_bytes),
            ("consumer groups", groups, self.value_bytes),
            ("requests", request, self.request_bytes),
            ("collections", collection, self.collection_bytes),
        ]
        .into_iter()
        .find(|(_, size, max)| size > max)
        .map(|(what, _, max)| format!("{what} over {max} bytes"))
    }
}

/// What the target cannot hold.
pub(crate) struct Unsupported {
    pub may_skip: bool,
    reporter: Reporter,
    list: KeyList,
    /// The reasons and names of what is not a key, such as a function library.
    features: BTreeSet<(&'static str, String)>,
    reported_reasons: usize,
}

impl Unsupported {
    pub const HEADING: &str = "not supported";

    pub fn new(may_skip: bool, reporter: Reporter) -> Self {
        Self {
            may_skip,
            reporter,
            list: KeyList::new(Self::HEADING),
            features: BTreeSet::new(),
            reported_reasons: 0,
        }
    }

    pub fn add_key(&mut self, reason: &str, database: u64, key: &[u8]) -> Result<()> {
        self.list.add_key(reason, database, key)
    }

    pub fn add_feature(&mut self, reason: &'static str, name: String) -> Result<()> {
        if self.features.insert((reason, name.clone())) {
            self.list.add(reason, name)?;
        }
        Ok(())
    }

    pub fn add_library(&mut self, code: &[u8]) -> Result<()> {
        let shebang = String::from_utf8_lossy(code).lines().take(1).collect();
        self.add_feature("function libraries", shebang)
    }

    /// Completes the list of keys that the comparison has found skipped. Those that were found
    /// earlier may have been deleted or overwritten since.
    pub fn add_features_to(&self, skipped: &mut KeyList) -> Result<()> {
        let mut features = self.features.iter();
        features.try_for_each(|(reason, name)| skipped.add(reason, name.clone()))
    }

    /// Prints the list if it has a new reason. Fails unless it is empty or may be skipped.
    pub fn check(&mut self) -> Result<()> {
        let reasons = self.list.reasons();
        if std::mem::replace(&mut self.reported_reasons, reasons) < reasons {
            self.list.print(self.reporter)?;
        }
        ensure!(
            self.may_skip || reasons == 0,
            "the target cannot hold everything: remove it from the source, raise spec.limits, or pass --skip-unsupported"
        );
        Ok(())
    }
}

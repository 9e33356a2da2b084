//! Compares etcd's keys with their copy in a RaftCluster. Both list them in order, so a merge needs
//! one page of each.

use std::cmp::Ordering;
use std::pin::pin;

use anyhow::{Context, Result};
use bytes::Bytes;
use futures::{Stream, TryStreamExt, stream};
use quorate_etcd_proto::KeyValue;
use quorate_kind_clients::kv::{decode, printable, read};
use quorate_net_client::http::{Endpoints, escape, text};
use serde_json::Value;

/// The number of keys with each result.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Tally {
    pub equal: usize,
    pub different: usize,
}

/// Compares values, revisions and versions, and reports a line for each key that differs.
pub(super) async fn compare(
    source: impl Stream<Item = Result<KeyValue>>,
    target: impl Stream<Item = Result<KeyValue>>,
    mut report: impl FnMut(&str),
) -> Result<Tally> {
    let mut source = pin!(source);
    let mut target = pin!(target);
    let mut original = source.try_next().await?;
    let mut copy = target.try_next().await?;
    let mut tally = Tally::default();
    loop {
        let missing = Some("is missing in the new cluster");
        let extra = Some("is in the new cluster, but not in etcd");
        let (order, key, difference) = match (&original, &copy) {
            (None, None) => return Ok(tally),
            (Some(it), None) => (Ordering::Less, &it.key, missing),
            (None, Some(it)) => (Ordering::Greater, &it.key, extra),
            (Some(original), Some(copy)) => match original.key.cmp(&copy.key) {
                Ordering::Less => (Ordering::Less, &original.key, missing),
                Ordering::Greater => (Ordering::Greater, &copy.key, extra),
                Ordering::Equal => (Ordering::Equal, &copy.key, difference(original, copy)),
            },
        };
        match difference {
            None => tally.equal += 1,
            Some(difference) => {
                report(&format!("{} {difference}", printable(key)));
                tally.different += 1;
            }
        }
        if order.is_le() {
            original = source.try_next().await?;
        }
        if order.is_ge() {
            copy = target.try_next().await?;
        }
    }
}

fn difference(original: &KeyValue, copy: &KeyValue) -> Option<&'static str> {
    let history = |it: &KeyValue| (it.create_revision, it.mod_revision, it.version);
    if original.value != copy.value {
        return Some("differs in its value");
    }
    (history(original) != history(copy)).then_some("differs in its revisions or its version")
}

/// The entries of a stream of pages.
pub(super) fn entries(
    pages: impl Stream<Item = Result<Vec<KeyValue>>>,
) -> impl Stream<Item = Result<KeyValue>> {
    pages
        .map_ok(|page| stream::iter(page.into_iter().map(Ok)))
        .try_flatten()
}

/// All keys of a RaftCluster. Its HTTP API does not show their leases.
pub(super) fn all_keys(target: &Endpoints) -> impl Stream<Item = Result<KeyValue>> {
    let next_page = move |start: Option<Vec<u8>>| async move {
        let Some(start) = start else { return Ok(None) };
        page(target, &format!("start={}", escape(start)))
            .await
            .map(Some)
    };
    entries(stream::try_unfold(Some(Vec::new()), next_page))
}

/// One key of a RaftCluster.
pub(super) async fn get(target: &Endpoints, key: &Bytes) -> Result<Option<KeyValue>> {
    let (mut page, _) = page(target, &format!("start={}&limit=1", escape(key))).await?;
    Ok(page.pop().filter(|it| it.key == *key))
}

/// A page, and the first key of the next one.
async fn page(target: &Endpoints, query: &str) -> Result<(Vec<KeyValue>, Option<Vec<u8>>)> {
    let response = read(target, &format!("/kv?{query}")).await?;
    let page: Value = serde_json::from_str(&text(response).await?)?;
    let parse = |entry: &Value| {
        let number = |name: &str| {
            let number = entry[name].as_i64();
            number.with_context(|| format!("an entry has no {name}"))
        };
        anyhow::Ok(KeyValue {
            key: decode(&entry["key"])?.into(),
            value: decode(&entry["value"])?.into(),
            create_revision: number("createRevision")?,
            mod_revision: number("revision")?,
            version: number("version")?,
            lease: 0,
        })
    };
    let entries = page["entries"]
        .as_array()
        .context("a page has no entries")?;
    Ok((
        entries.iter().map(parse).collect::<Result<_>>()?,
        page.get("next").map(decode).transpose()?,
    ))
}

#[cfg(test)]
mod tests {
    use futures::StreamExt;

    use super::*;

    fn keys(pairs: &[(&'static str, &'static str, i64)]) -> impl Stream<Item = Result<KeyValue>> {
        stream::iter(pairs).map(|&(key, value, mod_revision)| {
            Ok(KeyValue {
                key: key.into(),
                value: value.into(),
                mod_revision,
                ..KeyValue::default()
            })
        })
    }

    #[tokio::test]
    async fn each_difference_is_named_in_both_directions() {
        let one = [("a", "x", 1), ("b", "x", 1), ("d", "x", 1), ("e", "x", 1)];
        let other = [
            ("b", "x", 1),
            ("c", "x", 1),
            ("d", "y", 1),
            ("e", "x", 2),
            ("f\n", "x", 1),
        ];
        let missing = "is missing in the new cluster";
        let extra = "is in the new cluster, but not in etcd";
        for (source, target, in_one, in_other) in [
            (&one[..], &other[..], missing, extra),
            (&other[..], &one[..], extra, missing),
        ] {
            let mut lines = Vec::new();
            let report = |line: &str| lines.push(line.to_owned());
            let tally = compare(keys(source), keys(target), report).await.unwrap();
            assert_eq!((tally.equal, tally.different), (1, 5));
            let expected = [
                format!("a {in_one}"),
                format!("c {in_other}"),
                "d differs in its value".into(),
                "e differs in its revisions or its version".into(),
                format!("f\\n {in_other}"),
            ];
            assert_eq!(lines, expected);
        }
    }
}

//! Whole copies between mock endpoints and folders.

mod mock;

use std::cell::{Cell, RefCell};
use std::time::Duration;

use anyhow::Result;
use serde_json::{Value as Json, json};
use tempfile::TempDir;

use crate::{Location, Options, copy, export_files};
use mock::{Endpoint, Shard, Table, key};

/// It runs when the copy prints a line with this beginning.
type Trigger = (&'static str, Box<dyn FnOnce()>);

thread_local! {
    static LINES: RefCell<Vec<String>> = RefCell::default();
    static TRIGGERS: RefCell<Vec<Trigger>> = RefCell::default();
    /// How many more times the user denies that the writers have stopped.
    static DENIALS: Cell<usize> = const { Cell::new(0) };
}

fn have_writers_stopped() -> Result<bool> {
    let left = DENIALS.replace(DENIALS.get().saturating_sub(1));
    print(&format!("{left} denials"));
    Ok(left == 0)
}

fn print(line: &str) {
    LINES.with_borrow_mut(|lines| lines.push(line.into()));
    TRIGGERS.with_borrow_mut(|triggers| {
        let due = triggers.extract_if(.., |(start, _)| line.starts_with(*start));
        due.for_each(|(_, action)| action());
    });
}

fn when(start: &'static str, endpoint: &Endpoint, change: impl FnOnce(&mut Table) + 'static) {
    let endpoint = endpoint.clone();
    let action = Box::new(move || change(&mut endpoint.table()));
    TRIGGERS.with_borrow_mut(|triggers| triggers.push((start, action)));
}

#[track_caller]
fn assert_printed(part: &str) {
    LINES.with_borrow(|lines| assert!(lines.iter().any(|it| it.contains(part)), "{lines:#?}"));
}

/// Checks that the copy has failed, and has named exactly these keys with these findings.
#[track_caller]
fn assert_differs(result: Result<()>, expected: &[(u64, &str)]) {
    let error = format!("{:#}", result.unwrap_err());
    let count = format!("differs from the source in {} item", expected.len());
    assert!(error.contains(&count), "{error}");
    for (id, finding) in expected {
        assert_printed(&format!("orders: {} {finding}", key(*id)));
    }
}

fn expiry(from_now: i64) -> Json {
    json!({ "N": (jiff::Timestamp::now().as_second() + from_now).to_string() })
}

/// A source with 20 items and one open shard, and an empty target.
struct Fixture {
    source: Endpoint,
    target: Endpoint,
    folder: TempDir,
    follow: bool,
    overwrite: bool,
}

impl Fixture {
    async fn new() -> Self {
        let source = Endpoint::start("source").await;
        for id in 0..20 {
            source.table().set(id, "email", json!({ "S": "old" }));
        }
        source.table().shards.push(Shard::default());
        Self {
            source,
            target: Endpoint::start("target").await,
            folder: tempfile::tempdir().unwrap(),
            follow: false,
            overwrite: false,
        }
    }

    async fn following() -> Self {
        Self {
            follow: true,
            ..Self::new().await
        }
    }

    fn exports(&self) -> Location {
        Location::Folder(self.folder.path().join("tables"))
    }

    async fn run(&self, source: Location, target: Location) -> Result<()> {
        let options = Options {
            tables: Vec::new(),
            parallel: 2,
            follow: self.follow.then_some(Duration::ZERO),
            have_writers_stopped: Some(have_writers_stopped),
            overwrite: self.overwrite,
            checkpoint: self.folder.path().join("checkpoint"),
            report: print,
        };
        let copy = copy(&source, &target, options);
        let ended = tokio::time::timeout(Duration::from_secs(120), copy).await;
        ended.unwrap().map(drop)
    }

    async fn copy(&self) -> Result<()> {
        self.run(self.source.location(print), self.target.location(print))
            .await
    }

    async fn export(&self) -> Result<()> {
        self.run(self.source.location(print), self.exports()).await
    }

    async fn import(&self) -> Result<()> {
        self.run(self.exports(), self.target.location(print)).await
    }

    #[track_caller]
    fn assert_equal(&self) {
        assert_eq!(self.source.table().items, self.target.table().items);
    }
}

fn child(parent: usize, hidden_for: usize) -> Shard {
    Shard {
        parent: Some(parent),
        hidden_for,
        ..Shard::default()
    }
}

#[tokio::test]
async fn following_waits_for_the_successor_of_a_shard_that_closed_before_the_start() {
    let fixture = Fixture::following().await;
    let closed = Shard {
        is_closed: true,
        ..Shard::default()
    };
    let shards = [closed, child(1, usize::MAX)];
    fixture.source.table().shards.extend(shards);
    when("following", &fixture.source, |table| {
        (0..20).for_each(|id| table.update(id, if id < 10 { 0 } else { 2 }));
    });
    let waiting = "orders: waiting until its stream lists the successor of the closed shard 1";
    when(waiting, &fixture.source, |table| {
        table.shards[2].hidden_for = 2
    });
    fixture.copy().await.unwrap();
    fixture.assert_equal();
    assert_printed("verified 20 items; clients can now use target");
}

#[tokio::test]
async fn following_finds_the_second_child_of_a_split_and_a_shard_without_a_listed_parent() {
    let fixture = Fixture::following().await;
    when("following", &fixture.source, |table| {
        table.shards[0].is_closed = true;
        table.shards.extend([child(0, 0), child(0, 1), child(9, 2)]);
        (0..20).for_each(|id| table.update(id, id as usize % 4));
    });
    fixture.copy().await.unwrap();
    fixture.assert_equal();
}

#[tokio::test]
async fn following_does_not_take_an_empty_listing_for_an_idle_table() {
    let fixture = Fixture::following().await;
    fixture.source.table().shards[0].hidden_for = usize::MAX;
    when("following", &fixture.source, |table| table.update(3, 0));
    when("orders: waiting", &fixture.source, |table| {
        table.shards[0].hidden_for = 0
    });
    fixture.copy().await.unwrap();
    fixture.assert_equal();
}

#[tokio::test]
async fn a_change_that_no_shard_shows_fails_the_copy_until_it_is_written_again() {
    let fixture = Fixture::following().await;
    when("following", &fixture.source, |table| {
        table.set(3, "email", json!({ "S": "unrecorded" }));
    });
    assert_differs(fixture.copy().await, &[(3, "differs")]);
    fixture.source.table().update(3, 0);
    fixture.copy().await.unwrap();
    fixture.assert_equal();
}

#[tokio::test]
async fn a_pause_of_the_writers_does_not_end_the_copy() {
    let fixture = Fixture::following().await;
    DENIALS.set(8);
    when("1 denials", &fixture.source, |table| table.update(20, 0));
    fixture.copy().await.unwrap();
    assert_printed("orders: 21 items are equal");
}

#[tokio::test]
async fn writes_during_the_comparison_are_followed() {
    let fixture = Fixture::following().await;
    when("comparing", &fixture.source, |table| {
        [3, 4, 20].into_iter().for_each(|id| table.update(id, 0));
        table.items.remove(&4);
    });
    when("orders: 20 items are equal", &fixture.source, |table| {
        table.update(5, 0)
    });
    fixture.copy().await.unwrap();
    fixture.assert_equal();
    assert_printed("orders: 20 items are equal, 0 differ");
}

#[tokio::test]
async fn without_following_each_change_of_the_source_is_named() {
    for is_export in [false, true] {
        let fixture = Fixture::new().await;
        when("comparing", &fixture.source, |table| {
            [3, 20].into_iter().for_each(|id| table.update(id, 0));
            table.items.remove(&4);
        });
        let result = if is_export {
            fixture.export().await
        } else {
            fixture.copy().await
        };
        let findings = [(3, "differs"), (4, "is in"), (20, "is missing in")];
        assert_differs(result, &findings);
        assert!(!fixture.folder.path().join("checkpoint").exists());
        if is_export {
            fixture.import().await.unwrap();
        }
        assert_eq!(fixture.target.table().items.len(), 20);
        LINES.take();
    }
}

#[tokio::test]
async fn an_export_is_read_back_and_an_import_is_compared_with_its_files() {
    let fixture = Fixture::new().await;
    fixture.export().await.unwrap();
    when("comparing", &fixture.target, |table| {
        table.items.remove(&7);
        table.set(20, "email", json!({ "S": "stray" }));
    });
    let findings = [(7, "is missing in target"), (20, "is in target, but not")];
    assert_differs(fixture.import().await, &findings);

    let fixture = Fixture::new().await;
    let table = fixture.folder.path().join("tables/orders");
    when("comparing", &fixture.source, move |source| {
        let mut even = Vec::from_iter(source.items.values().step_by(2).cloned());
        even[1] = key(2);
        export_files::append(&table, 0, 0, &even).unwrap();
    });
    assert_differs(fixture.export().await, &[(2, "differs")]);
}

#[tokio::test]
async fn only_a_ttl_that_has_passed_explains_a_missing_item() {
    for has_ttl in [true, false] {
        let fixture = Fixture::new().await;
        for endpoint in [&fixture.source, &fixture.target] {
            endpoint.table().has_ttl = has_ttl;
        }
        let never = json!({ "N": "0" });
        for (id, at) in (0..).zip([expiry(-1), expiry(-1), expiry(3600), never]) {
            fixture.source.table().set(id, "expires", at);
        }
        when("comparing", &fixture.source, |table| {
            table.items.remove(&0);
        });
        when("comparing", &fixture.target, |table| {
            table.items.retain(|id, _| !(1..=3).contains(id));
        });
        let missing = "is missing";
        let findings = [(0, "is in"), (1, missing), (2, missing), (3, missing)];
        let result = fixture.copy().await;
        if has_ttl {
            assert_differs(result, &findings[2..]);
            assert_printed("16 items are equal, 2 differ, 2 have expired");
        } else {
            assert_differs(result, &findings);
        }
        LINES.take();
    }
}

#[tokio::test]
async fn overwriting_keeps_only_the_items_of_a_table_that_had_some() {
    let mut fixture = Fixture::new().await;
    fixture.overwrite = true;
    when("comparing", &fixture.target, |table| {
        table.set(30, "email", json!({ "S": "stray" }));
    });
    assert_differs(fixture.copy().await, &[(30, "is in target")]);
    fixture.copy().await.unwrap();
    assert_printed(&format!("{} is only in target, and is kept", key(30)));
    assert_printed("20 items are equal, 0 differ, 1 are kept");
}

#[tokio::test]
async fn an_item_that_violates_an_index_key_is_stored_or_else_named() {
    for is_kv_store in [true, false] {
        let fixture = Fixture::following().await;
        fixture.target.table().is_kv_store = is_kv_store;
        let null = || json!({ "NULL": true });
        fixture.source.table().set(6, "email", null());
        when("following", &fixture.source, move |table| {
            [8, 9].into_iter().for_each(|id| table.update(id, 0));
            table.set(8, "email", null());
        });
        let result = fixture.copy().await;
        if is_kv_store {
            result.unwrap();
            fixture.assert_equal();
            assert_printed(&format!("{} is copied, but left out of an index", key(6)));
        } else {
            assert_differs(result, &[(6, "is missing in target"), (8, "differs")]);
            assert_printed(&format!("skipped {}: Type mismatch", key(6)));
            assert_printed("18 items are equal, 2 differ");
        }
        LINES.take();
    }
}

#[tokio::test]
async fn a_copy_passes_over_a_paused_member() {
    let fixture = Fixture::new().await;
    // It accepts connections and never responds.
    let paused = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let paused_url = format!("http://{}", paused.local_addr().unwrap());
    let source = fixture.source.location(print);
    let target = fixture
        .target
        .location_after(std::slice::from_ref(&paused_url), print);
    fixture.run(source, target).await.unwrap();
    assert_printed(&format!("{paused_url}/ has not responded"));
}

#[tokio::test]
async fn a_source_may_have_a_read_limit_and_a_streams_endpoint() {
    let fixture = Fixture::following().await;
    let streams = Endpoint::start("streams").await;
    streams.table().shards.push(Shard::default());
    let Location::Endpoint(mut client) = fixture.source.location(print) else {
        unreachable!("it is an endpoint");
    };
    client.set_streams_url(&streams.url).unwrap();
    client.limit_reads(std::num::NonZeroU32::new(40).unwrap());
    let (source, target) = (Location::Endpoint(client), fixture.target.location(print));
    fixture.run(source, target).await.unwrap();
    let count = |endpoint: &Endpoint, operation: &str| {
        endpoint
            .table()
            .requests
            .iter()
            .filter(|it| it.0 == operation)
            .count()
    };
    assert_eq!(count(&fixture.source, "GetRecords"), 0);
    assert!(count(&streams, "GetRecords") > 0 && count(&fixture.source, "Scan") > 0);
    for (_, scan) in fixture
        .source
        .table()
        .requests
        .iter()
        .filter(|it| it.0 == "Scan")
    {
        assert!(
            scan["Limit"] == 40 && scan["ReturnConsumedCapacity"] == "TOTAL",
            "{scan}"
        );
    }
}

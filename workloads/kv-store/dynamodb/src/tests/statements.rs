//! PartiQL.

use fastrand::Rng;
use serde_json::{Value as Json, json};

use super::fixture::{Fixture, item, key, number};

const FIRST: &str = "WHERE p = 'a' AND s = 1";

fn statement(text: &str) -> Json {
    json!({ "Statement": text.replace("FIRST", FIRST) })
}

fn list(member: &str, texts: &[&str]) -> Json {
    json!({ member: Json::from_iter(texts.iter().map(|text| statement(text))) })
}

/// The items of all pages.
async fn run(db: &Fixture, text: &str) -> Vec<Json> {
    let mut body = statement(text);
    body["Limit"] = 2.into();
    let mut items = Vec::new();
    loop {
        let mut page = db.ok("ExecuteStatement", body.clone()).await;
        items.append(page["Items"].as_array_mut().unwrap());
        let Some(token) = page.get("NextToken") else {
            return items;
        };
        body["NextToken"] = token.clone();
    }
}

/// The partitions `a` to `c`, with the sort keys 0 to 3.
async fn grid() -> Fixture {
    let db = Fixture::new("N").await;
    for p in 'a'..='c' {
        for s in 0..4 {
            run(
                &db,
                &format!("INSERT INTO items VALUE {{'p': '{p}', 's': {s}, 'v': '{p}{s}'}}"),
            )
            .await;
        }
    }
    db
}

async fn select(db: &Fixture, clauses: &str) -> Vec<String> {
    let items = run(db, &format!("SELECT v FROM items WHERE {clauses}")).await;
    items
        .iter()
        .map(|it| it["v"]["S"].as_str().unwrap().into())
        .collect()
}

#[tokio::test]
async fn an_item_is_inserted_updated_and_deleted() {
    let db = Fixture::new("N").await;
    run(
        &db,
        "insert into \"items\" value {'p': 'a', 's': 1, 'n': -1.5e1, 'x': null, -- note
        'm': {'it''s': [true, 2]}, 't': <<'a'>>};",
    )
    .await;
    let update = "UPDATE items SET n = n - 1, t = set_add(t, <<'b'>>) REMOVE x \
        FIRST AND x IS NULL RETURNING MODIFIED NEW *";
    assert_eq!(
        run(&db, update).await,
        [json!({ "n": number(-16), "t": { "SS": ["a", "b"] } })]
    );
    assert_eq!(
        run(&db, "SELECT m.\"it's\"[1], x FROM items").await,
        [json!({ "it's[1]": number(2) })]
    );
    for (text, cause) in [
        (
            "INSERT INTO items VALUE {'p': 'a', 's': 1}",
            "DuplicateItem",
        ),
        (
            "UPDATE items SET n = 1 WHERE p = 'b' AND s = 1",
            "ConditionalCheckFailed",
        ),
        ("UPDATE items SET s = 2 FIRST", "part of the key"),
        (
            "DELETE FROM items FIRST AND n > 0",
            "ConditionalCheckFailed",
        ),
        ("DELETE FROM items FIRST OR n < 0", "mandatory equality"),
        ("DELETE FROM items WHERE p = 'a'", "mandatory equality"),
        ("SELECT * FROM items WHERE p = ?", "Number of parameters"),
        ("SELECT * FROM items ORDER BY s", "hash key condition"),
        (
            "SELECT * FROM items FIRST ORDER BY n",
            "only key attributes",
        ),
        (
            &format!("SELECT * FROM items WHERE {}", "(".repeat(8000)),
            "nesting",
        ),
        (
            &format!("INSERT INTO items VALUE {}", "{".repeat(8000)),
            "nesting",
        ),
    ] {
        db.fails("ExecuteStatement", statement(text), cause).await;
    }
    for count in [1, 0] {
        assert_eq!(
            run(&db, "DELETE FROM items FIRST RETURNING ALL OLD *")
                .await
                .len(),
            count
        );
    }
}

#[tokio::test]
async fn a_select_reads_only_its_keys_in_order() {
    let db = grid().await;
    for (clauses, expected) in [
        ("p = 'b' AND s > 0 AND 3 > s", "b1 b2"),
        ("p = 'b' AND s IN (0, 2, 3) ORDER BY s DESC", "b3 b2 b0"),
        (
            "p IN ['a', 'c'] AND s < 2 ORDER BY p DESC, s",
            "c0 c1 a0 a1",
        ),
    ] {
        assert_eq!(select(&db, clauses).await.join(" "), expected);
        // A page would fill up if one more item were evaluated.
        let mut body = statement(&format!("SELECT * FROM items WHERE {clauses}"));
        body["Limit"] = (expected.split(' ').count() + 1).into();
        assert!(db.ok("ExecuteStatement", body).await["NextToken"].is_null());
    }
}

#[tokio::test]
async fn a_token_continues_only_its_own_statement() {
    let db = grid().await;
    let request = |text: &str, least: u32, token: &Json| json!({ "Statement": text, "Parameters": [number(least)], "NextToken": token });
    let text = "SELECT * FROM items WHERE p = 'a' AND s >= ?";
    let mut first = request(text, 0, &Json::Null);
    first["Limit"] = 2.into();
    let token = db.ok("ExecuteStatement", first).await["NextToken"].take();
    for other in [
        request(text, 1, &token),
        request("SELECT * FROM items WHERE s >= ?", 0, &token),
    ] {
        db.fails(
            "ExecuteStatement",
            other,
            "NextToken does not match request",
        )
        .await;
    }
    let garbage = request(text, 0, &json!("AAAA"));
    db.fails("ExecuteStatement", garbage, "Invalid NextToken")
        .await;

    let rest = db.ok("ExecuteStatement", request(text, 0, &token)).await;
    assert_eq!(rest["Items"].as_array().unwrap().len(), 2);
    assert_eq!(rest["Items"][0]["s"], number(2));
}

#[tokio::test]
async fn a_start_key_of_another_partition_or_segment_is_refused() {
    let db = grid().await;
    let query = json!({
        "KeyConditionExpression": "p = :p",
        "ExpressionAttributeValues": { ":p": { "S": "b" } },
        "ExclusiveStartKey": key(1),
    });
    db.fails("Query", query, "outside query boundaries").await;
    let mut accepted = 0;
    for segment in 0..4 {
        let scan = json!({ "Segment": segment, "TotalSegments": 4, "ExclusiveStartKey": key(1) });
        accepted += u32::from(db.call("Scan", scan).await.is_ok());
    }
    assert_eq!(accepted, 1);
}

fn random_condition(rng: &mut Rng, depth: u32) -> String {
    let [p, other] = [rng.char('a'..='d'), rng.char('a'..='d')];
    let s = rng.u8(..4);
    match rng.u8(..if depth == 0 { 5 } else { 15 }) {
        0 => format!("p = '{p}'"),
        1 => format!("p IN ['{p}', '{other}']"),
        2 => format!(
            "s {} {s}",
            rng.choice(["=", "<", "<=", ">", ">=", "!="]).unwrap()
        ),
        3 => format!("s BETWEEN {s} AND {}", s + 1),
        4 => format!("v > '{p}{s}'"),
        choice => {
            let [left, right] = [(); 2].map(|()| random_condition(rng, depth - 1));
            format!(
                "({left} {} {right})",
                if choice < 11 { "AND" } else { "OR" }
            )
        }
    }
}

#[tokio::test]
async fn key_ranges_return_what_a_full_scan_returns() {
    let db = grid().await;
    let mut rng = Rng::with_seed(1);
    for _ in 0..300 {
        let condition = random_condition(&mut rng, 3);
        let mut planned = select(&db, &condition).await;
        let mut scanned = select(&db, &format!("NOT NOT {condition}")).await;
        planned.sort();
        scanned.sort();
        assert_eq!(planned, scanned, "{condition}");
    }
}

#[tokio::test]
async fn damaged_statements_are_client_errors() {
    let db = grid().await;
    let mut rng = Rng::with_seed(1);
    let texts = [
        "SELECT a . b [ 0 ] FROM items WHERE p IN [ 'a' ] AND size ( v ) > 1 ORDER BY s DESC",
        "UPDATE items SET v = list_append ( v , [ - 1 ] ) WHERE p = 'a' AND s = 1",
        "INSERT INTO items VALUE { 'p' : 'a' , 's' : 9 , 'v' : << 1 >> }",
    ];
    let extra = ["", "'", "''", "\"\"", "é", "?", "/*", "1e", "NOT"];
    let tokens: Vec<_> = texts
        .iter()
        .flat_map(|it| it.split(' '))
        .chain(extra)
        .collect();
    for text in texts.iter().cycle().take(3000) {
        let mut words: Vec<_> = text.split(' ').collect();
        *rng.choice(&mut words).unwrap() = rng.choice(&tokens).unwrap();
        if let Err(error) = db
            .call("ExecuteStatement", statement(&words.join(" ")))
            .await
        {
            assert!(!error.is_server_fault(), "{words:?}: {error}");
        }
    }
}

#[tokio::test]
async fn each_statement_of_a_batch_has_its_own_result() {
    const BATCH: &str = "BatchExecuteStatement";
    let db = grid().await;
    let writes = [
        "UPDATE items SET v = 7 FIRST",
        "INSERT INTO items VALUE {'p': 'b', 's': 1}",
        "DELETE FROM absent FIRST",
        "DROP",
    ];
    let result = db.ok(BATCH, list("Statements", &writes)).await;
    let codes = [0, 1, 2, 3].map(|at| &result["Responses"][at]["Error"]["Code"]);
    assert_eq!(
        json!(codes),
        json!([null, "DuplicateItem", "ResourceNotFound", "ValidationError"])
    );
    let mixed = ["SELECT * FROM items FIRST", "DELETE FROM items FIRST"];
    db.fails(BATCH, list("Statements", &mixed), "Read and write")
        .await;
    let read = list("Statements", &mixed[..1]);
    assert_eq!(
        db.ok(BATCH, read.clone()).await["Responses"],
        json!([{ "TableName": "items", "Item": item(1, number(7)) }])
    );
    assert!(
        db.call_within(BATCH, read, Some(1))
            .await
            .unwrap_err()
            .is_over_bound()
    );
}

#[tokio::test]
async fn a_transaction_applies_all_of_its_statements_once() {
    let db = grid().await;
    db.put(1, number(0)).await;
    let with = |other| {
        let mut body = list(
            "TransactStatements",
            &["UPDATE items SET v = v + 1 FIRST", other],
        );
        body["ClientRequestToken"] = "once".into();
        body
    };
    for (other, cause) in [
        (
            "INSERT INTO items VALUE {'p': 'b', 's': 1}",
            "[None, DuplicateItem]",
        ),
        (
            "EXISTS(SELECT * FROM items WHERE p = 'z' AND s = 1)",
            "[None, ConditionalCheckFailed]",
        ),
        ("SELECT * FROM items FIRST", "both read and write"),
    ] {
        db.fails("ExecuteTransaction", with(other), cause).await;
    }
    for _ in 0..2 {
        db.ok(
            "ExecuteTransaction",
            with("DELETE FROM items WHERE p = 'b' AND s = 1"),
        )
        .await;
    }
    let reads = [
        "SELECT v FROM items FIRST",
        "SELECT v FROM items WHERE p = 'b' AND s = 1",
    ];
    let result = db
        .ok("ExecuteTransaction", list("TransactStatements", &reads))
        .await;
    assert_eq!(
        result["Responses"],
        json!([{ "Item": { "v": number(1) } }, {}])
    );
}

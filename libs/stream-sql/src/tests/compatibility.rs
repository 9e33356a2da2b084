//! Edits of a running script.

use super::{TABLES, plan};
use crate::{Compatibility, compare, compile};

const SUM: &str = "INSERT INTO totals SELECT customer, SUM(id) + COUNT(*) FROM orders WHERE n > 0 GROUP BY customer;";
const WINDOW: &str = "INSERT INTO log SELECT customer, COUNT(*) FROM windowed GROUP BY customer, window_start, window_end;";
const HOPPING: &str = "INSERT INTO log SELECT customer, COUNT(*) FROM orders GROUP BY customer, HOP(ts, INTERVAL '1' HOUR, INTERVAL '1' DAY);";
const UPSERTS: &str =
    "INSERT INTO totals SELECT customer, COUNT(*) FROM rates WHERE rate > 0 GROUP BY customer;";
const JOIN: &str =
    "INSERT INTO log SELECT a.customer, b.n FROM orders a JOIN orders b ON a.id = b.id;";

fn edit(job: &str, from: &str, to: &str) -> Compatibility {
    let old = format!("{TABLES}{job}");
    assert!(old.contains(from), "{from}");
    compare(&plan(job), &compile(&old.replace(from, to)).expect(to))
}

#[test]
fn compatible_edits_keep_all_state() {
    for (job, from, to) in [
        (SUM, "n > 0", "amount > 5"),
        (SUM, "WHERE n > 0", ""),
        (SUM, "SUM(id) + COUNT(*)", "COUNT(*) * SUM(id) AS other"),
        (SUM, "(id BIGINT", "(extra INT, id BIGINT"),
        (SUM, "INSERT", "SET 'table.exec.state.ttl' = '1 h'; INSERT"),
        (SUM, "INSERT", &format!("{WINDOW} INSERT")),
        (WINDOW, "'5' SECOND", "'9' SECOND"),
        (JOIN, "b.n", "b.n + a.id"),
    ] {
        let result = edit(job, from, to);
        assert!(
            result.is_compatible() && result.kept.len() == 2,
            "{to}: {result:?}"
        );
    }
}

#[test]
fn incompatible_edits_name_the_node() {
    for (job, from, to, expected) in [
        (SUM, "SUM(id)", "MAX(id)", "totals.aggregate has"),
        (SUM, "SUM(id)", "SUM(id * 2)", "totals.aggregate has"),
        (SUM, "id BIGINT", "id INT", "totals.aggregate has"),
        (SUM, "BY customer", "BY customer, n", "totals.aggregate has"),
        (SUM, "'orders'", "'other'", "orders.source reads"),
        (
            SUM,
            "'orders'",
            "'orders', 'properties.bootstrap.servers' = 'other:9092'",
            "orders.source keeps none",
        ),
        (SUM, " orders", " renamed", "orders.source is replaced"),
        (SUM, " totals", " renamed", "totals.aggregate is replaced"),
        (
            SUM,
            "BY customer",
            "BY customer HAVING COUNT(*) > 1",
            "totals.materialize is new",
        ),
        (
            SUM,
            SUM,
            "INSERT INTO totals SELECT customer, id FROM orders",
            "totals.aggregate is removed",
        ),
        (WINDOW, "'1' MINUTE", "'2' MINUTE", "log.aggregate has"),
        (UPSERTS, "rate > 0", "rate > 1", "totals.aggregate has"),
        (SUM, " + COUNT(*)", "", "totals.aggregate has"),
        (
            HOPPING,
            "COUNT(*)",
            "COUNT(*) + COUNT(DISTINCT n)",
            "log.aggregate merges",
        ),
        (
            &HOPPING.replace("orders", "rates"),
            "COUNT(*)",
            "COUNT(*) + COUNT(rate)",
            "log.aggregate cannot gain",
        ),
        (JOIN, "b.n", "b.n + a.n", "log.join has"),
        (JOIN, "b.n", "a.n", "log.join has"),
    ] {
        let conflicts = edit(job, from, to).conflicts.join("; ");
        assert!(conflicts.starts_with(expected), "{to}: {conflicts}");
    }
}

#[test]
fn removing_an_insert_drops_only_its_state() {
    let result = edit(&format!("{SUM}{WINDOW}"), SUM, "");
    assert!(result.is_compatible());
    assert_eq!(result.kept, ["orders.source", "log.aggregate"]);
    assert_eq!(result.dropped, ["totals.aggregate"]);
}

#[test]
fn an_added_aggregate_says_which_rows_it_covers() {
    for (job, added, expected) in [
        (SUM, "MAX(n)", "counts from this edit on"),
        (SUM, "AVG(id)", "covers the same rows as SUM(id)"),
        (
            &SUM.replace(" + COUNT(*)", ""),
            "COUNT(*)",
            "also counts the earlier rows",
        ),
        (
            UPSERTS,
            "COUNT(rate)",
            "counts the rows inserted or updated from this edit on",
        ),
    ] {
        let result = edit(
            job,
            "SELECT customer,",
            &format!("SELECT customer, {added} +"),
        );
        assert!(result.is_compatible(), "{result:?}");
        assert_eq!(
            result.notes,
            [format!("{added} in totals.aggregate {expected}")]
        );
    }
}

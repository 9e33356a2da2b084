//! Malformed and oversized scripts end in an ordinary error.

use super::{TABLES, cases, try_plan};
use crate::{Mode, compare, compile_with};

fn compile_mutations(count: u64) {
    let lists = cases("types.txt")
        .into_iter()
        .map(|(list, _)| format!("SELECT {list} FROM orders"));
    let samples: Vec<_> = [cases("plans.txt"), cases("refusals.txt")]
        .into_iter()
        .flatten()
        .map(|(sql, _)| sql)
        .chain(lists)
        .collect();
    let split = |text: &str| {
        text.replace('(', " ( ")
            .replace(')', " ) ")
            .replace(',', " , ")
            .split_whitespace()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let vocabulary = split(&format!(
        "{} '9223372036854775807' -9223372036854775808 '' é 'é' ` /*",
        samples.join(" ")
    ));
    let mut accepted = 0;
    for seed in 0..count {
        let mut rng = fastrand::Rng::with_seed(seed);
        let mut parts = [split(TABLES), split(&samples[rng.usize(..samples.len())])];
        let words = &mut parts[usize::from(seed % 8 != 0)];
        let (at, word) = (
            rng.usize(..words.len()),
            vocabulary[rng.usize(..vocabulary.len())].clone(),
        );
        match rng.u8(..6) {
            0 => words.insert(at, word),
            1 => drop(words.drain(at..words.len().min(at + rng.usize(1..8)))),
            2 => words[at] = words[rng.usize(..words.len())].clone(),
            _ => words[at] = word,
        }
        let sql = parts.concat().join(" ");
        match compile_with(&sql, Mode::Interactive) {
            Ok(plan) => {
                assert!(
                    plan.explain().contains(".sink") && compare(&plan, &plan).is_compatible(),
                    "{sql}"
                );
                accepted += 1;
            }
            Err(error) => assert!(!error.message.starts_with("internal"), "seed {seed}: {sql}"),
        }
    }
    assert!(accepted > count / 100, "too few scripts reach the planner");
}

#[test]
fn mutated_scripts_never_panic() {
    compile_mutations(500);
}

#[test]
#[ignore = "part of the soak"]
fn many_mutated_scripts_never_panic() {
    compile_mutations(30_000);
}

#[test]
fn deep_and_exponential_scripts_are_refused() {
    let nested = |open: &str, core: &str, close: &str, depth| {
        format!("{}{core}{}", open.repeat(depth), close.repeat(depth))
    };
    let select = |list: String| format!("SELECT {list} FROM orders");
    let views = |body: &str| {
        let views = (0..60).map(|index| {
            format!(
                "CREATE VIEW v{} AS {};",
                index + 1,
                body.replace('#', &format!("v{index}"))
            )
        });
        format!(
            "CREATE VIEW v0 AS SELECT n FROM orders; {} SELECT * FROM v60",
            views.collect::<String>()
        )
    };
    for sql in [
        select(nested("(", "n", ")", 5000)),
        select(nested("", "n", "+1", 20_000)),
        select(nested("", "n", "+1", 4900)),
        select(nested("", "n", "+1", 4900) + " ILIKE 'a'"),
        select(nested("", "items", "[1]", 5000)),
        select(nested("NULLIF(", "n", ", 1)", 40)),
        select(nested("FLOOR(CAST(", "?!", " AS INT))", 40)),
        select(format!("CAST(n AS {})", nested("ARRAY<", "INT", ">", 5000))),
        nested("SELECT * FROM (", "SELECT ,", ")", 40),
        nested("", "SELECT 1", " UNION SELECT 1", 5000),
        nested("", "SELECT 1 FROM orders", ", orders", 5000),
        views("SELECT n FROM # UNION ALL SELECT n FROM #"),
        views("SELECT *, * FROM #"),
        views("SELECT ROW(n, n) AS n FROM #"),
        select(["REGEXP(customer, 'a{9000}')"; 17].join(" OR ")),
        " ".repeat(crate::MAX_SCRIPT_BYTES),
    ] {
        let error = try_plan(&sql)
            .err()
            .unwrap_or_else(|| panic!("{sql:.80} is accepted"));
        assert!(!error.message.starts_with("internal"), "{sql:.80}");
    }
    // Long lists and chains of views are ordinary.
    for sql in [
        select(nested("", "n = 0", " OR n = 1", 2000)),
        views("SELECT n + n AS n FROM #"),
        select(["REGEXP(customer, 'a{9000}')"; 16].join(" OR ")),
        select(["REGEXP(customer, '\\w{1,255}')"; 50].join(" OR ")),
    ] {
        assert_eq!(try_plan(&sql).err(), None);
    }
}

//! Generated scripts end in a plan or in an ordinary error.

use quorate_fuzzer::{Grammar, Rng, accepted, mutate, pick};

use super::{cases, try_plan};
use crate::compare;

#[test]
fn fuzz_sql() {
    let grammar = Grammar::new(include_str!("../../testdata/scripts.grammar"));
    let samples = [cases("plans.txt"), cases("refusals.txt")].concat();
    let generate = |rng: &mut Rng| {
        if rng.u8(..5) == 0 {
            let (sample, _) = pick(rng, &samples);
            return vec![mutate::text(rng, &sample)];
        }
        let script = grammar.derive(rng, "script");
        vec![grammar.vary(rng, &script), script.text]
    };
    quorate_fuzzer::run("sql", 150, generate, |scripts| {
        let plans = Vec::from_iter(scripts.iter().filter_map(|it| accepted(try_plan(it))));
        for plan in &plans {
            assert!(!plan.explain().is_empty());
            let is_compatible = compare(plan, &plans[0]).is_compatible();
            assert!(is_compatible || *plan != plans[0]);
        }
        !plans.is_empty()
    });
}

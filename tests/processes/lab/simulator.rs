//! `quorate lab run --sim`.

use super::run;

#[test]
fn a_seed_reproduces_the_register_plans_and_their_verdicts() {
    let simulate = |plan| run(plan, &["--sim", "--seed", "1", "--duration", "12s"]);
    let history = || {
        simulate("register")
            .assert_verdict("valid")
            .read("history.jsonl")
    };
    assert!(history() == history(), "one seed gave two histories");
    simulate("register-stale").assert_verdict("invalid");
}

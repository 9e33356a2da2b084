//! Generated workflows and cron jobs, from their YAML to their first scheduling.

use quorate_fuzzer::{Grammar, Rng, accepted, pick};

use super::*;

fn request(yaml: &str) -> Option<Request> {
    let document = accepted(crate::yaml::read(yaml))?;
    Some(if document.get("schedule").is_some() {
        Request::PutCron("c".into(), from_value(document).ok()?)
    } else {
        Request::SubmitWorkflow(from_value(document).ok()?, None)
    })
}

#[test]
fn fuzz_workflows() {
    let grammar = Grammar::new(include_str!("workflows.grammar"));
    let generate = |rng: &mut Rng| {
        let rule = pick(rng, &["workflow", "workflow", "cron"]);
        grammar.generate(rng, rule)
    };
    quorate_fuzzer::run("workflows", 300, generate, |yaml| {
        request(yaml).is_some_and(|request| {
            let mut fixture = Fixture::with(json!({}));
            let response = fixture.state.handle(&tenant("a"), request);
            // A step loads a second copy of the state, which would count against the limits.
            if yaml.len() < 50_000 {
                fixture.wait(60_000);
            }
            accepted(response).is_some()
        })
    });
}

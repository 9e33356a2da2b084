//! `quorate example`: prints the example resource of a kind. The examples are compiled in, so no checkout is needed.

use anyhow::Context;
use quorate_kind_clients::table::lines;
use quorate_local::{ResourceType, resource_types};

use crate::args::ExampleArgs;
use crate::output::print;

const EXAMPLES: [&str; 9] = [
    include_str!("../../examples/raft-cluster.yaml"),
    include_str!("../../examples/cache.yaml"),
    include_str!("../../examples/rate-limiter.yaml"),
    include_str!("../../examples/commit-log.yaml"),
    include_str!("../../examples/geo-store.yaml"),
    include_str!("../../examples/job-queue.yaml"),
    include_str!("../../examples/kv-store.yaml"),
    include_str!("../../examples/stream-processor.yaml"),
    include_str!("../../examples/web-app.yaml"),
];

pub(crate) fn example(args: &ExampleArgs) -> anyhow::Result<()> {
    match &args.kind {
        Some(name) => print(find(name)?),
        None => print(&lines(&table())),
    }
}

/// Every kind with its example.
fn examples() -> impl Iterator<Item = (&'static ResourceType, &'static str)> {
    resource_types().iter().filter_map(|sort| {
        let kind_line = format!("\nkind: {}\n", sort.kind);
        let text = EXAMPLES.into_iter().find(|text| text.contains(&kind_line));
        Some((sort, text?))
    })
}

/// The example of a kind, by any name that `quorate get` accepts, with or without hyphens.
fn find(name: &str) -> anyhow::Result<&'static str> {
    let wanted = resource_types().named(&name.replace('-', ""));
    let found = examples().find(|(sort, _)| wanted.is_some_and(|wanted| wanted.kind == sort.kind));
    found.map(|(_, text)| text).with_context(|| {
        if let Some(meant) = resource_types()
            .nearest(name)
            .filter(|it| it.custom.is_some())
        {
            return format!(
                "no example for `{name}`; did you mean `{}`?",
                meant.singular
            );
        }
        let kinds: Vec<_> = examples().map(|(sort, _)| sort.singular.as_str()).collect();
        format!(
            "no example for `{name}`; choose one of {}",
            kinds.join(", ")
        )
    })
}

/// The kinds, each with the first line of its example.
fn table() -> Vec<Vec<String>> {
    let rows = examples().map(|(sort, text)| {
        let summary = text.lines().next().unwrap_or_default();
        [sort.singular.as_str(), summary.trim_start_matches("# ")]
    });
    let rows = std::iter::once(["KIND", "EXAMPLE"]).chain(rows);
    rows.map(|row| row.map(str::to_owned).to_vec()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_kind_has_an_example_under_each_of_its_names() {
        for sort in resource_types().iter() {
            let Some(kind) = sort.custom else { continue };
            let file = format!("../examples/{}.yaml", kind.kind_names().app);
            let expected = std::fs::read_to_string(file).unwrap();
            let names = [&sort.kind, &sort.singular, &sort.plural].into_iter();
            let names = names.chain(&sort.short).map(String::as_str);
            for name in names.chain([kind.kind_names().app]) {
                assert_eq!(find(name).unwrap(), expected, "{name}");
            }
        }
    }

    #[test]
    fn an_unknown_kind_is_refused_with_the_list_of_kinds() {
        for name in ["pods", "radio", ""] {
            let error = find(name).unwrap_err().to_string();
            assert!(error.contains("raftcluster, cache"), "{error}");
        }
    }
}

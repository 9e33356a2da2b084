//! Links each row of a kind's documented guarantees to the simulation.

/// The beginning of a row's first cell, and the coverage counter that shows that a run has put the row to the test.
pub type Guarantee = (&'static str, &'static str);

#[cfg(test)]
mod tests {
    use crate::harness::Kind;
    use crate::raft::Raft;
    use crate::{Cache, CommitLog, GeoStore, JobQueue, RateLimiter};

    fn assert_rows_are_listed<K: Kind>(page: &str) {
        let path = format!("{}/../../docs/kinds/{page}.md", env!("CARGO_MANIFEST_DIR"));
        let text = std::fs::read_to_string(path).unwrap();
        let sections = text
            .split("\n## ")
            .filter(|it| it.starts_with("Guarantees") || it.starts_with("Cluster mode"));
        let tables = sections
            .flat_map(|it| it.split("\n\n"))
            .filter(|it| it.starts_with('|'));
        let mut listed = K::GUARANTEES.iter();
        for row in tables.flat_map(|table| table.lines().skip(2)) {
            assert!(
                listed
                    .next()
                    .is_some_and(|(start, _)| row[2..].starts_with(start)),
                "GUARANTEES of `{}` must list this row next: {row}",
                K::NAME
            );
        }
        assert_eq!(listed.next(), None, "{page}.md has no such row");
    }

    #[test]
    fn every_documented_guarantee_is_listed() {
        assert_rows_are_listed::<Raft>("raft-cluster");
        assert_rows_are_listed::<Cache>("cache");
        assert_rows_are_listed::<CommitLog>("commit-log");
        assert_rows_are_listed::<RateLimiter>("rate-limiter");
        assert_rows_are_listed::<GeoStore>("geo-store");
        assert_rows_are_listed::<JobQueue>("job-queue");
    }
}

//! Compares all keys of the source and the target, in both directions and in bounded memory.
//!
//! Each side is read once, in its own order. The keys' names, expiries and digests are joined on
//! disk.

use std::collections::HashSet;
use std::io::{self, BufRead, Write};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Instant;

use anyhow::{Context, Result, ensure};
use quorate_cache_formats::file::{KeyValue, Record};
use quorate_disk_join::Join;

use crate::digest::hash;
use crate::fingerprint::{Field, Fingerprint, read_numbers, write_numbers};
use crate::key_list::KeyList;
use crate::progress::{Progress, Reporter};
use crate::rdb_file::RdbFile;
use crate::stale_keys::Key;
use crate::support::{TargetLimits, Unsupported};

/// The comparison is downtime. With this many partitions, the join splits none below about 2 GiB.
const PARTITIONS: usize = 128;
/// Allows for clock skew, and for the time between the source's `TIME` and `PTTL`.
const EXPIRY_TOLERANCE_MS: u64 = 2000;
const FAILURE: &str = "cannot store the comparison in TMPDIR";

const SOURCE: u64 = 0;
const TARGET: u64 = 1;
const DELETED: u64 = 2;

/// What one side has said about a key.
struct Observation {
    side: u64,
    key: Key,
    fingerprint: Fingerprint,
    /// Why the key may be missing in the target, or empty.
    objection: String,
}

impl Observation {
    fn of(side: u64, entry: &KeyValue) -> Self {
        Self {
            side,
            key: (entry.database, entry.key.clone()),
            fingerprint: Fingerprint::of(entry),
            objection: String::new(),
        }
    }
}

impl quorate_disk_join::Record for Observation {
    type Key = Key;

    fn key(&self) -> &Key {
        &self.key
    }

    fn write(&self, out: &mut impl Write) -> io::Result<()> {
        let (database, name) = &self.key;
        write_numbers(
            out,
            [
                self.side,
                *database,
                name.len() as u64,
                self.objection.len() as u64,
            ],
        )?;
        self.fingerprint.write(out)?;
        out.write_all(name)?;
        out.write_all(self.objection.as_bytes())
    }

    fn read(input: &mut impl BufRead) -> io::Result<Self> {
        let [side, database, name_bytes, objection_bytes] = read_numbers(input)?;
        let fingerprint = Fingerprint::read(input)?;
        let mut read = |length| {
            let mut bytes = vec![0; length as usize];
            input.read_exact(&mut bytes).map(|()| bytes)
        };
        Ok(Self {
            side,
            key: (database, read(name_bytes)?),
            fingerprint,
            objection: String::from_utf8(read(objection_bytes)?).map_err(io::Error::other)?,
        })
    }
}

/// All observations of one key.
#[derive(Default)]
struct Pair {
    /// `SCAN` may repeat a key, and two files may both have it.
    sources: Vec<Fingerprint>,
    target: Option<Fingerprint>,
    objection: String,
    was_deleted: bool,
    /// As in [`Field::name`].
    deleted_fields: HashSet<u64>,
}

enum Verdict<'a> {
    Equal,
    /// The key, or every field that differs, has expired or was deleted. That may have happened
    /// between the reads of the two sides.
    Gone,
    Skipped(&'a str),
    Different(&'static str),
}

impl Pair {
    fn add(&mut self, observation: Observation) {
        let Observation {
            side,
            fingerprint,
            objection,
            ..
        } = observation;
        match side {
            SOURCE => {
                self.sources.push(fingerprint);
                self.objection = objection;
            }
            TARGET => self.target = Some(fingerprint),
            _ if fingerprint.fields.is_empty() => self.was_deleted = true,
            _ => self
                .deleted_fields
                .extend(fingerprint.fields.iter().map(|it| it.name)),
        }
    }

    fn verdict(&self, now_ms: u64) -> Verdict<'_> {
        if self.was_deleted {
            return Verdict::Gone;
        }
        let verdict = self.compare(|it| Some(it.digest));
        if matches!(verdict, Verdict::Equal) {
            return verdict;
        }
        let past_ms = now_ms + EXPIRY_TOLERANCE_MS;
        if self
            .sources
            .iter()
            .chain(&self.target)
            .all(|it| it.expires_at_ms <= past_ms)
        {
            return Verdict::Gone;
        }
        match self.compare(|it| it.remaining(past_ms, &self.deleted_fields)) {
            Verdict::Equal => Verdict::Gone,
            verdict => verdict,
        }
    }

    /// A copy without a digest counts as absent.
    fn compare(&self, digest: impl Fn(&Fingerprint) -> Option<u64>) -> Verdict<'_> {
        let summary = |it: &Fingerprint| Some((digest(it)?, it.expires_at_ms));
        let source = self.sources.last().and_then(summary);
        // The target has lost one of their values.
        let is_ambiguous = self
            .sources
            .windows(2)
            .any(|it| digest(&it[0]) != digest(&it[1]));
        match (source, self.target.as_ref().and_then(summary)) {
            _ if is_ambiguous => Verdict::Different("several values in the source"),
            (None, None) => Verdict::Gone,
            (None, _) => Verdict::Different("only in the target"),
            (_, None) if self.objection.is_empty() => Verdict::Different("missing in the target"),
            (_, None) => Verdict::Skipped(&self.objection),
            (Some((source, _)), Some((target, _))) if source != target => {
                Verdict::Different("value")
            }
            (Some((_, source)), Some((_, target)))
                if source.abs_diff(target) <= EXPIRY_TOLERANCE_MS =>
            {
                Verdict::Equal
            }
            _ => Verdict::Different("expiry"),
        }
    }
}

struct State {
    /// `None` once the comparison has finished.
    join: Option<Join<Observation>>,
    /// The number of observations, by side.
    counts: [u64; 3],
    progress: Progress,
}

/// A running comparison. Its clones add to the same one.
#[derive(Clone)]
pub(crate) struct Comparison {
    state: Arc<Mutex<State>>,
    reporter: Reporter,
    /// `None` if no key may be skipped.
    skip_limits: Option<TargetLimits>,
    started: Instant,
}

impl Comparison {
    pub fn start(limits: TargetLimits, may_skip: bool, reporter: Reporter) -> Result<Self> {
        reporter.say("comparing all keys");
        let state = State {
            join: Some(Join::new(&std::env::temp_dir(), PARTITIONS).context(FAILURE)?),
            counts: [0; 3],
            progress: Progress::new(reporter),
        };
        Ok(Self {
            state: Arc::new(Mutex::new(state)),
            reporter,
            skip_limits: may_skip.then_some(limits),
            started: Instant::now(),
        })
    }

    pub fn add_source(&self, entry: &KeyValue) -> Result<()> {
        let mut observation = Observation::of(SOURCE, entry);
        observation
            .objection
            .extend(self.skip_limits.and_then(|it| it.objection(entry)));
        self.add(&observation)
    }

    pub fn add_target(&self, entry: &KeyValue) -> Result<()> {
        self.add(&Observation::of(TARGET, entry))
    }

    /// Excuses a key that the source has deleted since the start, as by eviction. The caller
    /// deletes it in the target. With `fields`, it excuses only those fields of a hash.
    pub fn add_deleted(&self, key: &Key, fields: &[&[u8]]) -> Result<()> {
        let fields = fields
            .iter()
            .map(|name| Field::new(name, b"", None))
            .collect();
        self.add(&Observation {
            side: DELETED,
            key: key.clone(),
            fingerprint: Fingerprint {
                fields,
                ..Fingerprint::default()
            },
            objection: String::new(),
        })
    }

    /// Adds a file's keys on another thread, so that the other side is read meanwhile.
    pub async fn add_file(
        &self,
        rdb: RdbFile,
        add: fn(&Self, &KeyValue) -> Result<()>,
    ) -> Result<()> {
        let comparison = self.clone();
        let read = move || {
            rdb.records()?.try_for_each(|record| match record? {
                Record::Key(entry) => add(&comparison, &entry),
                _ => Ok(()),
            })
        };
        tokio::task::spawn_blocking(read).await?
    }

    pub fn is_source_empty(&self) -> bool {
        self.lock().counts[SOURCE as usize] == 0
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no reader has panicked")
    }

    fn add(&self, observation: &Observation) -> Result<()> {
        let State {
            join,
            counts,
            progress,
        } = &mut *self.lock();
        counts[observation.side as usize] += 1;
        let [source, target, _] = counts;
        progress.update(|| format!("read {source} keys of the source and {target} of the target"));
        let join = join.as_mut().expect("the comparison has not finished");
        join.push(observation).context(FAILURE)
    }

    /// Matches the two sides, which must have been read completely. The target's clock decides which
    /// keys it has expired, and the local clock stands in for the source's.
    pub fn finish(self, target_time_ms: u64) -> Result<Outcome> {
        self.finish_with(target_time_ms, |_, _| {})
    }

    /// Also visits the keys that differ or are gone, each with a hash of its state in the source.
    pub fn finish_with(
        self,
        target_time_ms: u64,
        mut on_unequal: impl FnMut(Key, u64),
    ) -> Result<Outcome> {
        let local_time_ms = jiff::Timestamp::now().as_millisecond().unsigned_abs();
        let now_ms = target_time_ms.max(local_time_ms);
        let mut outcome = Outcome {
            equal: 0,
            gone: 0,
            skipped: KeyList::new(Unsupported::HEADING),
            different: KeyList::new("different"),
        };
        let join = self.lock().join.take().expect("a comparison finishes once");
        join.for_each_key(Pair::add, &mut |key: Key, mut pair: Pair| {
            let verdict = pair.verdict(now_ms);
            let is_unequal = matches!(verdict, Verdict::Different(_) | Verdict::Gone);
            outcome.add(&key, verdict)?;
            if is_unequal {
                let source = pair.sources.pop().unwrap_or_default();
                let state = hash((
                    &key,
                    source.digest,
                    source.expires_at_ms / EXPIRY_TOLERANCE_MS,
                ));
                on_unequal(key, state);
            }
            Ok(())
        })?;
        self.reporter.say(&format!(
            "compared in {:.1} s: {} keys are equal, {} differ, {} have expired or were deleted",
            self.started.elapsed().as_secs_f64(),
            outcome.equal,
            outcome.different.count(),
            outcome.gone
        ));
        Ok(outcome)
    }
}

/// The result of a comparison.
pub(crate) struct Outcome {
    pub equal: u64,
    gone: u64,
    pub skipped: KeyList,
    different: KeyList,
}

impl Outcome {
    fn add(&mut self, (database, key): &Key, verdict: Verdict<'_>) -> Result<()> {
        match verdict {
            Verdict::Equal => self.equal += 1,
            Verdict::Gone => self.gone += 1,
            Verdict::Skipped(reason) => self.skipped.add_key(reason, *database, key)?,
            Verdict::Different(reason) => self.different.add_key(reason, *database, key)?,
        }
        Ok(())
    }

    /// Names the keys that were skipped or differ.
    pub fn print(&mut self, reporter: Reporter) -> Result<()> {
        self.skipped.print(reporter)?;
        self.different.print(reporter)
    }

    /// Fails if a key differs.
    pub fn check(&self) -> Result<()> {
        let count = self.different.count();
        let noun = if count == 1 { "key" } else { "keys" };
        ensure!(
            count == 0,
            "the target differs from the source in {count} {noun}"
        );
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use quorate_cache_formats::Value;

    use super::*;
    use crate::fingerprint::NEVER;

    /// Ahead of the local clock.
    const NOW: u64 = 1 << 44;
    const LATER: u64 = NOW + 60_000;

    fn entry(key: &str, (value, expires_at_ms): (&str, u64)) -> KeyValue {
        KeyValue {
            database: 3,
            key: key.into(),
            expires_at_ms: Some(expires_at_ms).filter(|at| *at != NEVER),
            value: match value {
                "module" => Value::Unsupported("modules".into()),
                _ => Value::String(value.into()),
            },
        }
    }

    fn start(may_skip: bool) -> Comparison {
        let reporter = Reporter::new(|_| {}, |_| {});
        Comparison::start(TargetLimits::GEO_STORE, may_skip, reporter).unwrap()
    }

    fn lines(outcome: &mut Outcome) -> String {
        let lists = [&mut outcome.skipped, &mut outcome.different];
        lists.map(|it| it.lines().unwrap()).concat().join("\n")
    }

    #[test]
    fn expiry_excuses_only_a_key_that_is_gone_on_both_sides() {
        let plain = ("a", NEVER);
        for (source, target, expected) in [
            (&[plain][..], Some(plain), "equal"),
            (&[plain, plain], Some(plain), "equal"),
            (&[("a", LATER)], Some(("a", LATER + 2000)), "equal"),
            (&[("a", NOW + 1999)], Some(("a", NOW + 2001)), "equal"),
            (&[("a", NOW)], None, "gone"),
            (&[], Some(("a", NOW)), "gone"),
            (&[plain], None, "different: missing in the target"),
            (&[("a", LATER)], None, "different: missing in the target"),
            (&[], Some(plain), "different: only in the target"),
            (&[plain], Some(("b", NEVER)), "different: value"),
            (
                &[("b", NEVER), plain],
                Some(plain),
                "different: several values",
            ),
            (&[("a", NOW)], Some(plain), "different: expiry"),
            (&[plain], Some(("a", NOW)), "different: expiry"),
            (
                &[("a", LATER)],
                Some(("a", LATER + 2001)),
                "different: expiry",
            ),
            (&[("a", 1 << 53)], Some(("a", 1 << 52)), "different: expiry"),
            (&[("module", NEVER)], None, "not supported: modules"),
            (&[("module", NEVER)], Some(plain), "different: value"),
        ] {
            let comparison = start(true);
            for it in source {
                comparison.add_source(&entry("k", *it)).unwrap();
            }
            if let Some(it) = target {
                comparison.add_target(&entry("k", it)).unwrap();
            }
            let mut outcome = comparison.finish(NOW).unwrap();
            let text = lines(&mut outcome);
            match expected {
                "equal" => assert_eq!((outcome.equal, &*text), (1, ""), "{source:?}"),
                "gone" => assert_eq!((outcome.gone, &*text), (1, ""), "{source:?}"),
                _ => assert!(
                    text.starts_with(expected) && text.ends_with("\"k\" in database 3"),
                    "{source:?} and {target:?}: {text}"
                ),
            }
            assert_eq!(outcome.check().is_err(), expected.starts_with("different"));
        }
    }

    #[test]
    fn an_expired_or_deleted_field_excuses_only_itself() {
        // `x` has expired, `v` expires later, and the source has deleted `d`. Upper case is another value.
        let hash = |names: &str| {
            let fields = names.bytes().map(|it| {
                let expiry = [(b'x', NOW), (b'v', LATER)]
                    .into_iter()
                    .find(|(name, _)| *name == it);
                (
                    vec![it.to_ascii_lowercase()],
                    vec![it],
                    expiry.map(|(_, at)| at),
                )
            });
            let value = if names.contains(['x', 'v']) {
                Value::VolatileHash(fields.collect())
            } else {
                Value::Hash(fields.map(|(name, value, _)| (name, value)).collect())
            };
            KeyValue {
                value,
                ..entry("k", ("", NEVER))
            }
        };
        for (source, target, expected) in [
            ("ax", "a", ""),
            ("av", "avx", ""),
            ("ad", "a", ""),
            ("x", "", ""),
            ("", "xd", ""),
            ("ax", "", "different: missing in the target"),
            ("x", "ax", "different: only in the target"),
            ("ax", "Ax", "different: value"),
            ("abx", "a", "different: value"),
            ("avx", "a", "different: value"),
            ("ax", "aX", "different: value"),
            ("ad", "A", "different: value"),
        ] {
            let comparison = start(false);
            for (side, names) in [(SOURCE, source), (TARGET, target)] {
                if !names.is_empty() {
                    comparison
                        .add(&Observation::of(side, &hash(names)))
                        .unwrap();
                }
            }
            comparison.add_deleted(&(3, "k".into()), &[b"d"]).unwrap();
            let text = lines(&mut comparison.finish(NOW).unwrap());
            assert_eq!(
                text.split(" (").next(),
                Some(expected),
                "{source} and {target}"
            );
        }
    }

    #[test]
    fn every_key_is_matched_once_in_any_order() {
        let comparison = start(false);
        let numbered = |number: u32| entry(&number.to_string(), ("a", NEVER));
        for number in 0..5000 {
            comparison.add_source(&numbered(number)).unwrap();
            comparison.add_target(&numbered(5001 - number)).unwrap();
        }
        for evicted in ["1", "5001"] {
            comparison.add_deleted(&(3, evicted.into()), &[]).unwrap();
        }
        comparison.add_deleted(&(4, "0".into()), &[]).unwrap();
        let mut outcome = comparison.finish(NOW).unwrap();
        assert_eq!((outcome.equal, outcome.gone), (4998, 3));
        assert_eq!(
            lines(&mut outcome),
            "different: missing in the target (1)\n  \"0\" in database 3\n\
             different: only in the target (1)\n  \"5000\" in database 3"
        );
    }

    #[test]
    fn an_unsupported_key_is_missing_unless_it_may_be_skipped() {
        let comparison = start(false);
        comparison
            .add_source(&entry("k", ("module", NEVER)))
            .unwrap();
        assert!(comparison.finish(NOW).unwrap().check().is_err());
    }
}

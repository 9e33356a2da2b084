//! Avro's schema resolution, with the verdicts of Java's `SchemaCompatibility`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{anyhow, ensure};

use super::{AvroSchema, Field, Kind, MAX_STEPS, Type, TypeId, split_name};

/// Limit on the nesting of a comparison. Two recursive schemas nest deeper than either alone.
const MAX_DEPTH: usize = 40_000;

impl AvroSchema {
    /// Checks that this schema can read all data that was written with `writer`.
    pub fn can_read(&self, writer: &Self) -> anyhow::Result<()> {
        let mut comparison = Comparison {
            reader: &self.types,
            writer: &writer.types,
            ..Comparison::default()
        };
        let verdict = comparison.check(self.root, writer.root, 0);
        ensure!(
            comparison.steps <= MAX_STEPS,
            "the schemas are too complex to compare"
        );
        verdict.map_err(|Mismatch { field, reason }| match field {
            Some((record, field)) => anyhow!("field {record}.{field}: {}", reason.join(" ")),
            None => anyhow!(reason.join(" ")),
        })
    }
}

/// Why a type cannot read another. Most are discarded in a union, so they are formatted late.
#[derive(Clone, Copy)]
struct Mismatch<'a> {
    /// The innermost record and field of the reader.
    field: Option<(&'a str, &'a str)>,
    reason: [&'a str; 3],
}

type Verdict<'a> = Result<(), Mismatch<'a>>;

fn require(holds: bool, reason: [&str; 3]) -> Verdict<'_> {
    if holds {
        Ok(())
    } else {
        Err(Mismatch {
            field: None,
            reason,
        })
    }
}

#[derive(Default)]
struct Comparison<'a> {
    reader: &'a [Type],
    writer: &'a [Type],
    /// The verdicts on pairs of records. A pair counts as compatible while it is being compared.
    verdicts: BTreeMap<(TypeId, TypeId), Verdict<'a>>,
    /// The pairs that count as compatible, oldest first.
    assumed: Vec<(TypeId, TypeId)>,
    steps: usize,
}

impl<'a> Comparison<'a> {
    fn check(&mut self, reader_id: TypeId, writer_id: TypeId, depth: usize) -> Verdict<'a> {
        let (reader, writer) = (&self.reader[reader_id], &self.writer[writer_id]);
        let cannot_read = [&reader.name, "cannot read", &writer.name];
        self.steps += if depth < MAX_DEPTH { 1 } else { MAX_STEPS };
        // Long names take longer to compare.
        self.steps += (reader.name.len() + writer.name.len()) / 256;
        require(self.steps <= MAX_STEPS, cannot_read)?;
        if reader.is_named() && writer.is_named() {
            let has_same_name = split_name(&reader.name).1 == split_name(&writer.name).1;
            require(
                has_same_name || reader.aliases.contains(&writer.name),
                cannot_read,
            )?;
        }
        match (&reader.kind, &writer.kind) {
            (_, Kind::Union(branches)) => branches
                .iter()
                .try_for_each(|branch| self.check(reader_id, *branch, depth + 1)),
            (Kind::Union(branches), _) => {
                let mut verdict = require(false, ["the union", "has no branch for", &writer.name]);
                for branch in branches {
                    match self.check(*branch, writer_id, depth + 1) {
                        Ok(()) => return Ok(()),
                        closest if self.reader[*branch].name == writer.name => verdict = closest,
                        Err(_) => {}
                    }
                }
                verdict
            }
            (Kind::Primitive, Kind::Primitive) => {
                require(is_promotable(&writer.name, &reader.name), cannot_read)
            }
            (Kind::Array(new), Kind::Array(old)) | (Kind::Map(new), Kind::Map(old)) => {
                self.check(*new, *old, depth + 1)
            }
            (Kind::Fixed(new), Kind::Fixed(old)) => {
                require(new == old, ["the size of", &reader.name, "differs"])
            }
            (
                Kind::Enum {
                    default: Some(_), ..
                },
                Kind::Enum { .. },
            ) => Ok(()),
            (Kind::Enum { symbols: new, .. }, Kind::Enum { symbols: old, .. }) => {
                self.steps += new.len();
                let known = BTreeSet::from_iter(new);
                old.iter().try_for_each(|symbol| {
                    require(
                        known.contains(symbol),
                        [&reader.name, "lacks the symbol", symbol],
                    )
                })
            }
            (Kind::Record(new), Kind::Record(old)) => self
                .memoized((reader_id, writer_id), |this| {
                    this.check_fields(&reader.name, new, old, depth)
                }),
            _ => require(false, cannot_read),
        }
    }

    fn memoized(
        &mut self,
        pair: (TypeId, TypeId),
        check: impl FnOnce(&mut Self) -> Verdict<'a>,
    ) -> Verdict<'a> {
        if let Some(known) = self.verdicts.get(&pair) {
            return *known;
        }
        // An entry takes memory, so it counts for more than a step.
        self.steps += 16;
        let start = self.assumed.len();
        self.assumed.push(pair);
        self.verdicts.insert(pair, Ok(()));
        let verdict = check(self);
        if verdict.is_err() {
            // The pairs accepted since may depend on this one.
            for dependent in self.assumed.drain(start..) {
                self.verdicts.remove(&dependent);
            }
            self.verdicts.insert(pair, verdict);
        }
        verdict
    }

    fn check_fields(
        &mut self,
        record: &'a str,
        reader: &'a [Field],
        writer: &'a [Field],
        depth: usize,
    ) -> Verdict<'a> {
        self.steps += writer.len();
        let written = BTreeMap::from_iter(writer.iter().map(|field| (&field.name, field.type_id)));
        reader.iter().try_for_each(|field| {
            self.steps += 1 + field.aliases.len();
            let aliases = field.aliases.iter().filter(|alias| **alias != field.name);
            let mut sources = aliases
                .chain([&field.name])
                .filter_map(|name| written.get(name));
            let verdict = match (sources.next(), sources.next()) {
                (None, _) => require(
                    field.default.is_some(),
                    ["the writer lacks", &field.name, "and it has no default"],
                ),
                (Some(source), None) => self.check(field.type_id, *source, depth + 1),
                // Java throws an exception here.
                _ => require(
                    false,
                    ["the aliases of", &field.name, "match several fields"],
                ),
            };
            verdict.map_err(|mismatch| Mismatch {
                field: mismatch.field.or(Some((record, &field.name))),
                ..mismatch
            })
        })
    }
}

fn is_promotable(from: &str, to: &str) -> bool {
    from == to
        || matches!(
            (from, to),
            ("int", "long")
                | ("int" | "long", "float")
                | ("int" | "long" | "float", "double")
                | ("string", "bytes")
                | ("bytes", "string")
        )
}

//! Functions whose second argument is a pattern: `LIKE`, regular expressions and date formats.

use std::cell::RefCell;
use std::collections::BTreeMap;

use quorate_stream_sql::time::{Pattern, parse_jdbc_timestamp};
use quorate_stream_sql::{Function as F, Value};
use regex_lite::{NoExpand, Regex};

use super::size::check_size;
use super::strings::collect_parts;
use super::{Result, int, map, string, text, zones};

// These patterns are literals, so the script bounds their number.
thread_local! {
    static REGEXES: RefCell<BTreeMap<String, Regex>> = RefCell::default();
    static DATE_FORMATS: RefCell<BTreeMap<String, Pattern>> = RefCell::default();
}

pub(super) fn call(function: F, values: &[&Value]) -> Result {
    let pattern = text(values[1]);
    match function {
        F::Like => {
            let escape = values.get(2).and_then(|escape| text(escape).chars().next());
            Ok(Value::Bool(like(text(values[0]), pattern, escape)))
        }
        F::DateFormat | F::ToTimestamp | F::LeadingTimestamp => {
            DATE_FORMATS.with_borrow_mut(|cache| {
                let format = compiled(cache, pattern, |pattern| Pattern::new(pattern).ok());
                Ok(date_pattern(function, format, values).unwrap_or(Value::Null))
            })
        }
        _ => REGEXES.with_borrow_mut(|cache| {
            regexp(
                function,
                compiled(cache, pattern, |pattern| Regex::new(pattern).ok()),
                values,
            )
        }),
    }
}

fn date_pattern(function: F, format: &Pattern, values: &[&Value]) -> Option<Value> {
    let zone = match values.get(2) {
        Some(name) => Some(zones::find(text(name))?),
        None => None,
    };
    if function == F::DateFormat {
        return Some(string(format.format_in(int(values[0]), zone.as_ref())));
    }
    let subject = text(values[0]);
    let (local, offset) = if function == F::LeadingTimestamp {
        format.parse_prefix(subject)?
    } else {
        format
            .parse(subject)
            .or_else(|| Some((parse_jdbc_timestamp(subject.trim())?, None)))?
    };
    Some(Value::Int(match (zone, offset) {
        (None, _) => local,
        (_, Some(offset)) => local - offset,
        (Some(zone), None) if function == F::LeadingTimestamp => zone.later_instant(local),
        (Some(zone), None) => zone.instant(local),
    }))
}

pub(super) fn split_to_map(subject: &str, between_entries: &str, after_key: &str) -> Result {
    REGEXES.with_borrow_mut(|cache| {
        let compile = |pattern: &str| Regex::new(pattern).ok();
        let mut entries = collect_parts(compiled(cache, between_entries, compile).split(subject))?;
        // Java drops trailing empty parts.
        while entries.last() == Some(&"") {
            entries.pop();
        }
        let after_key = compiled(cache, after_key, compile);
        let pairs = entries
            .into_iter()
            .flat_map(|entry| match after_key.find(entry) {
                Some(found) => [entry[..found.start()].into(), entry[found.end()..].into()],
                None => [entry.into(), Value::Null],
            });
        Ok(map(&pairs.collect::<Vec<Value>>()))
    })
}

fn compiled<'a, T>(
    cache: &'a mut BTreeMap<String, T>,
    pattern: &str,
    compile: fn(&str) -> Option<T>,
) -> &'a T {
    if !cache.contains_key(pattern) {
        cache.insert(
            pattern.to_owned(),
            compile(pattern).expect("the planner checked the pattern"),
        );
    }
    &cache[pattern]
}

fn regexp(function: F, regex: &Regex, values: &[&Value]) -> Result {
    let subject = text(values[0]);
    Ok(match function {
        F::Regexp => Value::Bool(regex.is_match(subject)),
        F::RegexpExtract => {
            let group = regex
                .captures(subject)
                .and_then(|groups| groups.get(int(values[2]).try_into().ok()?));
            group.map_or(Value::Null, |group| group.as_str().into())
        }
        _ => {
            let replacement = text(values[2]);
            check_size(subject.len() * replacement.len())
                .or_else(|_| check_size(regex.find_iter(subject).count() * replacement.len()))?;
            // Flink takes `$1` in the replacement literally.
            regex
                .replace_all(subject, NoExpand(replacement))
                .as_ref()
                .into()
        }
    })
}

/// Backtracks only to the last `%`, so the time is at most the product of the lengths.
fn like(subject: &str, pattern: &str, escape: Option<char>) -> bool {
    let (mut subject, mut pattern) = (subject.chars(), pattern.chars());
    let mut retry = None;
    loop {
        let matches = match pattern.next() {
            None if subject.as_str().is_empty() => return true,
            None => false,
            next if next == escape => subject.next() == pattern.next().or(escape),
            Some('%') => {
                retry = Some((subject.clone(), pattern.clone()));
                true
            }
            Some('_') => subject.next().is_some(),
            literal => subject.next() == literal,
        };
        if !matches {
            let Some(retry) = &mut retry else {
                return false;
            };
            if retry.0.next().is_none() {
                return false;
            }
            (subject, pattern) = retry.clone();
        }
    }
}

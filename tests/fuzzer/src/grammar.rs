//! Random derivations of a context-free grammar.
//!
//! A rule is `name: one | another`, and its further alternatives are on indented lines. The first
//! alternative must not recurse, because it ends a derivation that has grown too large.
//!
//! | Notation | Meaning |
//! |---|---|
//! | `3* text` | an alternative with three times the weight |
//! | `<name>` | a derivation of that rule |
//! | `<name*, >` | one or more, separated by what follows the star |
//! | `<+>`, `<=>` | the next value of a counter, and its current value, for unique names |
//! | `<newline>` | a line break |

use std::collections::BTreeMap;
use std::ops::Range;

use crate::{Rng, mutate, pick};

/// Bounds the repetitions in an input.
const MAX_BYTES: usize = 200 << 10;

enum Symbol {
    Text(&'static str),
    Rule(&'static str),
    List(&'static str, &'static str),
    NextCounter,
    Counter,
}

/// The rules of a language, with those of `common.grammar`.
pub struct Grammar(BTreeMap<&'static str, Vec<Vec<Symbol>>>);

/// A text with the rule behind each of its parts.
#[derive(Default)]
pub struct Derivation {
    pub text: String,
    /// Inner parts precede outer ones.
    parts: Vec<(&'static str, Range<usize>)>,
    /// The end of each list, with the rule of its elements and their separator.
    lists: Vec<(usize, &'static str, &'static str)>,
    counter: usize,
    remaining_steps: usize,
}

impl Grammar {
    /// # Panics
    /// The source is malformed.
    pub fn new(source: &'static str) -> Self {
        let mut rules = BTreeMap::from([("newline", vec![vec![Symbol::Text("\n")]])]);
        let mut name = "";
        let lines = include_str!("common.grammar").lines().chain(source.lines());
        for mut line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if !line.starts_with(' ') {
                (name, line) = line.split_once(':').expect("a rule has a name");
                assert!(!rules.contains_key(name), "{name} is defined twice");
            }
            for alternative in line.trim().split(" | ") {
                let weighted = alternative.split_once("* ");
                let weighted = weighted.and_then(|(it, rest)| Some((it.parse().ok()?, rest)));
                let (weight, text) = weighted.unwrap_or((1, alternative));
                let copies = (0..weight).map(|_| symbols(text));
                rules.entry(name).or_default().extend(copies);
            }
        }
        Self(rules)
    }

    /// A text of the language.
    pub fn derive(&self, rng: &mut Rng, rule: &'static str) -> Derivation {
        self.derive_from(rng, rule, 0)
    }

    /// A text of the language, or a [variant](Self::vary) of one.
    pub fn generate(&self, rng: &mut Rng, rule: &'static str) -> String {
        let derivation = self.derive(rng, rule);
        if rng.bool() {
            return derivation.text;
        }
        self.vary(rng, &derivation)
    }

    /// A text that has one part replaced, damaged, nested deeply or repeated many times.
    pub fn vary(&self, rng: &mut Rng, original: &Derivation) -> String {
        let text = &original.text;
        let count = pick(rng, &[3, 8, 15, 24, 31, 45, 63, 99, 127, 290, 1000, 20_000]);
        let varied = match rng.u8(..16) {
            0 | 1 => original.nest(rng, count),
            2 => self.extend_list(rng, original, count),
            3..8 => Some(mutate::text(rng, text)),
            _ => None,
        };
        let varied = varied.unwrap_or_else(|| {
            let (rule, range) = pick(rng, &original.parts);
            let new = self.derive_from(rng, rule, original.counter).text;
            [&text[..range.start], &new, &text[range.end..]].concat()
        });
        if rng.u8(..10) == 0 {
            let bytes = pick(rng, &[30, 300, 50_000]);
            return mutate::lengthen_word(rng, &varied, bytes);
        }
        varied
    }

    fn extend_list(&self, rng: &mut Rng, original: &Derivation, count: usize) -> Option<String> {
        let &(at, rule, separator) = rng.choice(&original.lists)?;
        let mut text = original.text[..at].to_owned();
        let mut counter = original.counter;
        // Equal choices keep a long list valid if its first element is.
        let seed = rng.u64(..);
        for _ in 0..count {
            let element = self.derive_from(&mut Rng::with_seed(seed), rule, counter);
            if text.len() + element.text.len() > MAX_BYTES {
                break;
            }
            counter = element.counter;
            text.extend([separator, &element.text]);
        }
        Some(text + &original.text[at..])
    }

    fn derive_from(&self, rng: &mut Rng, rule: &'static str, counter: usize) -> Derivation {
        let mut derivation = Derivation {
            counter,
            remaining_steps: pick(rng, &[15, 40, 100, 250]),
            ..Derivation::default()
        };
        self.expand(rng, rule, &mut derivation);
        derivation
    }

    fn expand(&self, rng: &mut Rng, rule: &'static str, out: &mut Derivation) {
        let alternatives = self.0.get(rule);
        let alternatives = alternatives.unwrap_or_else(|| panic!("there is no rule {rule}"));
        let chosen = &alternatives[rng.usize(..alternatives.len())];
        let is_text = chosen.iter().all(|it| matches!(it, Symbol::Text(_)));
        out.remaining_steps = out.remaining_steps.saturating_sub(1);
        let may_choose = out.remaining_steps > 0 || is_text;
        let start = out.text.len();
        for symbol in if may_choose { chosen } else { &alternatives[0] } {
            match *symbol {
                Symbol::Text(text) => out.text += text,
                Symbol::Rule(rule) => self.expand(rng, rule, out),
                Symbol::List(rule, separator) => {
                    self.expand(rng, rule, out);
                    while out.remaining_steps > 0 && rng.bool() {
                        out.text += separator;
                        self.expand(rng, rule, out);
                    }
                    out.lists.push((out.text.len(), rule, separator));
                }
                Symbol::NextCounter | Symbol::Counter => {
                    out.counter += usize::from(matches!(symbol, Symbol::NextCounter));
                    out.text += &out.counter.to_string();
                }
            }
        }
        out.parts.push((rule, start..out.text.len()));
    }
}

impl Derivation {
    /// Repeats what lies between a part and a part of the same rule inside it.
    fn nest(&self, rng: &mut Rng, depth: usize) -> Option<String> {
        let (before, after) = self.parts.split_at(rng.usize(..self.parts.len()));
        let (inner, outer) = after.iter().chain(before).find_map(|(rule, inner)| {
            let (_, outer) = self.parts.iter().find(|(other, outer)| {
                other == rule
                    && outer != inner
                    && outer.start <= inner.start
                    && inner.end <= outer.end
            })?;
            Some((inner, outer))
        })?;
        let depth = depth.min(MAX_BYTES / (outer.len() - inner.len()));
        let text = &self.text;
        let parts = [
            &text[..outer.start],
            &text[outer.start..inner.start].repeat(depth),
            &text[inner.clone()],
            &text[inner.end..outer.end].repeat(depth),
            &text[outer.end..],
        ];
        Some(parts.concat())
    }
}

fn symbols(mut text: &'static str) -> Vec<Symbol> {
    let mut symbols = Vec::new();
    while let Some((at, (symbol, rest))) = text
        .match_indices('<')
        .find_map(|(at, _)| Some((at, reference(&text[at + 1..])?)))
    {
        symbols.extend([Symbol::Text(&text[..at]), symbol]);
        text = rest;
    }
    symbols.push(Symbol::Text(text));
    symbols
}

/// The symbol that follows a `<`, and the text after it. Any other `<` is part of the language.
fn reference(text: &'static str) -> Option<(Symbol, &'static str)> {
    let (inside, rest) = text.split_once('>')?;
    let is_name = |it: &str| !it.is_empty() && it.chars().all(|it| matches!(it, 'a'..='z' | '_'));
    let symbol = match (inside, inside.split_once('*')) {
        ("+", _) => Symbol::NextCounter,
        ("=", _) => Symbol::Counter,
        (_, Some((rule, separator))) if is_name(rule) => Symbol::List(rule, separator),
        (rule, _) if is_name(rule) => Symbol::Rule(rule),
        _ => return None,
    };
    Some((symbol, rest))
}

//! Small random damage to valid inputs.

use crate::{Rng, integer, pick};

const ODD_TOKENS: [&str; 24] = [
    "",
    "\0",
    "\n",
    "\\",
    "'",
    "\"",
    "é",
    "\u{a0}",
    "\u{10ffff}",
    "İ",
    "-",
    ".",
    "(",
    ")",
    "[",
    "{",
    "}",
    "/*",
    "1e999",
    "1e-999999999",
    "0.0",
    "null",
    "18446744073709551616",
    "99999999999999999999999999999999999999999",
];

/// The words and the other characters of a text, and an empty token at its end.
fn tokenize(text: &str) -> Vec<String> {
    let mut tokens = Vec::new();
    let mut rest = text;
    while let Some(first) = rest.chars().next() {
        let word = rest.find(|it: char| !it.is_alphanumeric() && it != '_');
        let length = word.unwrap_or(rest.len()).max(first.len_utf8());
        tokens.push(rest[..length].to_owned());
        rest = &rest[length..];
    }
    tokens.push(String::new());
    tokens
}

/// Adds about `bytes` to the uses of one word. A parser may copy a name for each part in its scope.
pub(crate) fn lengthen_word(rng: &mut Rng, text: &str, bytes: usize) -> String {
    let mut tokens = tokenize(text);
    // A long list would hide the few words before it.
    let word = pick(rng, &tokens[..tokens.len().min(100)]);
    let uses = Vec::from_iter(tokens.iter_mut().filter(|it| **it == word));
    let suffix = "0".repeat(bytes / uses.len());
    uses.into_iter().for_each(|it| it.push_str(&suffix));
    tokens.concat()
}

/// Replaces, removes, copies or inserts a few tokens.
pub fn text(rng: &mut Rng, text: &str) -> String {
    let mut tokens = tokenize(text);
    for _ in 0..pick(rng, &[1, 1, 1, 2, 4]) {
        let at = rng.usize(..tokens.len());
        let end = tokens.len().min(at + rng.usize(1..12));
        match rng.u8(..8) {
            0 => tokens[at..end].fill(String::new()),
            1 => tokens[at] = tokens[at..end].concat().repeat(2),
            2 => tokens[at] = pick(rng, &ODD_TOKENS).into(),
            3 => tokens[at].push_str(pick(rng, &ODD_TOKENS)),
            4 => tokens[at] = pick(rng, &tokens),
            _ => {
                let is_number = |token: &&mut String| token.parse::<u64>().is_ok();
                if let Some(number) = tokens[at..].iter_mut().find(is_number) {
                    *number = integer(rng).to_string();
                }
            }
        }
    }
    tokens.concat()
}

/// Overwrites, removes, copies or inserts a few bytes.
pub fn bytes(rng: &mut Rng, bytes: &mut Vec<u8>) {
    for _ in 0..pick(rng, &[1, 1, 1, 2, 4]) {
        let at = rng.usize(..=bytes.len());
        let end = bytes.len().min(at + pick(rng, &[1, 1, 1, 2, 4, 8]));
        let mut new = bytes[at..end].to_vec();
        match rng.u8(..7) {
            0 => new.clear(),
            1 => new = new.repeat(pick(rng, &[2, 2, 3, 200, 5000])),
            2 => new.fill(pick(rng, &[0, 1, 0x7f, 0x80, 0x81, 0xfe, 0xff])),
            3 => new.iter_mut().for_each(|it| *it ^= 1 << rng.u8(..8)),
            4 => new = integer(rng).to_le_bytes()[..new.len()].to_vec(),
            5 => new = varint(integer(rng) as u64),
            _ => rng.fill(&mut new),
        }
        bytes.splice(at..end, new);
    }
}

/// A number in the base-128 encoding of Protobuf and Avro.
pub fn varint(mut number: u64) -> Vec<u8> {
    let mut bytes = Vec::new();
    while number >= 0x80 {
        bytes.push(number as u8 | 0x80);
        number >>= 7;
    }
    bytes.push(number as u8);
    bytes
}

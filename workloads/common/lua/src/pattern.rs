//! Lua's string patterns (section 5.4.1 of its manual), within a script's limits.
//!
//! Lua's own matcher cannot be interrupted, takes exponential time on some patterns and overflows the stack on others.

use mlua::{Error, Lua, LuaString, Result, Value, Variadic};

use super::limits::Limits;

const MAX_ITEMS: usize = 1 << 16;
const MAX_RECURSION: usize = 200;
const MAX_CAPTURES: usize = 32;
const STEPS_PER_CHECK: usize = 1 << 14;

/// A set of bytes, as the pattern writes it.
#[derive(Clone, Copy)]
enum Class<'p> {
    Any,
    Byte(u8),
    Escaped(u8),
    Set(&'p [u8]),
}

enum Item<'p> {
    One(Class<'p>),
    /// Up to this many, as many as possible.
    Greedy(Class<'p>, usize),
    Lazy(Class<'p>),
    Open(usize),
    Close(usize),
    BackReference(usize),
    Balanced(u8, u8),
    Frontier(Class<'p>),
    End,
}

fn malformed() -> Error {
    Error::runtime("malformed or too complex pattern")
}

impl<'p> Class<'p> {
    fn parse(pattern: &'p [u8]) -> Result<(Self, &'p [u8])> {
        Ok(match pattern {
            [] | [b'%'] => return Err(malformed()),
            [b'.', rest @ ..] => (Self::Any, rest),
            [b'%', letter, rest @ ..] => (Self::Escaped(*letter), rest),
            [b'[', rest @ ..] => {
                let mut end = usize::from(rest.starts_with(b"^"));
                loop {
                    end += 1 + usize::from(*rest.get(end).ok_or_else(malformed)? == b'%');
                    if rest.get(end) == Some(&b']') {
                        break (Self::Set(&rest[..end]), &rest[end + 1..]);
                    }
                }
            }
            [byte, rest @ ..] => (Self::Byte(*byte), rest),
        })
    }

    fn contains(self, byte: u8) -> bool {
        match self {
            Self::Any => true,
            Self::Byte(own) => own == byte,
            Self::Escaped(letter) => escape_contains(letter, byte),
            Self::Set([b'^', set @ ..]) => !set_contains(set, byte),
            Self::Set(set) => set_contains(set, byte),
        }
    }
}

fn escape_contains(letter: u8, byte: u8) -> bool {
    let is_in = match letter.to_ascii_lowercase() {
        b'a' => byte.is_ascii_alphabetic(),
        b'c' => byte.is_ascii_control(),
        b'd' => byte.is_ascii_digit(),
        b'l' => byte.is_ascii_lowercase(),
        b'p' => byte.is_ascii_punctuation(),
        b's' => matches!(byte, b' ' | b'\t'..=b'\r'),
        b'u' => byte.is_ascii_uppercase(),
        b'w' => byte.is_ascii_alphanumeric(),
        b'x' => byte.is_ascii_hexdigit(),
        b'z' => byte == 0,
        _ => return letter == byte,
    };
    is_in == letter.is_ascii_lowercase()
}

fn set_contains(mut set: &[u8], byte: u8) -> bool {
    let mut is_in = false;
    while !is_in {
        (is_in, set) = match set {
            [] => return false,
            [b'%', letter, rest @ ..] => (escape_contains(*letter, byte), rest),
            [low, b'-', high, rest @ ..] => ((*low..=*high).contains(&byte), rest),
            [own, rest @ ..] => (*own == byte, rest),
        };
    }
    true
}

/// Returns the items and the number of captures. A position capture is opened and never closed.
fn compile(mut pattern: &[u8]) -> Result<(Vec<Item<'_>>, usize)> {
    let (mut items, mut open, mut captures) = (Vec::new(), Vec::new(), 0);
    while !pattern.is_empty() && items.len() < MAX_ITEMS {
        let (item, rest) = match pattern {
            [b'(', b')', rest @ ..] => (Item::Open(captures), rest),
            [b'(', rest @ ..] => {
                open.push(captures);
                (Item::Open(captures), rest)
            }
            [b')', rest @ ..] => (Item::Close(open.pop().ok_or_else(malformed)?), rest),
            [b'$'] => (Item::End, &[][..]),
            [b'%', b'b', left, right, rest @ ..] => (Item::Balanced(*left, *right), rest),
            [b'%', b'f', rest @ ..] => {
                Class::parse(rest).map(|(class, rest)| (Item::Frontier(class), rest))?
            }
            [b'%', digit @ b'0'..=b'9', rest @ ..] => {
                let index = usize::from(digit.wrapping_sub(b'1'));
                if index >= captures || open.contains(&index) {
                    return Err(malformed());
                }
                (Item::BackReference(index), rest)
            }
            _ => match Class::parse(pattern)? {
                (class, [b'?', rest @ ..]) => (Item::Greedy(class, 1), rest),
                (class, [b'*', rest @ ..]) => (Item::Greedy(class, usize::MAX), rest),
                (class, [b'+', rest @ ..]) => {
                    items.push(Item::One(class));
                    (Item::Greedy(class, usize::MAX), rest)
                }
                (class, [b'-', rest @ ..]) => (Item::Lazy(class), rest),
                (class, rest) => (Item::One(class), rest),
            },
        };
        captures += usize::from(matches!(item, Item::Open(_)));
        if captures > MAX_CAPTURES {
            return Err(malformed());
        }
        items.push(item);
        pattern = rest;
    }
    (pattern.is_empty() && open.is_empty())
        .then_some((items, captures))
        .ok_or_else(malformed)
}

struct Matcher<'a> {
    text: &'a [u8],
    captures: Vec<(usize, Option<usize>)>,
    limits: &'a Limits,
    steps: usize,
}

impl Matcher<'_> {
    fn spend(&mut self, steps: usize) -> Result<()> {
        self.steps += steps;
        if self.steps < STEPS_PER_CHECK {
            return Ok(());
        }
        self.steps = 0;
        self.limits.check()
    }

    fn accepts(&mut self, class: Class<'_>, byte: Option<&u8>) -> Result<bool> {
        self.spend(if let Class::Set(set) = class {
            set.len()
        } else {
            1
        })?;
        Ok(byte.is_some_and(|byte| class.contains(*byte)))
    }

    fn literal(&mut self, literal: &[u8], at: usize) -> Result<Option<usize>> {
        self.spend(literal.len())?;
        Ok(self.text[at..]
            .starts_with(literal)
            .then_some(at + literal.len()))
    }

    fn balanced(&mut self, left: u8, right: u8, at: usize) -> Result<Option<usize>> {
        if self.text.get(at) != Some(&left) {
            return Ok(None);
        }
        self.spend(self.text.len() - at)?;
        let mut open = 1;
        let length = self.text[at + 1..].iter().position(|byte| {
            open += if *byte == right {
                -1
            } else {
                i32::from(*byte == left)
            };
            open == 0
        });
        Ok(length.map(|length| at + length + 2))
    }

    /// The end of a match of `items` that starts at `at`.
    fn run(
        &mut self,
        mut items: &[Item<'_>],
        mut at: usize,
        depth: usize,
    ) -> Result<Option<usize>> {
        let text = self.text;
        if depth > MAX_RECURSION {
            return Err(malformed());
        }
        while let Some(item) = items.split_off_first() {
            self.spend(1)?;
            let next = match *item {
                Item::One(class) => self.accepts(class, text.get(at))?.then_some(at + 1),
                Item::Open(index) => {
                    self.captures[index].0 = at;
                    Some(at)
                }
                Item::Close(index) => {
                    self.captures[index].1 = Some(at);
                    Some(at)
                }
                Item::End => (at == text.len()).then_some(at),
                Item::Balanced(left, right) => self.balanced(left, right, at)?,
                Item::BackReference(index) => match self.captures[index] {
                    (start, Some(end)) => self.literal(&text[start..end], at)?,
                    _ => None,
                },
                Item::Frontier(class) => {
                    let [before, after] =
                        [text[..at].last(), text.get(at)].map(|byte| byte.or(Some(&0)));
                    (!self.accepts(class, before)? && self.accepts(class, after)?).then_some(at)
                }
                Item::Greedy(class, max) => {
                    let mut end = at;
                    while end - at < max && self.accepts(class, text.get(end))? {
                        end += 1;
                    }
                    return (at..=end)
                        .rev()
                        .find_map(|from| self.run(items, from, depth + 1).transpose())
                        .transpose();
                }
                Item::Lazy(class) => loop {
                    let found = self.run(items, at, depth + 1)?;
                    if found.is_some() || !self.accepts(class, text.get(at))? {
                        return Ok(found);
                    }
                    at += 1;
                },
            };
            let Some(next) = next else { return Ok(None) };
            at = next;
        }
        Ok(Some(at))
    }
}

/// `string.find`. The other functions that take patterns build on it.
pub(super) fn find(
    lua: &Lua,
    limits: &Limits,
    (text, pattern, from, is_plain): (LuaString, LuaString, Option<i64>, bool),
) -> Result<Variadic<Value>> {
    let (text, pattern) = (text.as_bytes(), pattern.as_bytes());
    let is_plain = is_plain || !pattern.iter().any(|byte| b"^$*+?.([%-".contains(byte));
    let is_anchored = !is_plain && pattern.starts_with(b"^");
    let (items, captures) = compile(if is_plain {
        &[]
    } else {
        &pattern[usize::from(is_anchored)..]
    })?;
    let from = from
        .map_or(0, |from| {
            if from < 0 {
                from + text.len() as i64
            } else {
                from - 1
            }
        })
        .clamp(0, text.len() as i64) as usize;
    let mut matcher = Matcher {
        text: &text,
        captures: vec![(0, None); captures],
        limits,
        steps: 0,
    };
    for start in from..=if is_anchored { from } else { text.len() } {
        let end = if is_plain {
            matcher.literal(&pattern, start)?
        } else {
            matcher.run(&items, start, 0)?
        };
        if let Some(end) = end {
            let captures = matcher.captures.iter().map(|&(start, end)| match end {
                Some(end) => lua.create_string(&text[start..end]).map(Value::String),
                None => lua.pack(start + 1),
            });
            return [lua.pack(start + 1), lua.pack(end)]
                .into_iter()
                .chain(captures)
                .collect();
        }
    }
    Ok(Variadic::from_iter([Value::Nil]))
}

//! The options of `SET`, `EXPIRE`, `SCAN` and their relatives, as Valkey parses them.
//!
//! The caller has checked the request's arity. An error is a Redis error line.

use crate::{Args, integer};

pub(crate) const SYNTAX: &str = "ERR syntax error";
pub(crate) const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";

/// How a command states a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeUnit {
    pub millis: i64,
    /// Whether it counts from the Unix epoch instead of from now.
    pub is_absolute: bool,
}

impl TimeUnit {
    /// The unit of `EX`, `PX`, `EXAT` or `PXAT`.
    pub fn of_option(word: &[u8]) -> Option<Self> {
        let mut names = ["ex", "px", "exat", "pxat"].into_iter();
        names.find(|name| is(word, name)).map(Self::of_command)
    }

    /// The unit of a command such as `setex`, `pexpireat` or `expiretime`, in lower case.
    pub fn of_command(name: &str) -> Self {
        Self {
            millis: if name.starts_with('p') { 1 } else { 1000 },
            is_absolute: name.ends_with("at") || name.ends_with("time"),
        }
    }

    /// Converts an amount to Unix milliseconds; `None` on overflow.
    pub fn to_unix_ms(self, amount: i64, now_ms: i64) -> Option<i64> {
        amount
            .checked_mul(self.millis)?
            .checked_add(self.origin_ms(now_ms))
    }

    /// The rounded amount that states a Unix time, as `TTL` replies.
    pub fn amount(self, at_ms: u64, now_ms: i64) -> i64 {
        let millis = i64::try_from(at_ms).unwrap_or(i64::MAX) - self.origin_ms(now_ms);
        millis.max(0).saturating_add(self.millis / 2) / self.millis
    }

    fn origin_ms(self, now_ms: i64) -> i64 {
        if self.is_absolute { 0 } else { now_ms }
    }
}

/// The options of `SET` and `GETEX`.
#[derive(Debug, Default)]
pub struct SetOptions {
    /// `XX` or `NX`.
    pub must_exist: Option<bool>,
    /// `GET`.
    pub returns_old: bool,
    /// `KEEPTTL`.
    pub keeps_expiry: bool,
    /// `PERSIST`.
    pub persists: bool,
    pub expires_at_ms: Option<u64>,
}

impl SetOptions {
    /// Parses a whole request. An option may repeat, and the last time counts. `expiry` resolves
    /// that time at the end, because a syntax error takes precedence over an invalid time.
    pub fn parse<E: From<&'static str>>(
        name: &str,
        args: Args<'_>,
        expiry: impl FnOnce(TimeUnit, &[u8]) -> Result<u64, E>,
    ) -> Result<Self, E> {
        let is_set = name == "set";
        let mut options = Self::default();
        let mut time: Option<(TimeUnit, &[u8])> = None;
        let mut words = args.from(2 + usize::from(is_set)).iter();
        while let Some(word) = words.next() {
            if is_set && is(word, "nx") && options.must_exist != Some(true) {
                options.must_exist = Some(false);
            } else if is_set && is(word, "xx") && options.must_exist != Some(false) {
                options.must_exist = Some(true);
            } else if is_set && is(word, "get") {
                options.returns_old = true;
            } else if is_set && is(word, "keepttl") {
                options.keeps_expiry = true;
            } else if !is_set && is(word, "persist") {
                options.persists = true;
            } else {
                let unit = TimeUnit::of_option(word)
                    .filter(|unit| time.is_none_or(|(earlier, _)| earlier == *unit));
                time = Some(unit.zip(words.next()).ok_or(SYNTAX)?);
            }
        }
        if let Some((unit, amount)) = time {
            if options.keeps_expiry || options.persists {
                return Err(SYNTAX.into());
            }
            options.expires_at_ms = Some(expiry(unit, amount)?);
        }
        Ok(options)
    }
}

/// Which of `NX`, `XX`, `GT` and `LT` an `EXPIRE` has.
#[derive(Clone, Copy, Debug)]
pub struct ExpireCondition([bool; 4]);

impl ExpireCondition {
    /// Parses a whole request; `None` if it is unconditional.
    pub fn parse(args: Args<'_>) -> Result<Option<Self>, String> {
        let mut given = [false; 4];
        for word in args.from(3).iter() {
            let Some(at) = ["nx", "xx", "gt", "lt"].iter().position(|it| is(word, it)) else {
                let start = word[..word.len().min(128)].escape_ascii();
                return Err(format!("ERR Unsupported option {start}"));
            };
            given[at] = true;
        }
        let conflict = match given {
            [true, xx, gt, lt] if xx || gt || lt => "NX and XX, GT or LT",
            [_, _, true, true] => "GT and LT",
            _ => return Ok(given.contains(&true).then_some(Self(given))),
        };
        Err(format!(
            "ERR {conflict} options at the same time are not compatible"
        ))
    }

    /// Whether the key keeps its `old` expiry. No expiry counts as the latest.
    pub fn refuses(self, old: Option<u64>, new: u64) -> bool {
        let [nx, xx, gt, lt] = self.0;
        old.map_or(xx || gt, |old| nx || gt && new <= old || lt && new >= old)
    }
}

/// The arguments of `SCAN`, `HSCAN`, `SSCAN` and `ZSCAN`.
#[derive(Debug)]
pub struct Scan<'a> {
    pub cursor: u64,
    pub pattern: Option<&'a [u8]>,
    /// At least 1.
    pub count: usize,
    pub type_name: Option<&'a [u8]>,
}

impl<'a> Scan<'a> {
    /// Parses a whole request.
    pub fn parse(name: &str, args: Args<'a>) -> Result<Self, &'static str> {
        let has_key = name != "scan";
        let mut words = args.from(1 + usize::from(has_key)).iter();
        let cursor = words
            .next()
            .and_then(|it| str::from_utf8(it).ok()?.parse().ok());
        let mut scan = Self {
            cursor: cursor.ok_or("ERR invalid cursor")?,
            pattern: None,
            count: 10,
            type_name: None,
        };
        while let Some(word) = words.next() {
            let value = words.next().ok_or(SYNTAX)?;
            if is(word, "match") {
                scan.pattern = Some(value);
            } else if is(word, "count") {
                let count = usize::try_from(integer(value).ok_or(NOT_AN_INTEGER)?);
                scan.count = count.ok().filter(|count| *count > 0).ok_or(SYNTAX)?;
            } else if is(word, "type") && !has_key {
                scan.type_name = Some(value);
            } else {
                return Err(SYNTAX);
            }
        }
        Ok(scan)
    }
}

#[inline]
pub(crate) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

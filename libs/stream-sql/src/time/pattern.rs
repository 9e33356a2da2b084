//! Java's date patterns, with the names and the weeks of the United States.

use std::fmt::Write;

use super::zone::Zone;
use super::{
    Cursor, DAY, HOUR, MINUTE, SECOND, checked_date, checked_time, civil_from_days, days_from_civil,
};

const MONTHS: [&str; 12] = [
    "January",
    "February",
    "March",
    "April",
    "May",
    "June",
    "July",
    "August",
    "September",
    "October",
    "November",
    "December",
];
const WEEKDAYS: [&str; 7] = [
    "Sunday",
    "Monday",
    "Tuesday",
    "Wednesday",
    "Thursday",
    "Friday",
    "Saturday",
];
const AM_PM: [&str; 2] = ["AM", "PM"];
/// The abbreviations that can be parsed, with their offsets in hours.
const ZONES: [(&str, i64); 12] = [
    ("UTC", 0),
    ("GMT", 0),
    ("CET", 1),
    ("CEST", 2),
    ("EST", -5),
    ("EDT", -4),
    ("CST", -6),
    ("CDT", -5),
    ("MST", -7),
    ("MDT", -6),
    ("PST", -8),
    ("PDT", -7),
];
const MAX_OPTIONAL_DEPTH: usize = 8;

/// A pattern such as `yyyy-MM-dd HH:mm:ss[.SSS]`.
#[derive(Clone, Debug)]
pub struct Pattern(Vec<Part>);

#[derive(Clone, Debug)]
enum Part {
    Text(char),
    /// A letter and its number of repetitions.
    Field(char, usize),
    Optional(Pattern),
}

/// The fields of a text that have been read.
#[derive(Clone, Copy, Default)]
struct Fields {
    year: Option<i64>,
    month: Option<i64>,
    day: Option<i64>,
    day_of_year: Option<i64>,
    hour: i64,
    /// The hour within `half_day`.
    clock_hour: Option<i64>,
    half_day: Option<i64>,
    minute: i64,
    second: i64,
    fraction: i64,
    offset: Option<i64>,
}

fn names<const N: usize>(full: [&str; N], width: usize) -> [&str; N] {
    full.map(|name| if width < 4 { &name[..3] } else { name })
}

impl Pattern {
    /// Parses a pattern.
    ///
    /// # Errors
    /// It has an unsupported letter, an open quote or an open bracket.
    pub fn new(pattern: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        let mut enclosing = Vec::new();
        let mut quoted = false;
        let mut letters = pattern.chars().peekable();
        while let Some(letter) = letters.next() {
            match letter {
                '\'' if letters.next_if_eq(&'\'').is_none() => quoted = !quoted,
                _ if quoted => parts.push(Part::Text(letter)),
                '[' if enclosing.len() == MAX_OPTIONAL_DEPTH => {
                    return Err("the date pattern is nested too deeply".to_owned());
                }
                '[' => enclosing.push(std::mem::take(&mut parts)),
                ']' if let Some(outer) = enclosing.pop() => {
                    let section = Self(std::mem::replace(&mut parts, outer));
                    parts.push(Part::Optional(section));
                }
                _ if !letter.is_ascii_alphabetic() => parts.push(Part::Text(letter)),
                _ => {
                    let width = 1 + std::iter::from_fn(|| letters.next_if_eq(&letter)).count();
                    let widths = match letter {
                        'a' => 1..=1,
                        'V' => 2..=2,
                        'd' | 'H' | 'h' | 'k' | 'K' | 'm' | 's' | 'Q' | 'w' => 1..=2,
                        'D' | 'X' | 'x' | 'Z' | 'z' => 1..=3,
                        'y' | 'u' | 'Y' | 'M' | 'L' | 'E' => 1..=4,
                        'S' => 1..=9,
                        _ => 0..=0,
                    };
                    if !widths.contains(&width) {
                        return Err(format!(
                            "`{}` is not supported in a date pattern; put literal text in quotes",
                            letter.to_string().repeat(width)
                        ));
                    }
                    parts.push(Part::Field(letter, width));
                }
            }
        }
        if quoted || !enclosing.is_empty() {
            return Err("the date pattern has an open quote or bracket".to_owned());
        }
        Ok(Self(parts))
    }

    pub(crate) fn has_any(&self, letters: &str) -> bool {
        self.0.iter().any(|part| match part {
            Part::Text(_) => false,
            Part::Field(letter, _) => letters.contains(*letter),
            Part::Optional(section) => section.has_any(letters),
        })
    }

    /// Why the pattern cannot be used to parse.
    pub(crate) fn parsing_problem(&self) -> Option<&'static str> {
        if self.has_any("hK") && !self.has_any("a") {
            return Some("`h` needs `a` in a date pattern; use HH for a 24-hour clock");
        }
        self.has_any("YwQV").then_some(
            "Y, w, Q and V can only be formatted; use yyyy for the year, and X for an offset",
        )
    }

    /// Formats a timestamp in UTC.
    pub fn format(&self, micros: i64) -> String {
        self.format_in(micros, None)
    }

    /// Formats an instant in a zone, or else in UTC.
    pub fn format_in(&self, instant: i64, zone: Option<&Zone>) -> String {
        let offset = zone.map_or(0, |zone| zone.offset(instant));
        let local = instant.saturating_add(offset);
        let mut text = String::new();
        for part in &self.0 {
            match *part {
                Part::Text(letter) => text.push(letter),
                Part::Optional(ref section) => text += &section.format_in(instant, zone),
                Part::Field('M' | 'L', width @ 3..) => {
                    text += names(MONTHS, width)[number('M', width, local) as usize - 1]
                }
                Part::Field('E', width) => {
                    text += names(WEEKDAYS, width)[number('E', width, local) as usize]
                }
                Part::Field('a', _) => {
                    text += AM_PM[usize::from(local.rem_euclid(DAY) >= 12 * HOUR)]
                }
                Part::Field('V', _) => text += zone.map_or("UTC", Zone::name),
                Part::Field('z', _) => {
                    text += &zone.map_or("UTC".to_owned(), |zone| zone.abbreviation(instant))
                }
                Part::Field('X', _) if offset == 0 => text.push('Z'),
                Part::Field('X' | 'x', width) => text += &format_offset(offset, width),
                Part::Field('Z', _) => text += &format_offset(offset, 2),
                Part::Field(letter, width) => {
                    write!(text, "{:0width$}", number(letter, width, local))
                        .expect("writing to a string succeeds")
                }
            }
        }
        text
    }

    /// Parses a local time, and its offset if it has one.
    pub fn parse(&self, text: &str) -> Option<(i64, Option<i64>)> {
        let mut cursor = Cursor(text.as_bytes());
        self.read(&mut cursor, Fields::default())
            .filter(|_| cursor.0.is_empty())?
            .resolve()
    }

    /// Parses a time at the start of a text, unless it ends inside a number.
    pub fn parse_prefix(&self, text: &str) -> Option<(i64, Option<i64>)> {
        let mut cursor = Cursor(text.as_bytes());
        let fields = self.read(&mut cursor, Fields::default())?;
        let splits_number = cursor.0.first().is_some_and(u8::is_ascii_digit)
            && !matches!(self.0.last(), Some(Part::Text(_)));
        fields.resolve().filter(|_| !splits_number)
    }

    fn read(&self, cursor: &mut Cursor<'_>, mut fields: Fields) -> Option<Fields> {
        for part in &self.0 {
            match part {
                Part::Text(letter) => {
                    cursor.0 = cursor
                        .0
                        .strip_prefix(letter.encode_utf8(&mut [0; 4]).as_bytes())?
                }
                Part::Field(letter, width) => fields.read(*letter, *width, cursor)?,
                Part::Optional(section) => {
                    let start = cursor.0;
                    match section.read(cursor, fields) {
                        Some(more) => fields = more,
                        None => cursor.0 = start,
                    }
                }
            }
        }
        Some(fields)
    }
}

fn number(letter: char, width: usize, local: i64) -> i64 {
    let time = local.rem_euclid(DAY);
    let mut days = local.div_euclid(DAY);
    let weekday = (days + 4).rem_euclid(7);
    if matches!(letter, 'Y' | 'w') {
        // A week belongs to the year of its Saturday.
        days += 6 - weekday;
    }
    let date = || civil_from_days(days);
    match letter {
        'y' | 'u' | 'Y' if width == 2 => date().0 % 100,
        'y' | 'u' | 'Y' => date().0,
        'Q' => (date().1 + 2) / 3,
        'M' | 'L' => date().1,
        'w' => (days - days_from_civil(date().0, 1, 1)) / 7 + 1,
        'D' => days - days_from_civil(date().0, 1, 1) + 1,
        'd' => date().2,
        'E' => weekday,
        'H' => time / HOUR,
        'k' => (time / HOUR + 23) % 24 + 1,
        'K' => time / HOUR % 12,
        'h' => (time / HOUR + 11) % 12 + 1,
        'm' => time / MINUTE % 60,
        's' => time / SECOND % 60,
        'S' => time % SECOND * 10_i64.pow(width as u32) / SECOND,
        _ => unreachable!("{letter} is not a number"),
    }
}

fn format_offset(offset: i64, width: usize) -> String {
    let sign = if offset < 0 { '-' } else { '+' };
    let hours = offset.abs() / HOUR;
    match (width, offset.abs() / MINUTE % 60) {
        (1, 0) => format!("{sign}{hours:02}"),
        (3, minutes) => format!("{sign}{hours:02}:{minutes:02}"),
        (_, minutes) => format!("{sign}{hours:02}{minutes:02}"),
    }
}

impl Fields {
    fn read(&mut self, letter: char, width: usize, cursor: &mut Cursor<'_>) -> Option<()> {
        match letter {
            'y' | 'u' if width == 2 => self.year = Some(2000 + cursor.number(2)?),
            'y' | 'u' => self.year = Some(cursor.year()?),
            'M' | 'L' if width > 2 => self.month = Some(cursor.name(&names(MONTHS, width))? + 1),
            'M' | 'L' => self.month = Some(cursor.number(2)?),
            'D' => self.day_of_year = Some(cursor.number(3)?),
            'd' => self.day = Some(cursor.number(2)?),
            'E' => _ = cursor.name(&names(WEEKDAYS, width))?,
            'a' => self.half_day = Some(cursor.name(&AM_PM)?),
            'H' => self.hour = cursor.number(2)?,
            'k' => self.hour = cursor.number(2).filter(|hour| *hour <= 24)? % 24,
            'h' | 'K' => self.clock_hour = Some(cursor.number(2).filter(|hour| *hour <= 12)? % 12),
            'm' => self.minute = cursor.number(2)?,
            's' => self.second = cursor.number(2)?,
            'S' => self.fraction = cursor.fraction()?,
            'z' => {
                let (_, hours) = ZONES[cursor.name(&ZONES.map(|(name, _)| name))? as usize];
                let has_offset = matches!(cursor.0, [b'+' | b'-', ..]);
                self.offset = Some(hours * HOUR + if has_offset { cursor.offset()? } else { 0 });
            }
            'X' | 'x' | 'Z' => self.offset = Some(cursor.offset()?),
            _ => return None,
        }
        Some(())
    }

    fn resolve(self) -> Option<(i64, Option<i64>)> {
        let hour = self
            .clock_hour
            .zip(self.half_day)
            .map_or(self.hour, |(hour, half)| hour + half * 12);
        if self.half_day.is_some_and(|half| half != hour / 12) {
            return None;
        }
        let year = self.year.unwrap_or(1970);
        let days = match self.day_of_year {
            Some(day) => Some(days_from_civil(year, 1, day)).filter(|days| {
                let date = civil_from_days(*days);
                date == (
                    year,
                    self.month.unwrap_or(date.1),
                    self.day.unwrap_or(date.2),
                )
            })?,
            None => checked_date(year, self.month.unwrap_or(1), self.day.unwrap_or(1))?,
        };
        let time = checked_time(hour, self.minute, self.second)? + self.fraction;
        Some((days * DAY + time, self.offset))
    }
}

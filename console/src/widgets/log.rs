//! A log with its ANSI colours (ECMA-48's SGR sequences).
//!
//! Secrets are masked in the text without the escape sequences, because a highlighter may put one
//! inside a secret. A line in which something was masked loses its colours.

use std::collections::{HashMap, VecDeque};

use maud::{Html, html};
use quorate_kind_clients::table::printable;

const CSI: &str = "\x1b[";

/// Backgrounds are left out, so that text is legible in both colour schemes.
#[derive(Clone, Copy, Default, PartialEq)]
struct Style {
    /// One of the eight basic colours.
    colour: Option<u8>,
    is_bold: bool,
}

impl Style {
    fn apply(&mut self, parameters: &str) {
        let mut codes = parameters.split(';').filter_map(|code| match code {
            "" => Some(0),
            _ => code.parse::<u8>().ok(),
        });
        while let Some(code) = codes.next() {
            match code {
                0 => *self = Self::default(),
                1 | 22 => self.is_bold = code == 1,
                30..=37 | 90..=97 => self.colour = Some(code % 10),
                38 => self.colour = extended_colour(&mut codes),
                39 => self.colour = None,
                // Their arguments must not be read as codes.
                48 | 58 => _ = extended_colour(&mut codes),
                _ => {}
            }
        }
    }

    fn class(self) -> Option<String> {
        let bold = if self.is_bold { " bold" } else { "" };
        (self != Self::default()).then(|| format!("ansi-{}{bold}", self.colour.unwrap_or(7)))
    }
}

/// The basic colour nearest to one of 256, or to an RGB colour.
fn extended_colour(codes: &mut impl Iterator<Item = u8>) -> Option<u8> {
    let rgb = match (codes.next()?, codes.next()?) {
        (2, red) => [red, codes.next()?, codes.next()?],
        (5, index @ ..16) => return Some(index % 8),
        (5, index @ 16..232) => [36_u8, 6, 1].map(|step| (index - 16) / step % 6),
        _ => return None,
    };
    let half = rgb.into_iter().max()? / 2;
    let [red, green, blue] = rgb.map(|level| u8::from(level > half));
    Some(red + 2 * green + 4 * blue)
}

type Spans<'a> = Vec<(Style, &'a str)>;

/// Splits a line at its control sequences, and drops those. `style` carries over to the next line.
fn parse<'a>(line: &'a str, style: &mut Style) -> Spans<'a> {
    let mut parts = line.split(CSI);
    let mut spans = Vec::from_iter(parts.next().map(|text| (*style, text)));
    for part in parts {
        let rest = part.trim_start_matches(|it: char| matches!(it, '0'..='?'));
        if rest.starts_with('m') {
            style.apply(&part[..part.len() - rest.len()]);
        }
        let text = rest.strip_prefix(|it: char| matches!(it, '@'..='~'));
        spans.push((*style, text.unwrap_or(part)));
    }
    // `tput sgr0` also selects the ASCII character set.
    let spans = spans
        .into_iter()
        .map(|(style, text)| (style, text.trim_end_matches("\x1b(B")));
    spans.filter(|(_, text)| !text.is_empty()).collect()
}

/// The last `max_lines` masked lines that contain `wanted` in any case, in a box that scrolls.
/// `None` if there is no such line.
pub(crate) fn log_block(
    label: &str,
    log: &str,
    wanted: &str,
    max_lines: usize,
    mask: impl FnOnce(&str) -> String,
) -> Option<Html> {
    let mut style = Style::default();
    let mut plain = String::new();
    // Lines are found again by their text, because masking may join several.
    let mut styled = HashMap::<String, VecDeque<Spans<'_>>>::new();
    for line in log.split_inclusive('\n') {
        let spans = parse(line, &mut style);
        let text = String::from_iter(spans.iter().map(|(_, text)| *text));
        plain += &text;
        styled.entry(text).or_default().push_back(spans);
    }
    let masked = mask(&plain);
    let wanted = wanted.to_lowercase();
    let mut lines = Vec::new();
    // Filtering comes second, or a search could reveal a secret character by character.
    for line in masked
        .split_inclusive('\n')
        .filter(|it| it.to_lowercase().contains(&wanted))
    {
        lines.push(match styled.get_mut(line).and_then(VecDeque::pop_front) {
            Some(spans) => draw(&spans),
            None => draw(&[(Style::default(), line)]),
        });
    }
    let lines = &lines[lines.len().saturating_sub(max_lines)..];
    (!lines.is_empty()).then(|| html! {
        // HTML drops a newline that directly follows `<pre>`.
        pre.block tabindex="0" role="group" aria-label=(label) { "\n" @for line in lines { (line) } }
    })
}

fn draw(spans: &[(Style, &str)]) -> Html {
    html! {
        @for (style, text) in spans {
            // Each state of a progress bar gets a line, so that nothing is hidden.
            @let text = printable(&text.replace("\r\n", "\n").replace('\r', "\n"));
            @if let Some(class) = style.class() { span class=(class) { (text) } } @else { (text) }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(log: &str) -> String {
        let block = log_block("Log", log, "", 100, |text| text.replace("secret", "X"))
            .unwrap()
            .into_string();
        block.split_once('\n').unwrap().1.replace("</pre>", "")
    }

    #[test]
    fn colours_become_classes_and_all_else_stays_text() {
        for (codes, class) in [
            ("01;31", "1 bold"),
            ("92;48;5;1", "2"),
            ("38;5;21", "4"),
            ("38;2;200;180;0", "3"),
        ] {
            let log = format!("\x1b[{codes}m\x1b[K<b>\x1b(B\x1b[m.\r\n");
            assert_eq!(
                shown(&log),
                format!("<span class=\"ansi-{class}\">&lt;b&gt;</span>.\n")
            );
        }
        assert_eq!(shown("\x07\x1b[38;5m\x1b[999mé\x1b[3é"), "\\u0007é3é");
    }

    #[test]
    fn a_search_ignores_case_and_keeps_the_last_matches() {
        let block = log_block("Log", "ERROR 1\nError 2\nfine\n", "error", 1, str::to_owned);
        assert!(block.unwrap().into_string().ends_with(">\nError 2\n</pre>"));
    }

    #[test]
    fn a_secret_with_a_colour_inside_is_masked() {
        assert_eq!(
            shown("a sec\x1b[31mret\nb"),
            "a X\n<span class=\"ansi-1\">b</span>"
        );
    }
}

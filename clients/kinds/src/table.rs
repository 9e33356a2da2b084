//! Aligned text tables, ages and elapsed times.

use std::time::Duration;

use jiff::Timestamp;

/// The spaces between two columns.
pub const GAP: usize = 3;

/// Lines of aligned columns. An empty cell is shown as `-`, and control characters are escaped.
pub fn align(rows: &[Vec<String>]) -> Vec<String> {
    Widths::default().align(rows)
}

/// Column widths of a table that is printed in batches. They only grow.
#[derive(Debug, Default)]
pub struct Widths(Vec<usize>);

impl Widths {
    /// Whether no row was aligned yet.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Aligns the rows with each other and with the earlier batches.
    pub fn align(&mut self, rows: &[Vec<String>]) -> Vec<String> {
        // A line break in a name would forge a row.
        let cell = |text: &String| escape(text, char::is_control);
        let rows = Vec::from_iter(rows.iter().map(|row| Vec::from_iter(row.iter().map(cell))));
        for row in &rows {
            self.0.resize(self.0.len().max(row.len()), 1);
            for (width, cell) in self.0.iter_mut().zip(row) {
                *width = cell.chars().count().max(*width);
            }
        }
        let line = |row: &Vec<String>| {
            let cells = row.iter().zip(&self.0).map(|(cell, width)| {
                format!("{:<width$}", if cell.is_empty() { "-" } else { cell })
            });
            let cells = cells.collect::<Vec<_>>();
            cells.join(&" ".repeat(GAP)).trim_end().to_owned()
        };
        rows.iter().map(line).collect()
    }
}

/// Escapes the control characters that a terminal would interpret. JSON stays valid and equal.
pub fn printable(text: &str) -> String {
    escape(text, |it| it.is_control() && !matches!(it, '\n' | '\t'))
}

fn escape(text: &str, is_escaped: fn(char) -> bool) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_escaped(character) {
            escaped += &format!("\\u{:04x}", u32::from(character));
        } else {
            escaped.push(character);
        }
    }
    escaped
}

/// A table as text.
pub fn lines(rows: &[Vec<String>]) -> String {
    align(rows).into_iter().map(|line| line + "\n").collect()
}

/// Prefixes a line with the elapsed time.
pub fn timed(elapsed: Duration, line: &str) -> String {
    format!("{:>6.1} s  {line}", elapsed.as_secs_f64())
}

/// The age of a timestamp, in kubectl's format.
pub fn age(time: &str, now: Timestamp) -> String {
    let Ok(then) = time.parse::<Timestamp>() else {
        return String::new();
    };
    quorate_durations::compact(now.max(then).duration_since(then).unsigned_abs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let row = |cells: &[&str]| {
            cells
                .iter()
                .map(|cell| (*cell).to_owned())
                .collect::<Vec<_>>()
        };
        let lines = align(&[row(&["NAME", "X"]), row(&["a", ""]), row(&["longer", "ü"])]);
        assert_eq!(lines, ["NAME     X", "a        -", "longer   ü"]);
    }

    #[test]
    fn a_cell_cannot_forge_a_row_or_control_the_terminal() {
        let rows = [["a\n\x1b[2J", "1"], ["b", "2"]].map(|row| row.map(String::from).to_vec());
        let table = lines(&rows);
        assert_eq!(table, "a\\u000a\\u001b[2J   1\nb                  2\n");
        assert_eq!(printable(&table), table);
    }

    #[test]
    fn ages_are_formatted_as_in_kubectl() {
        let now: Timestamp = "2026-11-23T12:00:00Z".parse().unwrap();
        for (time, shown) in [
            ("2026-11-23T11:59:01Z", "59s"),
            ("2026-11-23T11:50:00Z", "10m"),
            ("2026-11-23T01:00:00Z", "11h"),
            ("2026-11-01T12:00:00Z", "22d"),
            ("2026-11-23T12:00:05Z", "0s"),
            ("soon", ""),
        ] {
            assert_eq!(age(time, now), shown, "{time}");
        }
    }
}

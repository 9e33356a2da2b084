//! The live output of `quorate up`: a table redrawn in place on a terminal, and plain lines otherwise.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::io::{IsTerminal, Write, stdout};
use std::time::{Duration, Instant};

use quorate_kind_clients::table::{GAP, align, timed};
use quorate_local::{MemberRow, ResourceRow};

use crate::keyboard::HINT;

/// How many printed lines are kept for redrawing after a resize.
const SCROLLBACK_LINES: usize = 200;

/// The minimum width of a truncated text cell, in characters.
const MIN_TEXT_WIDTH: usize = 15;

/// How long not-ready messages are hidden at startup. Problems that need the user are printed on their own line.
const STARTUP_GRACE: Duration = quorate_local::STARTUP_GRACE.unsigned_abs();

/// The output of `up`.
#[derive(Debug)]
pub(crate) struct Screen {
    terminal: bool,
    started: Instant,
    coloured: bool,
    /// Whether keyboard input is available.
    has_keys: bool,
    /// The terminal size when the table was last drawn.
    size: Size,
    scrollback: VecDeque<String>,
    drawn: Vec<Line>,
    rows: Vec<MemberRow>,
}

impl Screen {
    pub fn new(has_keys: bool) -> Self {
        Self {
            terminal: stdout().is_terminal(),
            started: Instant::now(),
            coloured: is_coloured(
                std::env::var_os("NO_COLOR").as_deref(),
                std::env::var_os("TERM").as_deref(),
            ),
            has_keys,
            size: Size::now(),
            scrollback: VecDeque::new(),
            drawn: Vec::new(),
            rows: Vec::new(),
        }
    }

    /// Stops showing the key hint.
    pub fn end_keys(&mut self) {
        self.has_keys = false;
    }

    /// Prints a permanent line above the table.
    pub fn say(&mut self, line: &str) {
        let table = std::mem::take(&mut self.drawn);
        let begin = self.clear(table.len());
        self.write(&(begin + line + "\n" + &joined(&table, self.coloured)));
        self.drawn = table;
        self.scrollback.push_back(line.to_owned());
        if self.scrollback.len() > SCROLLBACK_LINES {
            self.scrollback.pop_front();
        }
    }

    /// The escape sequence that erases a table of this many lines. After a width change its position is unknown: terminals
    /// rewrap old lines, and tmux does so 250 ms before it reports the new size. The whole screen is then redrawn.
    fn clear(&mut self, table: usize) -> String {
        let size = Size::now();
        if std::mem::replace(&mut self.size, size).width != size.width {
            return redraw(&self.scrollback, table, size);
        }
        match table {
            0 => String::new(),
            count => format!("\x1b[{count}A\r\x1b[J"),
        }
    }

    /// [`Screen::say`], prefixed with the elapsed time.
    pub fn step(&mut self, line: &str) {
        self.say(&timed(self.started.elapsed(), line));
    }

    /// Shows the resources and the members as they are now.
    pub fn show(&mut self, resources: Vec<ResourceRow>, rows: Vec<MemberRow>) {
        if self.terminal {
            let width = Size::now().width;
            let starts = self.started.elapsed() < STARTUP_GRACE;
            let table: Vec<Line> = resources
                .iter()
                .map(|row| resource(row, width, starts))
                .chain(table(&rows, width))
                .chain(self.has_keys.then(|| hint(width)))
                .collect();
            if table != self.drawn || width != self.size.width {
                let begin = self.clear(self.drawn.len());
                self.write(&(begin + &joined(&table, self.coloured)));
                self.drawn = table;
            }
        } else {
            let lines: String = rows
                .iter()
                .filter_map(|row| change_line(&self.rows, row))
                .map(|line| timed(self.started.elapsed(), &line))
                .collect();
            self.write(&lines);
        }
        self.rows = rows;
    }

    fn write(&self, text: &str) {
        let mut out = stdout();
        // The members must keep running even if the output is closed.
        let _ = out.write_all(text.as_bytes()).and_then(|()| out.flush());
    }
}

/// The display style of a line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Style {
    Header,
    Hint,
    Healthy,
    Waiting,
    Bad,
}

/// A line of the table, no wider than the terminal.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Line {
    text: String,
    style: Style,
}

impl Line {
    /// The text with its colour codes.
    fn shown(&self, coloured: bool) -> String {
        let code = match self.style {
            _ if !coloured => return self.text.clone(),
            Style::Header => "1",
            Style::Hint => "2",
            Style::Healthy => "32",
            Style::Waiting => "33",
            Style::Bad => "31",
        };
        format!("\x1b[{code}m{}\x1b[0m", self.text)
    }
}

/// Follows no-color.org. Without a terminal the table is not drawn at all.
fn is_coloured(no_color: Option<&OsStr>, term: Option<&OsStr>) -> bool {
    no_color.is_none_or(OsStr::is_empty) && term.is_some_and(|term| term != "dumb")
}

fn resource(row: &ResourceRow, width: usize, starts: bool) -> Line {
    let name = match row.namespace.as_str() {
        "" | "default" => row.resource.clone(),
        namespace => format!("{namespace}/{}", row.resource),
    };
    let (state, style) = match row.ready {
        true => ("ready", Style::Healthy),
        false => ("not ready", Style::Waiting),
    };
    let mut text = format!("{name}: {state}");
    let message = match starts && !row.ready {
        true => "",
        false => &row.message,
    };
    for (before, detail) in [(", ", row.reason.as_str()), (": ", message)] {
        if !detail.is_empty() {
            text = text + before + detail;
        }
    }
    Line {
        text: truncate(&text, width),
        style,
    }
}

fn hint(width: usize) -> Line {
    Line {
        text: truncate(HINT, width),
        style: Style::Hint,
    }
}

fn member_style(row: &MemberRow) -> Style {
    match (row.state.as_str(), row.ready) {
        ("Running", true) => Style::Healthy,
        ("Running" | "Pending" | "Terminating" | "Stopped", _) => Style::Waiting,
        _ => Style::Bad,
    }
}

/// The member table. The kind's own summary columns come between the name and the process state. A narrow terminal shows
/// only the most important columns.
fn table(rows: &[MemberRow], width: usize) -> Vec<Line> {
    let mut own: Vec<(&str, bool)> = Vec::new();
    for pair in rows.iter().flat_map(|row| &row.summary) {
        if own.iter().all(|(name, _)| *name != pair.name) {
            own.push((&pair.name, pair.is_volatile));
        }
    }
    let column = |name: &str, weight: u8, cell: &dyn Fn(&MemberRow) -> String| Column {
        weight,
        cells: std::iter::once(name.to_uppercase())
            .chain(rows.iter().map(cell))
            .collect(),
    };
    let mut columns = vec![column("member", 9, &name)];
    for (name, moves) in own {
        let value = |row: &MemberRow| {
            let mut pairs = row.summary.iter();
            let pair = pairs.find(|pair| pair.name == name);
            pair.map(|pair| pair.value.clone()).unwrap_or_default()
        };
        columns.push(column(name, if moves { COUNTER_WEIGHT } else { 4 }, &value));
    }
    let ready = |row: &MemberRow| if row.ready { "yes" } else { "no" }.to_owned();
    columns.extend([
        column("restarts", 3, &|row| row.restarts.to_string()),
        column("state", 6, &|row| row.state.clone()),
        column("ready", 8, &ready),
        column("address", 7, &|row| row.address.clone()),
        column("version", 2, &|row| row.version.clone()),
    ]);
    let columns = fit_columns(columns, width);
    let lines: Vec<Vec<String>> = (0..=rows.len())
        .map(|line| columns.iter().map(|one| one.cells[line].clone()).collect())
        .collect();
    let styles = std::iter::once(Style::Header).chain(rows.iter().map(member_style));
    let lines = align(&lines).into_iter().zip(styles);
    lines
        .map(|(line, style)| Line {
            text: truncate(&line, width),
            style,
        })
        .collect()
}

/// A table column: its header, then one cell per member.
struct Column {
    weight: u8,
    cells: Vec<String>,
}

/// The weight of counters that change constantly. They matter less than a role.
const COUNTER_WEIGHT: u8 = 1;

/// The columns that fit, chosen by descending weight. Text that exceeds the remaining width is truncated.
fn fit_columns(mut columns: Vec<Column>, width: usize) -> Vec<Column> {
    let mut order: Vec<usize> = (0..columns.len()).collect();
    order.sort_by_key(|&column| std::cmp::Reverse(columns[column].weight));
    let mut left = width + GAP;
    let mut shown = vec![false; columns.len()];
    let mut lacks = false;
    for column in order {
        let Column { weight, cells } = &mut columns[column];
        let widest = cells.iter().map(|cell| cell.chars().count().max(1)).max();
        let needed = widest.unwrap_or(0) + GAP;
        let is_cut = needed > left && needed > GAP + MIN_TEXT_WIDTH && left >= GAP + MIN_TEXT_WIDTH;
        if is_cut {
            cells
                .iter_mut()
                .for_each(|cell| *cell = truncate(cell, left - GAP));
        }
        // The name column is always shown. Counters are shown only if no more important column was dropped.
        let fits = needed <= left && (*weight > COUNTER_WEIGHT || !lacks);
        if fits || is_cut || left == width + GAP {
            shown[column] = true;
            left = left.saturating_sub(needed);
        } else {
            lacks = true;
        }
    }
    let mut shown = shown.into_iter();
    columns.retain(|_| shown.next() == Some(true));
    columns
}

/// A log line if the member changed, ignoring counters.
fn change_line(before: &[MemberRow], row: &MemberRow) -> Option<String> {
    let steady = |row: &MemberRow| {
        let mut row = row.clone();
        row.summary.retain(|pair| !pair.is_volatile);
        row
    };
    let old = before
        .iter()
        .find(|old| (&old.namespace, &old.pod) == (&row.namespace, &row.pod));
    if old.is_some_and(|old| steady(old) == steady(row)) {
        return None;
    }
    let ready = if row.ready { "ready" } else { "not ready" };
    let own = steady(row).summary.into_iter();
    let own: String = own
        .map(|pair| format!(" {} {}", pair.name, pair.value))
        .collect();
    let pid = if row.pid.is_empty() {
        String::new()
    } else {
        format!(" pid {}", row.pid)
    };
    Some(format!(
        "{}: {}{own}, {ready}, restarts {}, at {}{pid}\n",
        name(row),
        row.state,
        row.restarts,
        row.address
    ))
}

fn name(row: &MemberRow) -> String {
    match row.namespace.as_str() {
        "" | "default" => row.pod.clone(),
        namespace => format!("{namespace}/{}", row.pod),
    }
}

/// Clears the terminal, and reprints the last lines that fit above the table.
fn redraw(scrollback: &VecDeque<String>, table: usize, size: Size) -> String {
    let mut room = size.height.saturating_sub(table + 1);
    let lines = scrollback.iter().rev().take_while(|line| {
        let rows = line.chars().count().div_ceil(size.width).max(1);
        let fits = rows <= room;
        room = room.saturating_sub(rows);
        fits
    });
    let lines: Vec<&String> = lines.collect();
    let lines = lines.into_iter().rev().map(|line| line.clone() + "\n");
    std::iter::once("\x1b[H\x1b[2J".to_owned())
        .chain(lines)
        .collect()
}

fn joined(lines: &[Line], coloured: bool) -> String {
    lines
        .iter()
        .map(|line| line.shown(coloured) + "\n")
        .collect()
}

/// Truncates with an ellipsis. A wrapped line would take two rows and shift the table on every redraw.
fn truncate(line: &str, width: usize) -> String {
    if line.chars().count() <= width {
        return line.to_owned();
    }
    line.chars()
        .take(width.saturating_sub(1))
        .chain(std::iter::once('\u{2026}'))
        .collect()
}

/// The terminal size, in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Size {
    width: usize,
    height: usize,
}

impl Size {
    fn now() -> Self {
        // A terminal that does not know its size reports 0.
        let known = |size: u16, usual| if size == 0 { usual } else { usize::from(size) };
        let size = rustix::termios::tcgetwinsize(stdout());
        let (columns, rows) = size.map_or((0, 0), |size| (size.ws_col, size.ws_row));
        Self {
            width: known(columns, 120),
            height: known(rows, 24),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_local::SummaryPair;

    use super::*;

    fn row(role: &str, commit: u64) -> MemberRow {
        MemberRow {
            pod: "a-0".into(),
            state: "Running".into(),
            summary: vec![
                SummaryPair::steady("role", role),
                SummaryPair::volatile("commit", commit),
            ],
            ready: true,
            ..MemberRow::default()
        }
    }

    #[test]
    fn a_state_change_is_printed_and_a_counter_change_is_not() {
        let before = [row("Follower", 1)];
        assert_eq!(change_line(&before, &row("Follower", 2)), None);
        let line = change_line(&before, &row("Leader", 2)).unwrap();
        assert!(
            line.starts_with("a-0: Running role Leader, ready"),
            "{line}"
        );
        assert!(change_line(&[], &row("Leader", 2)).is_some());
        // The same name in another namespace.
        let elsewhere = MemberRow {
            namespace: "n".into(),
            ..row("Leader", 2)
        };
        let both = [row("Follower", 2), elsewhere.clone()];
        assert_eq!(change_line(&both, &elsewhere), None);
        assert!(
            change_line(&before, &elsewhere)
                .unwrap()
                .starts_with("n/a-0: ")
        );
    }

    #[test]
    fn the_table_has_a_column_for_every_summary_field() {
        let silent = MemberRow {
            pod: "a-1".into(),
            ..MemberRow::default()
        };
        let lines = table(&[row("Leader", 7), silent], 200);
        let heads: Vec<_> = lines[0].text.split_whitespace().collect();
        let expected = [
            "MEMBER", "ROLE", "COMMIT", "RESTARTS", "STATE", "READY", "ADDRESS", "VERSION",
        ];
        assert_eq!(heads, expected);
        assert!(lines[1].text.contains("Leader") && lines[1].text.contains('7'));
        let styles: Vec<_> = lines.iter().map(|line| line.style).collect();
        assert_eq!(styles, [Style::Header, Style::Healthy, Style::Bad]);
    }

    #[test]
    fn a_narrow_terminal_drops_minor_columns_and_marks_truncation() {
        let mut member = row("Leader", 7);
        member.address = "127.0.0.2:7070".into();
        let heads = |member: &MemberRow, width: usize| {
            let lines = table(std::slice::from_ref(member), width);
            assert!(
                lines.iter().all(|line| line.text.chars().count() <= width),
                "{width}: {lines:?}"
            );
            let heads = lines[0].text.split_whitespace();
            heads.map(str::to_owned).collect::<Vec<_>>()
        };
        assert_eq!(
            heads(&member, 65),
            ["MEMBER", "ROLE", "RESTARTS", "STATE", "READY", "ADDRESS"]
        );
        assert_eq!(heads(&member, 40), ["MEMBER", "ROLE", "READY", "ADDRESS"]);
        assert_eq!(heads(&member, 24), ["MEMBER", "STATE", "READY"]);
        assert_eq!(heads(&member, 5), ["MEMB\u{2026}"]);
        // Long text does not displace other columns.
        member.state = "Damaged: its log lacks entries that it had acknowledged".into();
        assert_eq!(heads(&member, 60), ["MEMBER", "STATE", "READY", "ADDRESS"]);
        assert_eq!(heads(&member, 40), ["MEMBER", "ROLE", "READY", "ADDRESS"]);
        assert_eq!(truncate("äbc", 2), "ä\u{2026}");
        let row = ResourceRow {
            resource: "k/a".into(),
            reason: "NoLeader".into(),
            message: "two of three are away".into(),
            ..ResourceRow::default()
        };
        let shown = |starts| resource(&row, 30, starts).text;
        assert_eq!(shown(false), "k/a: not ready, NoLeader: two\u{2026}");
        assert_eq!(shown(true), "k/a: not ready, NoLeader");
    }

    #[test]
    fn a_resize_reprints_the_last_lines_that_fit() {
        let scrollback =
            VecDeque::from(["one", "two", "a line of 20 letters", "end"].map(String::from));
        let shown = |width, height| redraw(&scrollback, 3, Size { width, height });
        let clear = "\x1b[H\x1b[2J";
        assert_eq!(
            shown(80, 24),
            format!("{clear}one\ntwo\na line of 20 letters\nend\n")
        );
        // Two rows for the wrapped line, one for `end`, three for the table and one for the cursor.
        assert_eq!(shown(10, 7), format!("{clear}a line of 20 letters\nend\n"));
        assert_eq!(shown(10, 6), format!("{clear}end\n"));
        assert_eq!(shown(10, 2), clear);
    }

    #[test]
    fn no_color_and_dumb_terminals_disable_colours() {
        let coloured = |no_color: Option<&str>, term: Option<&str>| {
            is_coloured(no_color.map(OsStr::new), term.map(OsStr::new))
        };
        assert!(coloured(None, Some("xterm")) && coloured(Some(""), Some("xterm")));
        assert!(!coloured(Some("1"), Some("xterm")));
        assert!(!coloured(None, Some("dumb")) && !coloured(None, None));
        let line = Line {
            text: "a".into(),
            style: Style::Bad,
        };
        assert_eq!(line.shown(false), "a");
        assert_eq!(line.shown(true), "\x1b[31ma\x1b[0m");
    }
}

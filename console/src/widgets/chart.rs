//! A small line chart of the recent past.

use std::time::Duration;

use maud::{Html, html};

pub(crate) struct Line {
    pub name: &'static str,
    /// The CSS class that sets `--tone`.
    pub class: &'static str,
    /// The age and the value of each point, oldest first. `None` interrupts the line.
    pub points: Vec<(Duration, Option<f64>)>,
}

pub(crate) struct Chart {
    pub title: String,
    pub window: Duration,
    pub format: fn(f64) -> String,
    pub if_empty: &'static str,
    pub lines: Vec<Line>,
}

impl Chart {
    /// A card whose legend has the latest values.
    pub fn draw(&self) -> Html {
        let points = self.lines.iter().flat_map(|line| &line.points);
        let top = points
            .filter_map(|(_, value)| *value)
            .reduce(f64::max)
            .map(axis_top);
        let latest = |line: &Line| line.points.last()?.1.map(self.format);
        html! {
            section.card.chart {
                div.heading {
                    h2 { (self.title) }
                    ul.legend {
                        @for line in &self.lines {
                            li {
                                span class={ "swatch " (line.class) } {}
                                (line.name) " " b { (latest(line).as_deref().unwrap_or("–")) }
                            }
                        }
                    }
                }
                @match top {
                    Some(top) => (self.plot(top)),
                    None => div.area.blank { (self.if_empty) },
                }
            }
        }
    }

    fn plot(&self, top: f64) -> Html {
        html! {
            div.area aria-hidden="true" {
                div.values { @for value in [top, top / 2.0, 0.0] { span { ((self.format)(value)) } } }
                svg viewBox="0 0 100 100" preserveAspectRatio="none" {
                    path.grid d="M0 0H100M0 50H100M0 100H100" {}
                    // The first line is drawn last, so that it covers an equal one.
                    @for line in self.lines.iter().rev() {
                        path class=(line.class) d=(self.path(line, top)) {}
                    }
                }
                div.times { span { (self.window.as_secs()) " s ago" } span { "now" } }
            }
        }
    }

    fn path(&self, line: &Line, top: f64) -> String {
        let mut path = String::new();
        let mut command = 'M';
        for (age, value) in &line.points {
            let Some(value) = value else {
                command = 'M';
                continue;
            };
            let x = 100.0 * (1.0 - age.div_duration_f64(self.window));
            let y = 100.0 * (1.0 - value / top);
            path += &format!("{command}{x:.2} {y:.1}");
            if command == 'M' {
                // A short stroke makes a point between two gaps visible.
                path += "h-.6h.6";
            }
            command = 'L';
        }
        path
    }
}

/// A round number at or above `highest`, whose half is round too.
fn axis_top(highest: f64) -> f64 {
    if highest <= 0.0 {
        return 1.0;
    }
    let unit = 10_f64.powf(highest.log10().floor());
    (highest / unit / 2.0).ceil() * 2.0 * unit
}

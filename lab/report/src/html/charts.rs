//! Latency and throughput over time, with a band for each fault. Their size does not grow with the
//! number of operations.

use anyhow::Result;
use maud::{Html, html};
use plotters::coord::Shift;
use plotters::coord::types::RangedCoordf64;
use plotters::prelude::*;

use super::palette::{SERIES, SERVED, fault_colors, series, swatch};
use crate::report::Report;
use crate::statistics::{latency, percentile};

const WIDTH: u32 = 1120;
const LATENCY_HEIGHT: u32 = 200;
const THROUGHPUT_HEIGHT: u32 = 150;
const MAX_BUCKETS: usize = 150;
/// With fewer operations per bucket, a rate or a percentile is mostly noise.
const MIN_BUCKET_SIZE: usize = 25;
/// The scatter plot shows one point per series in each cell of this grid: columns, then rows.
const GRID: (usize, usize) = (280, 50);
const INK: RGBColor = RGBColor(30, 50, 85);
const MUTED: RGBColor = RGBColor(95, 107, 124);
const RULE: RGBColor = RGBColor(226, 230, 236);

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Chart<'a, 'b> = ChartContext<'a, SVGBackend<'b>, Cartesian2d<RangedCoordf64, RangedCoordf64>>;

/// The operations that returned in one interval.
#[derive(Default)]
struct Bucket {
    /// The middle of the interval, in seconds.
    time: f64,
    /// Operations per second, by series.
    rates: [f64; SERIES.len()],
    served_latencies: Vec<u64>,
}

pub(super) fn render(report: &Report<'_>) -> Result<Html> {
    let mut buckets = buckets(report);
    let latency = svg(LATENCY_HEIGHT, |area| {
        draw_latency(area, report, &mut buckets)
    })?;
    let throughput = svg(THROUGHPUT_HEIGHT, |area| {
        draw_throughput(area, report, &buckets)
    })?;
    Ok(html! {
        section id="charts" {
            div class="heading" {
                h2 { "Latency" }
                div class="legend note" {
                    @for (name, color) in SERIES { span { (swatch("dot", color)) (name) } }
                    span { (swatch("line", INK)) "p99" }
                    @for (name, color) in fault_colors(report.run.history) {
                        span { (swatch("band", color)) (name) }
                    }
                }
            }
            figure role="img" aria-label="Latency over time" { (latency) }
            h2 { "Throughput" }
            figure role="img" aria-label="Operations per second over time" { (throughput) }
        }
    })
}

/// Plotters escapes the text that it draws.
fn svg(height: u32, draw: impl FnOnce(&Area<'_>) -> Result<()>) -> Result<Html> {
    let mut text = String::new();
    {
        let area = SVGBackend::with_string(&mut text, (WIDTH, height)).into_drawing_area();
        draw(&area)?;
        area.present()?;
    }
    Ok(Html::from_already_escaped(text))
}

/// Which of `cells` equal parts of the range from 0 to 1 holds `share`.
fn cell(share: f64, cells: usize) -> usize {
    ((share * cells as f64) as usize).min(cells - 1)
}

fn buckets(report: &Report<'_>) -> Vec<Bucket> {
    let (operations, length) = (
        &report.run.history.operations,
        report.length().as_secs_f64(),
    );
    let number = (operations.len() / MIN_BUCKET_SIZE).clamp(10, MAX_BUCKETS);
    let width = length / number as f64;
    let bucket = |index| Bucket {
        time: (index as f64 + 0.5) * width,
        ..Bucket::default()
    };
    let mut buckets: Vec<_> = (0..number).map(bucket).collect();
    // Final reads are not paced, so their rate would dwarf that of the load.
    for operation in operations.iter().filter(|operation| !operation.is_final) {
        let bucket = &mut buckets[cell(report.seconds(operation.returned) / length, number)];
        bucket.rates[series(operation)] += 1.0 / width;
        if series(operation) == SERVED {
            bucket.served_latencies.push(latency(operation));
        }
    }
    // The wait for the final reads is no outage.
    while buckets
        .pop_if(|bucket| bucket.rates == [0.0; SERIES.len()])
        .is_some()
    {}
    buckets
}

/// Draws the axes and the fault bands. The vertical axis gets at most `ticks` labels.
fn frame<'a, 'b>(
    area: &'a Area<'b>,
    report: &Report<'_>,
    (bottom, top): (f64, f64),
    ticks: usize,
    label: &dyn Fn(&f64) -> String,
) -> Result<Chart<'a, 'b>> {
    let font = ("sans-serif", 15).into_font().color(&MUTED);
    let mut chart = ChartBuilder::on(area)
        .margin_top(8)
        .margin_right(16)
        .x_label_area_size(24)
        .y_label_area_size(64)
        .build_cartesian_2d(0.0..report.length().as_secs_f64(), bottom..top)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .max_light_lines(0)
        .bold_line_style(RULE)
        .axis_style(RULE)
        .label_style(font.clone())
        .x_label_formatter(&|seconds| format!("{} s", *seconds as f32))
        .y_labels(ticks)
        .y_label_formatter(label)
        .draw()?;
    let (colors, mut labelled_until) = (fault_colors(report.run.history), 0);
    for fault in &report.run.history.faults {
        let (left, upper) = chart.backend_coord(&(report.seconds(fault.started), top));
        let (right, lower) = chart.backend_coord(&(report.seconds(fault.ended), bottom));
        let fill = colors[fault.name.as_str()].mix(0.15).filled();
        area.draw(&Rectangle::new(
            [(left, upper), (right.max(left + 2), lower)],
            fill,
        ))?;
        // The names of simultaneous faults stand side by side, as far as they fit.
        let start = left.max(labelled_until) + 4;
        let end = start + area.estimate_text_size(&fault.name, &font)?.0 as i32;
        if end <= right {
            area.draw_text(&fault.name, &font, (start, upper + 4))?;
            labelled_until = end;
        }
    }
    Ok(chart)
}

/// The vertical axis is the decimal logarithm of microseconds.
fn draw_latency(area: &Area<'_>, report: &Report<'_>, buckets: &mut [Bucket]) -> Result<()> {
    let (operations, length) = (
        &report.run.history.operations,
        report.length().as_secs_f64(),
    );
    let height = |micros: u64| (micros.max(1) as f64).log10();
    let bottom = operations
        .iter()
        .map(latency)
        .min()
        .map_or(0.0, height)
        .floor();
    let top = (operations.iter().map(latency).max().map_or(0.0, height) + 0.4).ceil();
    let label = |exponent: &f64| match exponent.round() as i32 {
        exponent @ ..3 => format!("{} µs", 10f64.powi(exponent)),
        exponent @ 3..6 => format!("{} ms", 10f64.powi(exponent - 3)),
        exponent => format!("{} s", 10f64.powi(exponent - 6)),
    };
    let mut chart = frame(
        area,
        report,
        (bottom, top),
        (top - bottom) as usize + 1,
        &label,
    )?;

    let mut grids = SERIES.map(|_| vec![None; GRID.0 * GRID.1]);
    for operation in operations {
        let (x, y) = (
            report.seconds(operation.returned),
            height(latency(operation)),
        );
        let (column, row) = (
            cell(x / length, GRID.0),
            cell((y - bottom) / (top - bottom), GRID.1),
        );
        grids[series(operation)][row * GRID.0 + column] = Some((x, y));
    }
    for (grid, (_, color)) in grids.into_iter().zip(SERIES) {
        let dot = |point| Circle::new(point, 2, color.mix(0.5).filled());
        chart.draw_series(grid.into_iter().flatten().map(dot))?;
    }
    // The line has a gap where nothing was served.
    for stretch in buckets.split_mut(|bucket| bucket.served_latencies.is_empty()) {
        let points = stretch.iter_mut().filter_map(|bucket| {
            let p99 = percentile(&mut bucket.served_latencies, 99)?;
            Some((bucket.time, height(p99.as_micros() as u64)))
        });
        chart.draw_series(LineSeries::new(points, INK))?;
    }
    Ok(())
}

fn draw_throughput(area: &Area<'_>, report: &Report<'_>, buckets: &[Bucket]) -> Result<()> {
    let highest = buckets
        .iter()
        .flat_map(|bucket| bucket.rates)
        .fold(1.0, f64::max);
    let label = |rate: &f64| match *rate as f32 {
        rate @ 1000.0.. => format!("{}k/s", rate / 1000.0),
        rate => format!("{rate}/s"),
    };
    let mut chart = frame(area, report, (0.0, highest * 1.25), 5, &label)?;
    for (index, (_, color)) in SERIES.into_iter().enumerate() {
        let points = buckets
            .iter()
            .map(|bucket| (bucket.time, bucket.rates[index]));
        if points.clone().any(|(_, rate)| rate > 0.0) {
            chart.draw_series(AreaSeries::new(points, 0.0, color.mix(0.2)).border_style(color))?;
        }
    }
    Ok(())
}

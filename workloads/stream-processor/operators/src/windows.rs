//! The bounds of time windows, in milliseconds.

use quorate_stream_sql::{Row, Value, Window};

/// The times with `start <= time < end`.
#[derive(Clone, Copy)]
pub(crate) struct Bounds {
    pub start: i64,
    pub end: i64,
}

impl Bounds {
    /// The watermark that closes the window.
    pub fn last(self) -> i64 {
        self.end - 1
    }

    /// Appends `window_start`, `window_end` and `window_time`.
    pub fn append_to(self, mut row: Row) -> Row {
        row.extend([self.start, self.end, self.last()].map(Value::from_millis));
        row
    }
}

/// The largest `offset + n * step` that is at most `time`.
pub(crate) fn align(time: i64, step: i64, offset: i64) -> i64 {
    time - (time - offset).rem_euclid(step)
}

/// The windows that contain `time` and are open at `watermark`, ordered by their ends.
pub(crate) fn open_windows(
    window: Window,
    time: i64,
    watermark: i64,
) -> impl Iterator<Item = Bounds> {
    let (size, step, last_start, slides) = match window {
        Window::Hop {
            size,
            slide,
            offset,
        } => (size, slide, align(time, slide, offset), true),
        Window::Cumulate { size, step, offset } => (size, step, align(time, size, offset), false),
        Window::Session { .. } => unreachable!("the bounds of a session depend on other rows"),
    };
    let last_end = last_start + size;
    let after = time.max(watermark.min(last_end) + 1);
    let ends = align(after, step, last_end) + step..=last_end;
    ends.step_by(step as usize).map(move |end| Bounds {
        start: if slides { end - size } else { last_start },
        end,
    })
}

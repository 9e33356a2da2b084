//! The columns of a query, and their roles as time attributes.

use crate::plan::Window;
use crate::types::{DataType, Field};

#[derive(Clone)]
pub(crate) struct Column {
    pub name: String,
    pub data_type: DataType,
    pub role: Role,
}

/// What a column says about time.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Role {
    Plain,
    EventTime,
    ProcessingTime,
    WindowStart(WindowTag),
    WindowEnd(WindowTag),
    WindowTime(WindowTag),
}

/// The windows to which a column refers.
#[derive(Clone, Copy, PartialEq)]
pub(crate) struct WindowTag {
    pub window: Window,
    pub event_time: bool,
    /// Whether `window_time` is a `TIMESTAMP_LTZ`.
    pub local_time_zone: bool,
}

impl Role {
    pub fn is_event_time(self) -> bool {
        matches!(
            self,
            Self::EventTime
                | Self::WindowTime(WindowTag {
                    event_time: true,
                    ..
                })
        )
    }

    pub fn window(self) -> Option<WindowTag> {
        match self {
            Self::WindowStart(tag) | Self::WindowEnd(tag) | Self::WindowTime(tag) => Some(tag),
            _ => None,
        }
    }
}

impl Column {
    pub fn new(name: &str, data_type: DataType) -> Self {
        Self {
            name: name.to_owned(),
            data_type,
            role: Role::Plain,
        }
    }

    pub fn field(&self) -> Field {
        Field::new(&self.name, self.data_type.clone())
    }
}

impl WindowTag {
    pub fn columns(self) -> [Column; 3] {
        let time = if self.local_time_zone {
            DataType::TimestampLtz(3)
        } else {
            DataType::Timestamp(3)
        };
        [
            (
                "window_start",
                DataType::Timestamp(3),
                Role::WindowStart(self),
            ),
            ("window_end", DataType::Timestamp(3), Role::WindowEnd(self)),
            ("window_time", time, Role::WindowTime(self)),
        ]
        .map(|(name, data_type, role)| Column {
            name: name.to_owned(),
            data_type,
            role,
        })
    }
}

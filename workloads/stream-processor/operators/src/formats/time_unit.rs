//! The units of dates and times that are written as numbers.

use quorate_stream_sql::time::TIMESTAMPS;

/// Debezium writes PostgreSQL's `infinity` and `-infinity` as numbers of at least this magnitude.
const INFINITE_DAYS: u64 = 2_000_000_000;
const INFINITE_TIME: u64 = 9_223_372_036_825_200_000;

/// The first or the last timestamp, which compares as an infinite one does.
pub(super) fn infinity(is_negative: bool) -> i64 {
    if is_negative {
        TIMESTAMPS.start
    } else {
        TIMESTAMPS.end - 1
    }
}

#[derive(Clone, Copy, Debug)]
pub(super) enum TimeUnit {
    Days,
    Millis,
    Micros,
    Nanos,
}

impl TimeUnit {
    /// The timestamp in microseconds, if Debezium writes an infinite date or time as this number.
    pub fn infinite_timestamp(self, number: i64) -> Option<i64> {
        let is_negative = match (self, number) {
            // Up to Debezium 3.6, these overflowed or were scaled. Snapshots have other dates.
            (Self::Days, -2_147_472_692 | -622_191_234) | (Self::Millis, 9_223_372_036_825_200) => {
                false
            }
            (Self::Days, -2_147_472_691 | -625_821_272)
            | (Self::Millis, -9_223_372_036_832_400) => true,
            (Self::Days, _) if number.unsigned_abs() >= INFINITE_DAYS => number < 0,
            _ if number.unsigned_abs() >= INFINITE_TIME => number < 0,
            _ => return None,
        };
        Some(infinity(is_negative))
    }

    /// The unit of an Avro logical type, such as `timestamp-micros`.
    pub fn of_logical_type(name: &str) -> Option<Self> {
        Some(match name.rsplit('-').next()? {
            "date" => Self::Days,
            "millis" => Self::Millis,
            "micros" => Self::Micros,
            "nanos" => Self::Nanos,
            _ => return None,
        })
    }

    /// The unit of a named type of Debezium or of Kafka Connect.
    pub fn of_connect_name(name: &str) -> Option<Self> {
        let packages = ["io.debezium.time.", "org.apache.kafka.connect.data."];
        Some(
            match packages.iter().find_map(|it| name.strip_prefix(it))? {
                "Date" => Self::Days,
                "Time" | "Timestamp" => Self::Millis,
                "MicroTime" | "MicroTimestamp" | "MicroDuration" => Self::Micros,
                "NanoTime" | "NanoTimestamp" | "NanoDuration" => Self::Nanos,
                _ => return None,
            },
        )
    }
}

//! Generates events in Nexmark's proportions: of 50 events, 1 is a person, 3 are auctions and 46 are
//! bids. Most of them refer to a few recent people and auctions.

use fastrand::Rng;

/// The rate in event time.
const EVENTS_PER_MILLISECOND: u64 = 10;
/// The events of one day.
pub const MAX_EVENTS: u64 = 86_400_000 * EVENTS_PER_MILLISECOND;
const ACTIVE_PEOPLE: u64 = 1000;
const OPEN_AUCTIONS: u64 = 100;
/// Every hundredth person or auction is hot until the next one appears.
const HOT_INTERVAL: u64 = 100;
const STATES: [&str; 6] = ["AZ", "CA", "ID", "OR", "WA", "WY"];

pub struct Events {
    rng: Rng,
    letters: String,
}

impl Events {
    pub fn new() -> Self {
        let mut rng = Rng::with_seed(1);
        Self {
            letters: (0..1 << 20).map(|_| rng.lowercase()).collect(),
            rng,
        }
    }

    pub fn event(&mut self, index: u64) -> String {
        let (rng, round) = (&mut self.rng, index / 50);
        let text = &self.letters[rng.usize(..self.letters.len() - 400)..];
        let ms = index / EVENTS_PER_MILLISECOND;
        let time = format!(
            "2026-01-01 {:02}:{:02}:{:02}.{:03}",
            ms / 3_600_000,
            ms / 60_000 % 60,
            ms / 1000 % 60,
            ms % 1000
        );
        let price = (100.0 * 10f64.powf(rng.f64() * 6.0)) as u64;
        let person = recent(rng, round, ACTIVE_PEOPLE, 0.75);
        match index % 50 {
            0 => format!(
                r#"{{"event_type":0,"ts":"{time}","person":{{"id":{round},"name":"{}","city":"{}","state":"{}","extra":"{}"}}}}"#,
                &text[..12],
                &text[12..20],
                STATES[rng.usize(..STATES.len())],
                &text[20..180]
            ),
            position @ 1..=3 => format!(
                r#"{{"event_type":1,"ts":"{time}","auction":{{"id":{},"seller":{person},"category":{},"reserve":{price},"extra":"{}"}}}}"#,
                round * 3 + position - 1,
                rng.u8(10..15),
                &text[..400]
            ),
            _ => format!(
                r#"{{"event_type":2,"ts":"{time}","bid":{{"auction":{},"bidder":{person},"price":{price},"extra":"{}"}}}}"#,
                recent(rng, round * 3 + 2, OPEN_AUCTIONS, 0.5),
                &text[..68]
            ),
        }
    }
}

fn recent(rng: &mut Rng, newest: u64, active: u64, hot_share: f64) -> u64 {
    if rng.f64() < hot_share {
        newest - newest % HOT_INTERVAL
    } else {
        rng.u64(newest.saturating_sub(active)..=newest)
    }
}

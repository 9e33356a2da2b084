//! The simulator's event trace: a hash of all events for determinism checks, optionally printed as text.

use crate::queue::Time;

/// The trace of one simulation.
#[derive(Debug)]
pub struct Trace {
    hash: u64,
    events: u64,
    print: bool,
}

impl Trace {
    /// Creates a trace. With `print`, events are also written to stdout.
    pub fn new(print: bool) -> Self {
        Trace {
            hash: 0xcbf2_9ce4_8422_2325,
            events: 0,
            print,
        }
    }

    /// Records an event. `what` is hashed, and `describe` is called only when printing.
    pub fn event(&mut self, at: Time, what: &[u64], describe: impl FnOnce() -> String) {
        self.events += 1;
        self.mix(at);
        for number in what {
            self.mix(*number);
        }
        if self.print {
            println!("{:>10.3} ms  {}", at as f64 / 1000.0, describe());
        }
    }

    /// The hash so far.
    pub fn hash(&self) -> u64 {
        self.hash
    }

    /// How many events there were.
    pub fn events(&self) -> u64 {
        self.events
    }

    fn mix(&mut self, number: u64) {
        self.hash = (self.hash ^ number)
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .rotate_left(29);
    }
}

/// A hash of bytes, for [`Trace::event`] and for comparing entries.
pub fn fingerprint(bytes: &[u8]) -> u64 {
    let mut hash = 0xcbf2_9ce4_8422_2325u64 ^ bytes.len() as u64;
    let (chunks, remainder) = bytes.as_chunks();
    for chunk in chunks {
        hash = (hash ^ u64::from_be_bytes(*chunk))
            .wrapping_mul(0x9e37_79b9_7f4a_7c15)
            .rotate_left(29);
    }
    for byte in remainder {
        hash = (hash ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
    }
    hash ^ hash >> 32
}

//! Chooses increment amounts so that the checker can tell from a counter's value which increments were applied.

use super::history::{Tag, Tags};

/// The most increments per counter. Their tags are below this.
pub const MAX_INCREMENTS: u64 = 30;

/// Each increment is one digit of the counter in base 4, so an increment that is applied twice does not look like another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CounterAmounts {
    /// Powers of 4.
    Positive,
    /// Powers of -4.
    Signed,
}

impl CounterAmounts {
    /// The amount of the increment with this tag.
    #[must_use]
    pub fn amount(self, tag: Tag) -> i64 {
        assert!(tag < MAX_INCREMENTS, "tag {tag} is too high for a counter");
        self.base().pow(tag as u32)
    }

    /// The increments that add up to `value`. `None` if there are none, as when one was applied or subtracted twice.
    #[must_use]
    pub fn tags(self, value: i128) -> Option<Tags> {
        self.tags_with_repeats(value, &Tags::new())
    }

    /// Like [`Self::tags`], if some increments may have been applied twice.
    #[must_use]
    pub fn tags_with_repeats(self, mut value: i128, may_repeat: &Tags) -> Option<Tags> {
        let mut tags = Tags::new();
        for tag in 0..MAX_INCREMENTS {
            let digit = value.rem_euclid(4);
            match digit {
                0 => {}
                1 => tags.extend([tag]),
                2 if may_repeat.contains(&tag) => tags.extend([tag]),
                _ => return None,
            }
            value = (value - digit) / i128::from(self.base());
        }
        (value == 0).then_some(tags)
    }

    fn base(self) -> i64 {
        match self {
            Self::Positive => 4,
            Self::Signed => -4,
        }
    }
}

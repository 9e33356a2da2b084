//! The value of `notify-keyspace-events`: one letter per class of keyspace notifications.

use std::fmt;
use std::str::FromStr;

const LETTERS: &str = "g$lshzxetdnKEm";
/// `A` stands for the first ten letters.
const ALL: u16 = (1 << 10) - 1;

/// The keyspace notifications to publish.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EventClasses(u16);

impl EventClasses {
    pub(crate) fn has(self, letter: char) -> bool {
        LETTERS
            .find(letter)
            .is_some_and(|bit| self.0 >> bit & 1 == 1)
    }
}

impl FromStr for EventClasses {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let bits = |letter| {
            if letter == 'A' {
                Some(ALL)
            } else {
                LETTERS.find(letter).map(|bit| 1 << bit)
            }
        };
        let all = text
            .chars()
            .try_fold(0, |all, letter| Some(all | bits(letter)?));
        all.map(Self)
            .ok_or("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.")
    }
}

impl fmt::Display for EventClasses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let letters: String = LETTERS.chars().filter(|letter| self.has(*letter)).collect();
        f.write_str(&letters.replace(&LETTERS[..ALL.count_ones() as usize], "A"))
    }
}

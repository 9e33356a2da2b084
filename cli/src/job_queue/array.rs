//! The value of `submit --array`, in Slurm's syntax.

use std::collections::BTreeSet;
use std::str::FromStr;

/// Bounds the request. The schedulers enforce the limit on a workflow.
const MAX_ITEMS: usize = 100_000;
const SYNTAX: &str = "write numbers and ascending ranges, such as 1-100, 1,3,10-20:2 or 1-100%20";

/// The items of a job array, and how many may run at once.
#[derive(Clone, Debug)]
pub(super) struct JobArray {
    pub items: Vec<String>,
    pub parallelism: Option<u64>,
}

impl FromStr for JobArray {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let number = |text: &str| text.trim().parse::<u64>().map_err(|_| SYNTAX);
        let (ranges, parallelism) = match text.split_once('%') {
            Some((ranges, limit)) => (ranges, Some(number(limit)?)),
            None => (text, None),
        };
        if parallelism == Some(0) {
            return Err("the limit after % must be at least 1");
        }
        let mut numbers = BTreeSet::new();
        for range in ranges.split(',') {
            let (first, rest) = range.split_once('-').unwrap_or((range, range));
            let (last, step) = rest.split_once(':').unwrap_or((rest, "1"));
            let (first, last, step) = (number(first)?, number(last)?, number(step)?);
            if first > last || step == 0 {
                return Err(SYNTAX);
            }
            numbers.extend((first..=last).step_by(step as usize).take(MAX_ITEMS + 1));
            if numbers.len() > MAX_ITEMS {
                return Err("it has more items than a workflow may have jobs");
            }
        }
        let items = numbers.iter().map(u64::to_string).collect();
        Ok(Self { items, parallelism })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lists_ranges_and_steps_give_each_item_once() {
        let array: JobArray = "7,0-2,2,10-15:2%20".parse().unwrap();
        assert_eq!(array.items.join(" "), "0 1 2 7 10 12 14");
        assert_eq!(array.parallelism, Some(20));
        for text in [
            "",
            "3-1",
            "1-",
            "-1",
            "1:2",
            "1-5:0",
            "1%0",
            "1%",
            "0-99999999999",
        ] {
            assert!(text.parse::<JobArray>().is_err(), "{text}");
        }
    }
}

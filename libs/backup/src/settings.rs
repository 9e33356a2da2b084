//! Refuses a restore into a resource whose settings would keep less data than the original's did.

use anyhow::{Result, ensure};
use quorate_wire::{DataSetting, DataSettings};

/// Fails with every setting that is reduced and not `accepted`. A setting that `current` lacks does
/// not apply to the new resource.
pub fn compare_settings(
    stored: &DataSettings,
    current: &DataSettings,
    accepted: &[String],
) -> Result<()> {
    let reduced: Vec<_> = stored
        .iter()
        .filter(|(field, _)| !accepted.contains(field))
        .filter_map(|(field, stored)| {
            Some(format!(
                "{field} {}",
                reduction(stored, current.get(field)?)?
            ))
        })
        .collect();
    // The list comes last, because a long message is cut off.
    ensure!(
        reduced.is_empty(),
        "the spec may drop some of its data. Set these fields as they were, or list them in \
         restoreFrom.acceptChanges: {}",
        reduced.join("; ")
    );
    Ok(())
}

fn reduction(stored: &DataSetting, current: &DataSetting) -> Option<String> {
    use DataSetting::{Limit, Names};
    match (stored, current) {
        (
            Limit {
                amount: needed,
                text: was,
            },
            Limit { amount, text },
        ) => (amount < needed).then(|| format!("was {was}, and is {text}")),
        (Names(needed), Names(names)) => {
            let missing: Vec<_> = needed.difference(names).map(String::as_str).collect();
            (!missing.is_empty()).then(|| format!("lacks {}", missing.join(", ")))
        }
        _ => Some("has another form in this version".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings(amount: u64, names: &[&str]) -> DataSettings {
        let text = amount.to_string();
        let names = names.iter().map(ToString::to_string).collect();
        DataSettings::from([
            ("memory".into(), DataSetting::Limit { amount, text }),
            ("tables".into(), DataSetting::Names(names)),
        ])
    }

    #[test]
    fn only_a_reduction_that_is_not_accepted_is_refused() {
        let stored = settings(2, &["a", "b"]);
        let less = settings(1, &["a", "c"]);
        compare_settings(&stored, &stored, &[]).unwrap();
        compare_settings(&stored, &settings(3, &["a", "b", "c"]), &[]).unwrap();
        compare_settings(&DataSettings::new(), &less, &[]).unwrap();
        let error = |accepted: &[String]| {
            compare_settings(&stored, &less, accepted)
                .unwrap_err()
                .to_string()
        };
        assert!(error(&[]).ends_with(": memory was 2, and is 1; tables lacks b"));
        assert!(error(&["memory".into()]).ends_with(": tables lacks b"));
    }
}

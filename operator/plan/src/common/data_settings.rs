//! Builds the entries of [`quorate_wire::DataSettings`]. Backups store their fields and names, so
//! the wording of neither may change.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use quorate_api::quantity;
use quorate_wire::DataSetting;

type Entry = (String, DataSetting);

/// A limit. An absent or negative one is unlimited.
pub(crate) fn limit(field: &str, value: impl Into<Option<i64>>) -> Entry {
    let value: Option<i64> = value.into();
    let amount = value.and_then(|it| u64::try_from(it).ok());
    ranked(
        field,
        amount.unwrap_or(u64::MAX),
        value.map_or("unset".into(), |it| it.to_string()),
    )
}

/// A size. Validation reports one that does not parse.
pub(crate) fn size(field: &str, value: &Quantity) -> Entry {
    let bytes = quantity::whole(value).unwrap_or(0);
    ranked(field, bytes.try_into().unwrap_or(u64::MAX), value.0.clone())
}

/// A value that keeps more data the larger `amount` is.
pub(crate) fn ranked(field: &str, amount: u64, text: String) -> Entry {
    (field.into(), DataSetting::Limit { amount, text })
}

pub(crate) fn names(field: &str, names: impl IntoIterator<Item = String>) -> Entry {
    (
        field.into(),
        DataSetting::Names(names.into_iter().collect()),
    )
}

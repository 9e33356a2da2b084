//! Parses and formats Kubernetes quantities (`10Gi`, `500m`, `1e3`) for the CRDs.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use schemars::{Schema, SchemaGenerator, json_schema};

/// The `maxLength` of a size in a schema.
pub const MAX_SIZE_CHARS: u64 = 24;

const BILLION: u128 = 1_000_000_000;

/// The value in billionths. `None` if it is invalid, negative or overflows.
pub fn nanos(quantity: &Quantity) -> Option<u128> {
    quorate_wire::quantity::nanos(&quantity.0)
}

/// The value in whole units (bytes, of a size), rounded up as Kubernetes does.
pub fn whole(quantity: &Quantity) -> Option<u128> {
    nanos(quantity).map(|nanos| nanos.div_ceil(BILLION))
}

/// The shortest exact form, such as `200m` for `0.2` and `512Mi` for `536870912`. Equal amounts get the same text, so respelling
/// one does not change the pod template and restart pods. An invalid quantity is returned unchanged.
pub fn canonical(quantity: &Quantity) -> Quantity {
    let Some(nanos) = nanos(quantity) else {
        return quantity.clone();
    };
    Quantity(quorate_wire::quantity::format(nanos))
}

/// The schema of a size. A string alone, not upstream's integer or string: CEL can compare it without a cast.
pub(crate) fn size_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({ "type": "string", "maxLength": MAX_SIZE_CHARS })
}

/// The schema of a map of quantities, without upstream's 3 KB of documentation.
pub(crate) fn map_schema(_: &mut SchemaGenerator) -> Schema {
    json_schema!({
        "type": "object",
        "maxProperties": 16,
        "additionalProperties": { "x-kubernetes-int-or-string": true },
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Option<u128> {
        nanos(&Quantity(text.into()))
    }

    #[test]
    fn every_suffix_scales() {
        let one = 1_000_000_000_u128;
        let table = [
            ("1", one),
            ("+1", one),
            ("1.5", 1_500_000_000),
            (".5", 500_000_000),
            ("1.", one),
            ("1n", 1),
            ("1u", 1_000),
            ("500m", one / 2),
            ("1k", one * 1_000),
            ("1M", one * 1_000_000),
            ("1Ki", one * 1024),
            ("1.5Gi", one * 1024 * 1024 * 1536),
            ("1e3", one * 1_000),
            ("1E3", one * 1_000),
            ("1e-3", 1_000_000),
            ("1E", one * 1_000_000_000_000_000_000),
            ("0.1n", 1),
        ];
        for (text, nanos) in table {
            assert_eq!(of(text), Some(nanos), "{text}");
        }
        assert_eq!(whole(&Quantity("1500m".into())), Some(2));
    }

    #[test]
    fn equal_quantities_have_one_canonical_form() {
        for (text, written) in [
            ("0.2", "200m"),
            ("200m", "200m"),
            ("1000m", "1"),
            ("1e3", "1k"),
            ("0", "0"),
            ("0Gi", "0"),
            ("536870912", "512Mi"),
            ("0.5Gi", "512Mi"),
            ("10240Mi", "10Gi"),
            ("20G", "20G"),
            ("1024", "1Ki"),
            ("1.5", "1500m"),
            ("+1n", "1n"),
            ("large", "large"),
        ] {
            let canonical = canonical(&Quantity(text.into()));
            assert_eq!(canonical.0, written, "{text}");
            assert_eq!(nanos(&canonical), of(text), "{text}");
        }
    }

    #[test]
    fn invalid_quantities_are_rejected() {
        for text in [
            "",
            ".",
            "-1",
            "1 Gi",
            "1GB",
            "Gi",
            "1.2.3",
            "1e",
            "1e99",
            "ten",
            "1.0000000001",
            "999999999999999999999999999999999999999999",
        ] {
            assert_eq!(of(text), None, "{text}");
        }
    }
}

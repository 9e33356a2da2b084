//! Dynamic metadata for Envoy's access logs and filters: the request's descriptors, in the format of envoyproxy/ratelimit.

use crate::proto::rate_limit_descriptor::RateLimitOverride;
use crate::proto::value::Kind;
use crate::proto::{ListValue, RateLimitDescriptor, RateLimitRequest, Struct, Value};

fn value(kind: Kind) -> Value {
    Value { kind: Some(kind) }
}

fn list(values: impl Iterator<Item = Kind>) -> Kind {
    Kind::ListValue(ListValue {
        values: values.map(value).collect(),
    })
}

fn fields(fields: impl IntoIterator<Item = (&'static str, Option<Kind>)>) -> Struct {
    let there = fields.into_iter();
    let there = there.filter_map(|(name, kind)| Some((name.to_owned(), value(kind?))));
    Struct {
        fields: there.collect(),
    }
}

/// The metadata for a request.
pub fn of(request: &RateLimitRequest) -> Struct {
    let descriptors = request.descriptors.iter();
    let hits = Some(request.hits_addend).filter(|hits| *hits > 0);
    fields([
        ("domain", Some(Kind::StringValue(request.domain.clone()))),
        (
            "descriptors",
            Some(list(
                descriptors.map(|it| Kind::StructValue(descriptor(it))),
            )),
        ),
        (
            "hitsAddend",
            hits.map(|hits| Kind::NumberValue(hits.into())),
        ),
    ])
}

fn descriptor(descriptor: &RateLimitDescriptor) -> Struct {
    let entries = descriptor.entries.iter();
    let entries = entries.map(|entry| Kind::StringValue(format!("{}={}", entry.key, entry.text())));
    let hits = descriptor.hits_addend.as_ref();
    fields([
        ("entries", Some(list(entries))),
        ("limit", descriptor.limit.as_ref().map(limit)),
        (
            "hitsAddend",
            hits.map(|it| Kind::NumberValue(it.value as f64)),
        ),
    ])
}

fn limit(limit: &RateLimitOverride) -> Kind {
    let (count, unit) = (limit.requests_per_unit, limit.unit().as_str_name());
    let multiplier = limit.unit_multiplier.as_ref();
    let multiplier = multiplier.map(|it| format!(" unit_multiplier:{{value:{}}}", it.value));
    let multiplier = multiplier.unwrap_or_default();
    Kind::StringValue(format!("requests_per_unit:{count} unit:{unit}{multiplier}"))
}

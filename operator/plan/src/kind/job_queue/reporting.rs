//! Validates the webhooks and the prices of a JobQueue.

use std::collections::{BTreeMap, BTreeSet};

use quorate_api::{JobQueueSpec, quantity};
use quorate_wire::job_queue::{Amounts, Webhook};

use crate::common::check::{ValidationErrors, is_dns_subdomain};
use crate::common::endpoint::locate;

const MAX_PRICE: u64 = 1_000_000;

pub(super) fn webhooks(spec: &JobQueueSpec, errors: &mut ValidationErrors) -> Vec<Webhook> {
    let mut seen = BTreeSet::new();
    let webhooks = spec.webhooks.iter().enumerate().map(|(at, webhook)| {
        let field = |name: &str| format!("spec.webhooks[{at}].{name}");
        if !seen.insert(&webhook.name) {
            errors.add(field("name"), format!("{} is listed twice", webhook.name));
        }
        if !webhook.url.as_deref().is_none_or(is_http_url) {
            errors.add(
                field("url"),
                "must be an http or https URL without credentials",
            );
        }
        if !webhook.url_secret.as_deref().is_none_or(is_dns_subdomain) {
            errors.add(field("urlSecret"), "must be the name of a Secret");
        }
        for name in &webhook.tenants {
            if spec.tenants.iter().all(|tenant| tenant.name != *name) {
                errors.add(
                    field("tenants"),
                    format!("{name:?} is not one of spec.tenants"),
                );
            }
        }
        Webhook {
            name: webhook.name.clone(),
            url: webhook.url.clone(),
            url_secret: webhook.url_secret.clone(),
            tenants: webhook.tenants.clone(),
        }
    });
    webhooks.collect()
}

fn is_http_url(url: &str) -> bool {
    matches!(url.split_once("://"), Some(("http" | "https", _)))
        && url.bytes().all(|byte| byte.is_ascii_graphic())
        && locate(url).is_some()
}

/// The hourly prices in millionths.
pub(super) fn prices(spec: &JobQueueSpec, errors: &mut ValidationErrors) -> BTreeMap<String, u64> {
    let mut prices = BTreeMap::new();
    for (name, price) in spec.pricing.iter().flat_map(|pricing| &pricing.per_hour) {
        if let Err(message) = Amounts::parse([(name.as_str(), "0")]) {
            errors.add("spec.pricing.perHour", message);
            continue;
        }
        let millionths = quantity::nanos(price)
            .filter(|nanos| nanos.is_multiple_of(1000))
            .and_then(|nanos| u64::try_from(nanos / 1000).ok())
            .filter(|millionths| *millionths <= MAX_PRICE * 1_000_000);
        match millionths {
            Some(millionths) => _ = prices.insert(name.clone(), millionths),
            None => errors.add(
                format!("spec.pricing.perHour.{name}"),
                format!("must be a price from 0 to {MAX_PRICE} with at most 6 decimals, such as \"0.04\""),
            ),
        }
    }
    prices
}

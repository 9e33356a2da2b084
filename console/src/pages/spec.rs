//! A resource's spec and status as YAML, without credentials.

use anyhow::{Result, anyhow};
use maud::{Html, html};

use crate::page::Page;
use crate::widgets::{card, text_block};

pub(super) async fn render(page: &Page) -> Result<Html> {
    let mut resource = page.resource().clone();
    page.redactor().await.document(&mut resource);
    let part = |title: &str, field: &str| {
        let yaml = serde_saphyr::to_string(&resource[field]);
        let yaml = yaml.map_err(|error| anyhow!("cannot write YAML: {error}"))?;
        anyhow::Ok(card(title, text_block(title, &yaml)))
    };
    Ok(html! { div.columns { (part("Spec", "spec")?) (part("Status", "status")?) } })
}

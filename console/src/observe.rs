//! The static pages that the Prometheus of `quorate up --observe` serves under `/user/`: the
//! dashboards and the runbooks. Alerts link to them, so they need no token.

use std::path::Path;
use std::{fs, io};

use maud::{Html, html};

use crate::assets::ASSETS;
use crate::document::{brand, skeleton};
use crate::pages::objectives::range_field;
use crate::runbooks;

/// Writes the pages and their assets. The caller adds `plots.json`.
pub fn write_observe_pages(folder: &Path) -> io::Result<()> {
    let write = |name: &str, content: &str| fs::write(folder.join(name), content);
    fs::create_dir_all(folder.join("assets"))?;
    fs::create_dir_all(folder.join("runbooks"))?;
    for (name, _, content) in ASSETS {
        write(&format!("assets/{name}"), content)?;
    }
    let dashboards = html! {
        h1 { "Dashboards" }
        nav.tabs #resources aria-label="Resources" {}
        div.toolbar { (range_field(None)) span.muted #status role="status" {} }
        div.stack #alerts {}
        div #dashboard {}
    };
    write(
        "index.html",
        &page("Dashboards", ".", Some("observe.js"), dashboards),
    )?;
    write(
        "runbooks/index.html",
        &page("Runbooks", "..", None, runbooks::index(".")),
    )?;
    for alert in runbooks::alerts() {
        let runbook = runbooks::article(alert).expect("the alert is listed");
        write(
            &format!("runbooks/{alert}.html"),
            &page(alert, "..", None, runbook),
        )?;
    }
    Ok(())
}

fn page(title: &str, base: &str, script: Option<&str>, main: Html) -> String {
    let body = html! {
        header.top {
            (brand(base))
            nav aria-label="Sections" {
                a href={ (base) "/" } { "Dashboards" }
                a href={ (base) "/runbooks/" } { "Runbooks" }
                a href="/" { "Prometheus" }
            }
        }
        main { (main) }
    };
    skeleton(title, base, script, body)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::runbooks::link_runbooks;

    #[test]
    fn every_runbook_is_served_at_the_url_in_its_alert() {
        let folder = tempfile::tempdir().unwrap();
        write_observe_pages(folder.path()).unwrap();
        let runbooks = folder.path().join("runbooks");
        let index = fs::read_to_string(runbooks.join("index.html")).unwrap();
        for source in fs::read_dir("../docs/runbooks").unwrap() {
            let source = source.unwrap().path();
            let alert = source.file_stem().unwrap().to_str().unwrap();
            let mut group = json!({ "rules": [{ "record": "a" }, { "alert": alert }] });
            link_runbooks(&mut group, runbooks.to_str().unwrap());
            assert_eq!(group["rules"][0], json!({ "record": "a" }));
            let url = group["rules"][1]["annotations"]["runbook_url"]
                .as_str()
                .unwrap();
            let html =
                fs::read_to_string(url).unwrap_or_else(|_| panic!("add {alert} to RUNBOOKS"));
            assert!(html.contains(&format!("<h1>{alert}</h1>")), "{html}");
            assert!(index.contains(&format!("\"./{alert}.html\"")));
        }
    }
}

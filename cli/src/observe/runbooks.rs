//! The runbooks (one troubleshooting page per Prometheus alert) of `docs/runbooks`, embedded in the binary and served as HTML by
//! `quorate up --observe`.

use std::path::Path;
use std::{fs, io};

use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd, html};
use serde_json::Value;

macro_rules! runbooks {
    ($($alert:literal),+ $(,)?) => {
        &[$(($alert, include_str!(concat!("../../../docs/runbooks/", $alert, ".md")))),+]
    };
}

/// Each alert's name and its runbook in Markdown.
const RUNBOOKS: &[(&str, &str)] = runbooks![
    "QuorateBackupOverdue",
    // A member's TLS certificate expires soon.
    "QuorateCertificateEnds",
    // A member rejects connections at its connection limit.
    "QuorateClientsRefused",
    // Partitions are offline: corrupt, unwritable or without a leader.
    "QuorateDataOffline",
    // A member's disk is slow or stalled.
    "QuorateDiskAils",
    // A volume is predicted to be full within four days.
    "QuorateDiskFills",
    // A volume is almost out of free space.
    "QuorateDiskFull",
    "QuorateHashMismatch",
    "QuorateLoadShed",
    // A Raft follower lags far behind the leader.
    "QuorateMemberLags",
    // Fewer members are up than the spec asks for.
    "QuorateMembersMissing",
    // The Raft group has no leader.
    "QuorateNoLeader",
    // The operator's reconciles keep failing.
    "QuorateOperatorFails",
    // No operator holds the leader lease.
    "QuorateOperatorGone",
    "QuorateOutputStale",
    // A consumer group has unassigned partitions.
    "QuoratePartitionsUnread",
    // Tombstones cannot be pruned, because a member is unreachable.
    "QuoratePruningStalled",
    "QuorateQueueStalled",
    "QuorateRangesUnavailable",
    "QuorateRangesUnderReplicated",
    // Replication lag between regions burns its error budget too fast.
    "QuorateRegionsDiverge",
    // The error rate burns the availability error budget too fast.
    "QuorateRequestsFail",
    // Slow requests burn the latency error budget too fast.
    "QuorateRequestsSlow",
    // A canary rollout awaits a manual decision.
    "QuorateRolloutAsks",
    "QuorateStreamHalted",
    // Prometheus scrapes no member of the resource.
    "QuorateUnseen",
    // An upgrade has been incomplete for 6 hours.
    "QuorateUpgradeWaits",
    "QuorateWorkerUnhealthy",
];

const STYLE: &str = ":root { color-scheme: light dark } \
    body { max-width: 55rem; margin: 1rem auto; padding: 0 1rem; font: 15px/1.5 system-ui, sans-serif } \
    th, td { padding: .2rem .6rem; text-align: left } \
    pre { overflow-x: auto; padding: .6rem; background: #8882 }";

/// Writes `ALERT.html` for every runbook, and an index.
pub(super) fn write(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    let mut index = String::from("<h1>Runbooks</h1><ul>");
    for (alert, markdown) in RUNBOOKS {
        fs::write(
            folder.join(format!("{alert}.html")),
            page(alert, &render(markdown)),
        )?;
        index += &format!("<li><a href=\"{alert}.html\">{alert}</a>");
    }
    fs::write(
        folder.join("index.html"),
        page("Runbooks", &(index + "</ul>")),
    )
}

/// Sets `runbook_url` on the alerts of a rule group. `base` is the URL of the folder given to [`write`].
pub(super) fn link(group: &mut Value, base: &str) {
    for rule in group["rules"].as_array_mut().into_iter().flatten() {
        if let Some(alert) = rule["alert"].as_str() {
            rule["annotations"]["runbook_url"] = format!("{base}/{alert}.html").into();
        }
    }
}

fn page(title: &str, body: &str) -> String {
    format!(
        "<!doctype html><html lang=\"en\"><meta charset=\"utf-8\"><title>{title}</title><style>{STYLE}</style>\
         <nav><a href=\"../\">Plots and alerts</a> | <a href=\"./\">Runbooks</a></nav>{body}</html>\n"
    )
}

/// Renders Markdown. Raw HTML, such as the placeholder `<name>`, is shown as text.
fn render(markdown: &str) -> String {
    let mut manual_page = None;
    let events = Parser::new_ext(markdown, Options::ENABLE_TABLES).filter_map(|mut event| {
        match &mut event {
            Event::Html(text) | Event::InlineHtml(text) => return Some(Event::Text(text.clone())),
            Event::Start(Tag::Link { dest_url, .. }) if !dest_url.contains("://") => {
                // Only runbooks are served, so other pages of the manual are named instead.
                if let Some(page) = dest_url.strip_prefix("../") {
                    manual_page = Some(format!(" (docs/{page})"));
                    return None;
                }
                *dest_url = dest_url.replace(".md", ".html").into();
            }
            Event::End(TagEnd::Link) if manual_page.is_some() => {
                return manual_page.take().map(|page| Event::Text(page.into()));
            }
            _ => {}
        }
        Some(event)
    });
    let mut body = String::new();
    html::push_html(&mut body, events);
    body
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_runbook_is_served_at_the_url_in_its_alert() {
        let folder = tempfile::tempdir().unwrap();
        write(folder.path()).unwrap();
        let index = fs::read_to_string(folder.path().join("index.html")).unwrap();
        let sources = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/runbooks");
        for source in fs::read_dir(sources).unwrap() {
            let source = source.unwrap().path();
            let alert = source.file_stem().unwrap().to_str().unwrap();
            let mut group = json!({ "rules": [{ "record": "a" }, { "alert": alert }] });
            link(&mut group, folder.path().to_str().unwrap());
            assert_eq!(group["rules"][0], json!({ "record": "a" }));
            let url = group["rules"][1]["annotations"]["runbook_url"]
                .as_str()
                .unwrap();
            let html =
                fs::read_to_string(url).unwrap_or_else(|_| panic!("add {alert} to RUNBOOKS"));
            assert!(html.contains(&format!("<h1>{alert}</h1>")), "{html}");
            assert!(index.contains(&format!("\"{alert}.html\"")));
        }
    }

    #[test]
    fn html_stays_text() {
        for markdown in [
            "a <b>",
            "<b>\n",
            "`<b>`",
            "```sh\n<b>\n```",
            "[<b>](../a.md)",
        ] {
            let html = render(markdown);
            assert!(
                html.contains("&lt;b&gt;") && !html.contains("<b>"),
                "{html}"
            );
        }
    }

    #[test]
    fn lists_and_tables_are_rendered() {
        let html = render("- a\n\n|b|\n|-|\n|c|\n");
        assert!(
            html.contains("<li>a</li>") && html.contains("<td>c</td>"),
            "{html}"
        );
    }

    #[test]
    fn only_served_and_external_pages_are_linked() {
        let links = "<p>b (docs/b.md#c) or <a href=\"A.html\">a</a></p>\n";
        assert_eq!(render("[b](../b.md#c) or [a](A.md)"), links);
        assert!(render("[a](https://example.com/a.md)").contains("/a.md\""));
    }
}

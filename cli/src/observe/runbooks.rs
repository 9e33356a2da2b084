//! The runbooks (one troubleshooting page per Prometheus alert) of `docs/runbooks`, embedded in the binary and served as HTML by
//! `quorate up --observe`.

use std::path::Path;
use std::{fs, io};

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
    // A consumer group has unassigned partitions.
    "QuoratePartitionsUnread",
    // Tombstones cannot be pruned, because a member is unreachable.
    "QuoratePruningStalled",
    "QuorateQueueStalled",
    // Replication lag between regions burns its error budget too fast.
    "QuorateRegionsDiverge",
    // The error rate burns the availability error budget too fast.
    "QuorateRequestsFail",
    // Slow requests burn the latency error budget too fast.
    "QuorateRequestsSlow",
    // A canary rollout awaits a manual decision.
    "QuorateRolloutAsks",
    // Prometheus scrapes no member of the resource.
    "QuorateUnseen",
    // An upgrade has been incomplete for 6 hours.
    "QuorateUpgradeWaits",
];

const STYLE: &str = ":root { color-scheme: light dark } \
    body { max-width: 55rem; margin: 1rem auto; padding: 0 1rem; font: 15px/1.5 system-ui, sans-serif } \
    p { white-space: pre-line } pre { overflow-x: auto; padding: .6rem; background: #8882 }";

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

/// Renders headings, fenced code, links and inline code. Other Markdown stays as it is written.
fn render(markdown: &str) -> String {
    let escaped = markdown.replace('&', "&amp;").replace('<', "&lt;");
    let mut html = String::new();
    for (position, part) in escaped.split("```").enumerate() {
        if position % 2 == 1 {
            let code = part.split_once('\n').map_or(part, |(_language, code)| code);
            html += &format!("<pre>{code}</pre>");
            continue;
        }
        for block in part.split("\n\n").map(str::trim) {
            html += &match block.split_once(' ') {
                None if block.is_empty() => continue,
                Some(("#", title)) => format!("<h1>{title}</h1>"),
                Some(("##", title)) => format!("<h2>{title}</h2>"),
                _ => format!("<p>{}</p>", inline_code(&plain_links(block))),
            };
        }
    }
    html
}

/// Links to other runbooks. The rest of the manual is not served, so its pages are named instead.
fn plain_links(mut text: &str) -> String {
    let mut html = String::new();
    while let Some((before, rest)) = text.split_once("](")
        && let Some((before, label)) = before.rsplit_once('[')
        && let Some((target, rest)) = rest.split_once(')')
    {
        html += &match target.strip_prefix("../") {
            Some(page) => format!("{before}{label} (docs/{page})"),
            None => format!(
                "{before}<a href=\"{}\">{label}</a>",
                target.replace(".md", ".html")
            ),
        };
        text = rest;
    }
    html + text
}

fn inline_code(text: &str) -> String {
    let parts = text.split('`').enumerate();
    let parts = parts.map(|(position, part)| match position % 2 {
        0 => part.to_owned(),
        _ => format!("<code>{part}</code>"),
    });
    parts.collect()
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
    fn markdown_is_escaped_and_code_is_kept() {
        let html = render("## Diagnosis\n\nRun `a <b>`.\n\n```sh\n# c\n\nd && e\n```\n");
        let expected =
            "<h2>Diagnosis</h2><p>Run <code>a &lt;b></code>.</p><pre># c\n\nd &amp;&amp; e\n</pre>";
        assert_eq!(html, expected);
        let links = "<p><a href=\"A.html\">a</a> or b (docs/b.md#c)</p>";
        assert_eq!(render("[a](A.md) or [b](../b.md#c)"), links);
    }
}

//! The runbooks of `docs/runbooks`, one troubleshooting page per alert, embedded in the binary.

use maud::{Html, html};
use pulldown_cmark::{Event, Options, Parser, Tag, TagEnd};
use serde_json::Value;

macro_rules! runbooks {
    ($($alert:literal),+ $(,)?) => {
        &[$(($alert, include_str!(concat!("../../docs/runbooks/", $alert, ".md")))),+]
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
    "QuorateDataReset",
    "QuorateDegraded",
    // A member's disk is slow or stalled.
    "QuorateDiskAils",
    // A volume is predicted to be full within four days.
    "QuorateDiskFills",
    // A volume is almost out of free space.
    "QuorateDiskFull",
    "QuorateDown",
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
    "QuorateRequestsRefused",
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

pub(crate) fn alerts() -> impl Iterator<Item = &'static str> {
    RUNBOOKS.iter().map(|(alert, _)| *alert)
}

/// Links to `ALERT.html` in `folder`.
pub(crate) fn index(folder: &str) -> Html {
    html! {
        h1 { "Runbooks" }
        ul.card.runbooks {
            @for alert in alerts() { li { a href={ (folder) "/" (alert) ".html" } { (alert) } } }
        }
    }
}

pub(crate) fn article(alert: &str) -> Option<Html> {
    let (_, markdown) = RUNBOOKS.iter().find(|(name, _)| *name == alert)?;
    Some(html! { article.card.prose { (Html::from_already_escaped(render(markdown))) } })
}

/// Sets `runbook_url` on the alerts of a rule group. `base` is the URL of the folder of the runbooks.
pub fn link_runbooks(group: &mut Value, base: &str) {
    for rule in group["rules"].as_array_mut().into_iter().flatten() {
        if let Some(alert) = rule["alert"].as_str() {
            rule["annotations"]["runbook_url"] = format!("{base}/{alert}.html").into();
        }
    }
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
    pulldown_cmark::html::push_html(&mut body, events);
    body
}

#[cfg(test)]
mod tests {
    use super::*;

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

//! The text output of `quorate status`.

use jiff::Timestamp;
use quorate_kind_clients::table::{age, lines};
use quorate_operations::rollout::status_line;
use quorate_operations::status::fields::{items, name, namespace, text};
use quorate_operations::status::member_row::MemberRow;
use quorate_operations::status::objectives::percent;
use quorate_operations::status::reader::ReadFailure;
use quorate_operations::status::snapshot::Snapshot;
use quorate_operations::status::summary::{backup, certificate};
use serde_json::Value;

const MAX_ROWS: usize = 20;

pub(crate) fn render(snapshot: &Snapshot) -> String {
    let (resource, now) = (&snapshot.resource, snapshot.time);
    let mut facts = Vec::from_iter(snapshot.warnings.iter().map(|it| ("Warning", it.clone())));
    facts.extend(conditions(resource, now));
    facts.extend(recovery(&resource["status"]));
    facts.extend(snapshot.vitals());
    facts.extend([
        ("Rollout", status_line(&resource["status"])),
        ("Last backup", backup(resource, now)),
        (
            "Certificate",
            certificate(snapshot.certificate.as_ref(), now),
        ),
        ("Error budget", budget(snapshot)),
        ("Alerts", alerts(snapshot)),
    ]);
    let mut screen = format!(
        "{} {}/{}\n",
        text(&resource["kind"]),
        namespace(resource),
        name(resource)
    );
    for (title, value) in facts {
        screen += &format!("{:<14} {}\n", format!("{title}:"), indented(&value));
    }
    screen + "\n" + &members(&snapshot.members)
}

pub(crate) fn not_read(failures: &[ReadFailure]) -> String {
    section("Could not read", failures.iter().map(ToString::to_string))
}

fn section(title: &str, entries: impl Iterator<Item = String>) -> String {
    let body: String = entries
        .map(|entry| format!("  {}\n", indented(&entry)))
        .collect();
    if body.is_empty() {
        body
    } else {
        format!("\n{title}:\n{body}")
    }
}

/// Indents the further lines of a message, such as a container's last output.
fn indented(message: &str) -> String {
    message.trim_end().replace('\n', "\n    ")
}

fn conditions(resource: &Value, now: Timestamp) -> Vec<(&str, String)> {
    let status = &resource["status"];
    let mut facts = Vec::new();
    let (ready, others): (Vec<_>, Vec<_>) = items(&status["conditions"])
        .iter()
        .partition(|it| it["type"] == "Ready");
    let mut shown = Vec::new();
    for condition in ready
        .into_iter()
        .chain(others.into_iter().filter(|it| it["status"] == "True"))
    {
        let [kind, value, reason, message, since] =
            ["type", "status", "reason", "message", "lastTransitionTime"]
                .map(|it| text(&condition[it]));
        let mut line = format!("{value} for {}, {reason}", age(since, now));
        if !message.is_empty() && !shown.contains(&message) {
            line += &format!(": {message}");
            shown.push(message);
        }
        facts.push((kind, line));
    }
    facts
}

/// One line for each member that is copying, replaying or restoring data.
fn recovery(status: &Value) -> impl Iterator<Item = (&str, String)> {
    items(&status["recovery"]).iter().map(|work| {
        let [pod, activity, amount] = ["pod", "activity", "amountDone"].map(|it| text(&work[it]));
        ("Recovery", format!("{pod} is {activity}: {amount}"))
    })
}

fn budget(snapshot: &Snapshot) -> String {
    let recorded = snapshot.resource["status"]["errorBudgetRemaining"].as_str();
    match (snapshot.objectives.budgets.as_deref(), recorded) {
        (Some([worst, ..]), _) => {
            format!(
                "{} left (lowest: {} {})",
                percent(worst.remaining),
                worst.class,
                worst.objective
            )
        }
        (_, Some(recorded)) => format!("{recorded} left, as recorded by the operator"),
        (Some([]), None) => "no requests recorded yet".into(),
        (None, None) => "unknown".into(),
    }
}

fn alerts(snapshot: &Snapshot) -> String {
    match snapshot.objectives.alerts.as_deref() {
        None => "unknown".into(),
        Some([]) => "none firing".into(),
        Some(alerts) => Vec::from_iter(alerts.iter().map(ToString::to_string)).join(", "),
    }
}

fn members(members: &[MemberRow]) -> String {
    if members.is_empty() {
        return "No members found.\n".into();
    }
    let mut shown = Vec::from_iter(members);
    if shown.len() > MAX_ROWS {
        shown.sort_by_key(|it| {
            (
                it.ready,
                it.reachable,
                it.problems.is_empty(),
                it.group().is_none(),
            )
        });
        shown.truncate(MAX_ROWS);
    }
    let header = [
        "MEMBER", "READY", "STATE", "ROLE", "LAG", "RESTARTS", "VERSION", "NODE", "ZONE", "DETAILS",
    ];
    let mut table = vec![header.map(str::to_owned).to_vec()];
    table.extend(shown.iter().copied().map(cells));
    // Under `quorate up`, members have neither a node nor a zone.
    for column in (0..header.len()).rev() {
        let is_empty = table[1..].iter().all(|row| row[column].is_empty());
        if is_empty && ["NODE", "ZONE"].contains(&header[column]) {
            for row in &mut table {
                row.remove(column);
            }
        }
    }
    let mut screen = lines(&table);
    if members.len() > MAX_ROWS {
        screen += &format!("and {} more; -o json lists all\n", members.len() - MAX_ROWS);
    }
    let problems = shown.iter().flat_map(|member| {
        member
            .problems
            .iter()
            .map(|problem| format!("{}: {problem}", member.name))
    });
    screen + &section("Problems", problems)
}

fn cells(member: &MemberRow) -> Vec<String> {
    fn cell(value: &Option<impl ToString>) -> String {
        value.as_ref().map_or_else(String::new, ToString::to_string)
    }
    let details = if member.reachable {
        Vec::from_iter(
            member
                .details
                .iter()
                .map(|(name, value)| format!("{name} {value}")),
        )
        .join(", ")
    } else {
        "NOT REACHED: last known values".into()
    };
    vec![
        member.name.clone(),
        member.ready.to_string(),
        cell(&member.state),
        cell(&member.role),
        cell(&member.lag),
        cell(&member.restarts),
        cell(&member.version),
        cell(&member.node),
        cell(&member.zone),
        details,
    ]
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_long_table_keeps_the_unhealthy_members() {
        let row = |n| MemberRow::recorded(&json!({ "name": format!("w-{n}"), "ready": n != 99 }));
        let screen = members(&Vec::from_iter((0..100).map(row)));
        assert!(
            screen.contains("w-99 ") && screen.contains("and 80 more"),
            "{screen}"
        );
    }
}

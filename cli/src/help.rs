//! The top-level help, with the commands grouped by task. clap has only one heading for them.

use clap::Command;

const GROUPS: [(&str, &[&str]); 7] = [
    ("Basic", &["example", "up", "down", "connect", "console"]),
    (
        "Inspection",
        &["status", "get", "describe", "logs", "net", "report"],
    ),
    (
        "Deployment",
        &["plan", "apply", "scale", "rollout", "wait", "delete"],
    ),
    (
        "Workload",
        &["kv", "cache", "kafka", "stream", "jobs", "envoy"],
    ),
    ("Recovery", &["backup", "rebuild"]),
    ("Fault testing", &["demo", "chaos", "lab"]),
    ("Other", &["version", "completion"]),
];

pub(crate) fn with_groups(command: Command) -> Command {
    let style = *command.get_styles().get_header();
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n\n".to_owned();
    for (task, names) in GROUPS {
        let members = names.iter().map(|name| {
            command
                .find_subcommand(name)
                .expect("a group names commands")
        });
        let list = Command::new(task)
            .subcommands(members.filter(|it| !it.is_hide_set()).map(entry))
            .disable_help_subcommand(true)
            .help_template(format!("{style}{task} commands:{style:#}\n{{subcommands}}"))
            .render_help();
        template += &format!("{}\n", list.ansi());
    }
    template += &format!("{style}Options:{style:#}\n{{options}}{{after-help}}");
    command.help_template(template)
}

/// A command's line in a list. The padding aligns all groups with each other.
fn entry(command: &Command) -> Command {
    Command::new(format!("{:<10}", command.get_name()))
        .about(command.get_about().cloned().unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;
    use crate::args::Quorate;

    #[test]
    fn every_command_is_in_one_group() {
        let help = with_groups(Quorate::command()).render_help().to_string();
        for command in Quorate::command().get_subcommands() {
            let line = format!("\n  {} ", command.get_name());
            let expected = usize::from(!command.is_hide_set());
            assert_eq!(help.matches(&line).count(), expected, "{line}");
        }
    }
}

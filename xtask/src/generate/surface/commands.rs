//! Lists the commands, flags, environment variables and configuration keys of the shipped binaries,
//! from their `-h` output.
//!
//! Each becomes one line in the list of public names (docs/reference/compatibility.md).

use std::path::Path;
use std::process::{Command, Output, Stdio};

use anyhow::{Context, Result, ensure};
use cargo_metadata::Metadata;

use crate::shipped;

/// Queries the binaries in `folder`.
pub fn entries(workspace: &Metadata, folder: &Path) -> Result<Vec<String>> {
    let mut entries = Vec::new();
    for binary in shipped::binaries(workspace)? {
        if binary == shipped::PLUGIN || binary == shipped::LAB {
            // Its commands and flags are those of `quorate`.
            entries.push(format!("command {binary}"));
            continue;
        }
        entries.extend(of_command(&folder.join(&binary), &[&binary])?);
    }
    let output = run(&folder.join("quorate"), &["demo"])?;
    ensure!(output.status.success(), "`quorate demo` failed: {output:?}");
    entries.extend(demos(str::from_utf8(&output.stdout)?)?);
    Ok(entries)
}

/// One entry for each row of the table that `quorate demo` prints. `-h` does not list the demos.
fn demos(table: &str) -> Result<Vec<String>> {
    let mut rows = table
        .lines()
        .map(|row| Vec::from_iter(row.split_whitespace().take(2)).join(" "));
    let header = rows.next();
    let entries: Vec<_> = rows
        .map(|demo| format!("command quorate demo {demo}"))
        .collect();
    ensure!(
        header.as_deref() == Some("KIND NAME") && !entries.is_empty(),
        "cannot parse the output of `quorate demo`:\n{table}"
    );
    Ok(entries)
}

/// The entries of a command and its subcommands. `command_path` is the binary's name and the subcommands that follow it.
fn of_command(binary: &Path, command_path: &[&str]) -> Result<Vec<String>> {
    let name = command_path.join(" ");
    let output = run(binary, &[&command_path[1..], &["-h"]].concat())?;
    ensure!(output.status.success(), "`{name} -h` failed: {output:?}");
    // The operator's default image is tagged with the version.
    let text = String::from_utf8(output.stdout)?
        .replace(concat!(":", env!("CARGO_PKG_VERSION"), "]"), ":VERSION]");
    let help = Help::parse(&text);
    ensure!(
        help.flags().any(|flag| flag == "help"),
        "cannot parse the output of `{name} -h`:\n{text}"
    );
    let mut entries = help.entries(command_path);
    if help.flags().any(|flag| flag == "print-config") {
        entries.extend(member_settings(binary, &name, &help)?);
    }
    for subcommand in &help.subcommands {
        entries.extend(of_command(binary, &[command_path, &[subcommand]].concat())?);
    }
    Ok(entries)
}

/// The file keys that a member accepts, with their variables. `-h` shows neither keys nor the variables of aliases.
fn member_settings(binary: &Path, name: &str, help: &Help<'_>) -> Result<Vec<String>> {
    let file = tempfile::NamedTempFile::new()?;
    let path = file.path().to_str().context("the path is not UTF-8")?;
    let load = |text: &str| {
        std::fs::write(path, text)?;
        run(binary, &["--print-config", "--config", path])
    };
    // A known key without a value changes nothing. An unknown one adds an error.
    let empty = load("{}")?;
    ensure!(
        load("noSuchKey:")? != empty,
        "{name} ignores unknown keys, so its keys cannot be listed"
    );
    let mut entries = Vec::new();
    for flag in help.flags() {
        let id = flag.replace('-', "_");
        let key = camel_case(&id);
        if load(&format!("{key}:"))? == empty {
            entries.push(format!("config {name} {key}"));
            entries.push(format!("env {name} QUORATE_{}", id.to_uppercase()));
        }
    }
    Ok(entries)
}

fn run(binary: &Path, arguments: &[&str]) -> Result<Output> {
    Command::new(binary)
        .args(arguments)
        .env_clear()
        // clap then prints each argument on one line.
        .env("COLUMNS", "10000")
        .stdin(Stdio::null())
        .output()
        .with_context(|| format!("cannot run {}", binary.display()))
}

/// clap's short help for one command.
#[derive(Default)]
struct Help<'a> {
    /// Aliases included.
    subcommands: Vec<&'a str>,
    /// The description of each positional argument.
    positionals: Vec<&'a str>,
    /// All spellings of each option, and its description.
    options: Vec<(Vec<&'a str>, &'a str)>,
}

impl<'a> Help<'a> {
    fn parse(text: &'a str) -> Self {
        let mut help = Self::default();
        let mut section = "";
        for line in text.lines() {
            if !line.starts_with(' ') {
                section = line;
                continue;
            }
            let (head, description) = line.trim().split_once("  ").unwrap_or((line.trim(), ""));
            let aliases = list(description, "alias").chain(list(description, "aliases"));
            if section == "Commands:" || section.ends_with(" commands:") {
                let names = [head].into_iter().chain(aliases);
                help.subcommands
                    .extend(names.filter(|name| *name != "help"));
            } else if section == "Arguments:" {
                help.positionals.push(description);
            } else if head.starts_with('-') {
                let names = head.split([' ', ',', '[', '=', '.']);
                let names = names.filter(|name| name.starts_with('-')).chain(aliases);
                help.options.push((names.collect(), description));
            }
        }
        help
    }

    /// The long flags, without their dashes.
    fn flags(&self) -> impl Iterator<Item = &'a str> {
        let names = self.options.iter().flat_map(|(names, _)| names);
        names.filter_map(|name| name.strip_prefix("--"))
    }

    fn entries(&self, command_path: &[&str]) -> Vec<String> {
        let command = format!("command {}", command_path.join(" "));
        let mut entries = vec![command.clone()];
        let mut add = |name: &str, description: &str| {
            let entry = format!("{command} {name}");
            // clap quotes a value that has spaces. Without quotes it is prose in the help text.
            let is_value = |value: &&str| value.starts_with('"') || !value.contains(' ');
            let default = annotation(description, "default").filter(is_value);
            entries.extend(default.map(|value| format!("{entry} default {value}")));
            let values = list(description, "possible values");
            entries.extend(values.map(|value| format!("{entry} enum {value}")));
            let variable = annotation(description, "env").map(|name| name.trim_end_matches('='));
            entries.extend(variable.map(|name| format!("env {} {name}", command_path[0])));
            entries.push(entry);
        };
        for (position, description) in self.positionals.iter().enumerate() {
            add(&format!("${}", position + 1), description);
        }
        for (names, description) in &self.options {
            for name in names {
                add(name, description);
            }
        }
        entries
    }
}

/// The value in `[label: value]`.
fn annotation<'a>(description: &'a str, label: &str) -> Option<&'a str> {
    let (_, rest) = description.rsplit_once(&format!("[{label}: "))?;
    let next = rest.split_once("] [").map(|(value, _)| value);
    next.or_else(|| rest.strip_suffix(']'))
}

fn list<'a>(description: &'a str, label: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let values = annotation(description, label).into_iter();
    values.flat_map(|values| values.split(", "))
}

/// `client_port` becomes `clientPort`.
fn camel_case(snake_case: &str) -> String {
    let mut words = snake_case.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |text, word| {
        let (initial, rest) = word.split_at(word.len().min(1));
        text + &initial.to_uppercase() + rest
    })
}

#[cfg(test)]
mod tests {
    use clap::Arg;

    use super::*;

    #[test]
    fn help_has_subcommands_flags_aliases_defaults_values_and_variables() {
        let mode = Arg::new("mode")
            .short('m')
            .long("mode")
            .visible_alias("old-mode")
            .help("The mode  [of work]")
            .env("SURFACE_TEST_MODE")
            .value_parser(["a", "b"])
            .default_value("a");
        let listen = Arg::new("listen")
            .long("listen")
            .num_args(0..=1)
            .require_equals(true)
            .default_value("[::1]:80");
        let text = clap::Command::new("tool")
            .term_width(0)
            .args([
                Arg::new("name").help("[default: the host name]"),
                mode,
                listen,
            ])
            .subcommand(clap::Command::new("list").visible_aliases(["ls", "dir"]))
            .after_help("Example:\n  tool --example")
            .render_help()
            .to_string();
        let help = Help::parse(&text);
        assert_eq!(help.subcommands, ["list", "ls", "dir"]);
        let flags: Vec<_> = help.flags().collect();
        assert_eq!(flags, ["mode", "old-mode", "listen", "help"]);
        let entries = help.entries(&["tool"]);
        assert!(!entries.iter().any(|entry| entry.contains("host name")));
        for entry in [
            "command tool",
            "command tool $1",
            "command tool -m",
            "command tool --mode default a",
            "command tool --mode enum b",
            "command tool --old-mode default a",
            "command tool --listen default [::1]:80",
            "env tool SURFACE_TEST_MODE",
        ] {
            assert!(entries.contains(&entry.to_owned()), "{entry}: {entries:#?}");
        }
    }

    #[test]
    fn demos_are_listed_by_kind_and_name() {
        let (header, row) = (
            "KIND    NAME   DESCRIPTION\n",
            "cache   ring   shards are added\n",
        );
        assert_eq!(
            demos(&[header, row].concat()).unwrap(),
            ["command quorate demo cache ring"]
        );
        assert!(demos(header).is_err());
        assert!(demos(&row.repeat(2)).is_err());
    }

    #[test]
    fn only_keys_that_the_member_accepts_are_listed() {
        let folder = tempfile::tempdir().unwrap();
        let help = Help::parse("Options:\n  --client-port <N>\n  --help\n");
        let settings = |name: &str, script: &str| {
            let (source, member) = (folder.path().join("source"), folder.path().join(name));
            std::fs::write(&source, format!("#!/bin/sh\n{script}\n")).unwrap();
            // Copied by a child: executing a file that this process had open for writing can fail with ETXTBSY.
            let paths = [&source, &member].map(|path| path.to_str().unwrap());
            crate::tool::run("install", &paths).unwrap();
            member_settings(&member, name, &help)
        };
        let strict = r#"read -r key <"$3"; [ "$key" = {} ] || [ "$key" = clientPort: ]"#;
        assert_eq!(
            settings("m", strict).unwrap(),
            ["config m clientPort", "env m QUORATE_CLIENT_PORT"]
        );
        assert!(settings("lenient", "true").is_err());
    }
}

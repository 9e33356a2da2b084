//! Layered configuration of a Quorate server. Precedence: flags, environment, YAML file, built-in defaults.
//!
//! A setting has one name in three spellings (see [`SettingNames`]). clap parses every value, whatever its source, so all
//! sources behave alike and fail with the same message. clap stops at the first error, so each value is first parsed
//! alone, to report all errors at once.

mod errors;
mod file;
mod flags;
mod limits;
mod names;

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Arg, ArgAction, Command};
use serde::Serialize;

pub use errors::{ConfigError, ConfigErrors};
pub use limits::check_limits;
pub use names::SettingNames;

/// The settings of a program: a struct with `#[derive(clap::Args, serde::Serialize)]`, `#[arg(long)]` on each
/// field and `#[serde(rename_all = "camelCase")]`. Environment and file names follow from the fields' names.
pub trait Settings: clap::Args + Serialize {
    /// Validates the parsed settings, including constraints between them.
    fn check(&self, errors: &mut ConfigErrors);

    /// Whether serving a request may block on disk reads.
    fn reads_disk(&self) -> bool {
        true
    }
}

/// The program's identity, for `--help` and `--version`.
#[derive(Clone, Copy, Debug)]
pub struct Program {
    /// The binary's name.
    pub name: &'static str,
    /// Its version, for `--version`.
    pub version: &'static str,
    /// A one-line description.
    pub about: &'static str,
}

/// What the command line asks for.
#[derive(Debug)]
pub enum Loaded<S> {
    /// Run with these settings.
    Run(S),
    /// Print this (help, version, the effective configuration) and exit 0.
    Print(String),
}

/// Reads the process's arguments and environment and the file that they name.
pub fn load<S: Settings>(program: Program) -> Result<Loaded<S>, ConfigError> {
    load_from(program, std::env::args_os().collect(), &|name| {
        std::env::var_os(name)
    })
}

/// Like [`load`], with explicit arguments (the first is the program name) and environment.
pub fn load_from<S: Settings>(
    program: Program,
    arguments: Vec<OsString>,
    environment: &dyn Fn(&str) -> Option<OsString>,
) -> Result<Loaded<S>, ConfigError> {
    let command = command::<S>(program);
    let mut errors = ConfigErrors::default();
    let flags = match flags::read(&command, arguments, &mut errors) {
        flags::Flags::Print(text) => return Ok(Loaded::Print(text)),
        flags::Flags::Given(flags) => flags,
    };
    let file = match flags
        .get(CONFIG)
        .map(OsString::from)
        .or_else(|| given(environment, CONFIG))
    {
        Some(path) => file::read(&PathBuf::from(path), &command, &mut errors),
        None => file::Values::new(),
    };
    let mut values = Vec::new();
    for arg in settings(&command) {
        let id = arg.get_id().as_str();
        let variable = || {
            let value = given(environment, id);
            value.map(|value| (value, "environment"))
        };
        let key = || file.get(id).map(|value| (value.into(), "file"));
        let flag = flags.get(id).map(|value| (value.into(), "flag"));
        let Some((value, source)) = flag.or_else(variable).or_else(key) else {
            if arg.is_required_set() {
                errors.add(id, "is required");
            }
            continue;
        };
        if flags::check(&command, arg, &value, source, &mut errors) {
            values.push((id, value));
        }
    }
    if !errors.is_empty() {
        // Also report validation errors, as far as they can be found without the unparsable values.
        if let Ok(settings) = flags::build::<S>(&command, &values, &mut ConfigErrors::default()) {
            settings.check(&mut errors);
        }
    }
    errors.finish()?;
    let settings: S = flags::build(&command, &values, &mut errors)?;
    settings.check(&mut errors);
    errors.finish()?;
    if flags.contains_key(PRINT) {
        return serde_saphyr::to_string(&settings)
            .map(Loaded::Print)
            .map_err(|error| ConfigError::new(error.to_string()));
    }
    Ok(Loaded::Run(settings))
}

const CONFIG: &str = "config";
const PRINT: &str = "print_config";

/// The command line: the settings, `--config` and `--print-config`, each with its names.
fn command<S: Settings>(program: Program) -> Command {
    let own = [
        Arg::new(CONFIG).long(CONFIG).value_name("FILE").value_parser(clap::value_parser!(PathBuf)).help(
            "YAML settings file with camelCase keys; flags and environment variables override it",
        ),
        Arg::new(PRINT).long("print-config").action(ArgAction::SetTrue).help("Print the effective configuration as YAML and exit"),
    ];
    let command = Command::new(program.name)
        .version(program.version)
        .args(own);
    // Otherwise clap would use the struct's doc comment as the help text.
    let command = S::augment_args(command)
        .about(program.about)
        .long_about(None);
    command.mut_args(|arg| match arg.get_id().as_str() {
        PRINT => arg,
        id => {
            let variable = SettingNames::of(id).variable;
            arg.env(variable)
        }
    })
}

/// The arguments that are settings.
fn settings(command: &Command) -> impl Iterator<Item = &Arg> {
    command
        .get_arguments()
        .filter(|arg| !matches!(arg.get_id().as_str(), CONFIG | PRINT | "help" | "version"))
}

/// Reads a setting's environment variable. An empty one counts as unset, since manifests often contain such lines.
fn given(environment: &dyn Fn(&str) -> Option<OsString>, id: &str) -> Option<OsString> {
    environment(&SettingNames::of(id).variable).filter(|value| !value.is_empty())
}

#[cfg(test)]
mod tests;

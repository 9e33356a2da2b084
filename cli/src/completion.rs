//! `quorate completion`: shell completion scripts.

use clap::Args;
use clap_complete::{Shell, generate};

use crate::output::print;

#[derive(Debug, Args)]
pub(crate) struct CompletionArgs {
    /// The shell.
    shell: Shell,
}

pub(crate) fn completion(args: &CompletionArgs, all: &clap::Command) -> anyhow::Result<()> {
    // The generator includes hidden subcommands, and its bash script takes the `__` of `__launch` for a separator.
    let visible = all
        .get_subcommands()
        .filter(|command| !command.is_hide_set());
    let mut command = clap::Command::new("quorate")
        .version(env!("CARGO_PKG_VERSION"))
        .args(all.get_arguments().cloned())
        .subcommands(visible.cloned());
    // Into a buffer, because the generator panics on a closed pipe.
    let mut script = Vec::new();
    generate(args.shell, &mut command, "quorate", &mut script);
    print(&String::from_utf8(script)?)
}

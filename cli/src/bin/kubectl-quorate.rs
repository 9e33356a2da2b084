//! `kubectl-quorate`: the kubectl plugin. It executes `quorate` under the plugin's name, so the
//! CLI is compiled and shipped only once.

use std::env;
use std::os::unix::process::CommandExt;
use std::process::{Command, ExitCode};

fn main() -> ExitCode {
    let sibling = env::current_exe().map(|path| path.with_file_name("quorate"));
    let sibling = sibling.ok().filter(|path| path.is_file());
    let error = Command::new(sibling.unwrap_or_else(|| "quorate".into()))
        .arg0("kubectl-quorate")
        .args(env::args_os().skip(1))
        .exec();
    eprintln!("kubectl-quorate: cannot run `quorate` from the same folder or from PATH: {error}");
    ExitCode::FAILURE
}

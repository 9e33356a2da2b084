//! How the user invoked the CLI, so that messages advise commands in the same form.

use std::sync::OnceLock;

static CURRENT: OnceLock<Invocation> = OnceLock::new();

#[derive(Clone, Copy, Debug)]
pub(crate) enum Invocation {
    Local,
    Kubernetes,
    Plugin,
}

impl Invocation {
    pub fn set(self) {
        CURRENT.set(self).expect("the arguments are parsed once");
    }
}

/// The words that precede a subcommand.
pub(crate) fn command() -> &'static str {
    match CURRENT.get() {
        None | Some(Invocation::Local) => "quorate",
        Some(Invocation::Kubernetes) => "quorate -k",
        Some(Invocation::Plugin) => "kubectl quorate",
    }
}

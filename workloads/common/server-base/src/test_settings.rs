//! Support for the tests of a server's [`Settings`].

use quorate_wire::Limit;

use crate::config::{Loaded, Program, Settings, load_from};

/// Loads settings from flags alone. The error is the text that the program would print.
pub fn load_flags<S: Settings>(flags: &[&str]) -> Result<S, String> {
    let program = Program {
        name: "member",
        version: "1",
        about: "",
    };
    let arguments = ["member"].iter().chain(flags).map(Into::into).collect();
    match load_from(program, arguments, &|_| None) {
        Ok(Loaded::Run(settings)) => Ok(settings),
        Ok(Loaded::Print(text)) => Err(text),
        Err(error) => Err(error.to_string()),
    }
}

/// Like [`load_flags`], with the flags that every member requires added.
pub fn load_member<S: Settings>(flags: &[&str]) -> Result<S, String> {
    let required = ["--cluster=c1", "--name=a-0", "--bind-address=127.1.0.1"];
    load_flags(&[&required, flags].concat())
}

/// Panics unless each of these limits has its default value.
pub fn assert_default_limits(settings: &impl Settings, limits: &[Limit]) {
    let given = serde_json::to_value(settings).expect("settings are serializable");
    for limit in limits {
        assert_eq!(given[limit.key()], limit.default, "{}", limit.field);
    }
}

//! The panic hook that ends the process.
//!
//! By default a panic unwinds only its own task, and the other tasks go on with the state that it
//! left half changed. The hook runs before any unwinding, so the locks of that state stay held.

use std::io::Write;

/// The exit code after a bug, such as a panic. Rust uses it for a panic of the main thread.
pub const EXIT_INTERNAL_ERROR: u8 = 101;

/// Makes a panic in any thread print its message and end the process with
/// [`EXIT_INTERNAL_ERROR`], unless it is inside [`quorate_parser_guard::guard`].
pub fn exit_on_panic(program: &'static str) {
    let print_panic = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if quorate_parser_guard::is_guarded() {
            tracing::warn!(
                cause = format!("{:.500}", panic.payload_as_str().unwrap_or_default()),
                location = panic.location().map(tracing::field::display),
                "a parser failed on its input"
            );
            return;
        }
        print_panic(panic);
        // Kubernetes keeps only the end of the log, which a backtrace would fill.
        let cause = panic.to_string().replace('\n', " ");
        // A closed or full log must not prevent the exit.
        let _ = writeln!(std::io::stderr(), "{program}: {cause}");
        // `abort` would dump the stored data and the keys into a core file.
        exit_without_handlers(EXIT_INTERNAL_ERROR)
    }));
}

/// Ends the process without running exit handlers or C++ destructors. RocksDB's destructors wait
/// for its compactions, and then destroy locks that a running thread may use, which aborts.
pub fn exit_without_handlers(code: u8) -> ! {
    #[expect(unsafe_code, reason = "std has no exit without handlers")]
    // SAFETY: `_exit` has no preconditions.
    unsafe {
        libc::_exit(code.into())
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use quorate_parser_guard::{ParserPanic, guard};

    const IN_CHILD: &str = "QUORATE_TEST_PANIC_HOOK";

    /// The panic hook belongs to the whole process, so the test runs in one of its own.
    #[test]
    fn only_a_guarded_panic_spares_the_process() {
        if std::env::var_os(IN_CHILD).is_some() {
            super::exit_on_panic("child");
            let failed: Result<(), _> = guard(|| {
                assert_eq!(guard(|| 7), Ok(7));
                panic!("a faulty input");
            });
            assert_eq!(failed, Err(ParserPanic));
            panic!("after the guard");
        }
        let child = Command::new(std::env::current_exe().expect("a test has a file"))
            .args(["only_a_guarded_panic_spares_the_process", "--nocapture"])
            .env(IN_CHILD, "1")
            .output()
            .expect("the test can start itself");
        let log = String::from_utf8_lossy(&child.stderr);
        let last_line = log.lines().last().unwrap_or_default();
        assert!(last_line.starts_with("child: "), "{log}");
        assert!(last_line.ends_with("after the guard"), "{log}");
        assert_eq!(child.status.code(), Some(101));
    }
}

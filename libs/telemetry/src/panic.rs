//! The panic hook that ends the process.
//!
//! By default a panic unwinds only its own task, and the other tasks go on with the state that it
//! left half changed. The hook runs before any unwinding, so the locks of that state stay held.

use std::io::Write;

/// The exit code after a bug, such as a panic. Rust uses it for a panic of the main thread.
pub const EXIT_INTERNAL_ERROR: u8 = 101;

/// The name of a thread that only parses a user's text, and changes no shared state. A panic ends
/// only that thread, and the code that joins it must fail the request.
pub const PARSER_THREAD: &str = "input-parser";

/// Makes a panic print its message and end the process with [`EXIT_INTERNAL_ERROR`], in any thread
/// but a [`PARSER_THREAD`].
pub fn exit_on_panic(program: &'static str) {
    let print_panic = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        if std::thread::current().name() == Some(PARSER_THREAD) {
            tracing::warn!(
                cause = panic.payload_as_str(),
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

//! Counts error replies as refusals, and reports full memory.

use quorate_cache_core::Engine;
use quorate_server_base::refusals::{self, Cause};

const MEMORY_FULL: &str = "the memory limit is reached, and no key may be evicted; delete keys, or raise \
    spec.memory. That restarts the members, which keeps the keys only with replicas or persistence";
/// After it has refused a write, a cache counts as full until 1/N of its memory is free. A closed connection alone frees a little.
const CLEAR_DIVISOR: u64 = 32;

/// Counts an error reply. Without a cause from the engine, its error code decides.
pub fn record(cause: Option<Cause>, reply: &[u8]) {
    let mut words = reply[1..].split(u8::is_ascii_whitespace);
    let code = words.next().unwrap_or_default();
    match cause.or_else(|| cause_of_code(code)) {
        Some(Cause::MemoryFull) => refusals::record(Cause::MemoryFull, MEMORY_FULL),
        Some(Cause::DependencyFailed) => {
            refusals::record(Cause::DependencyFailed, "an origin fails, or is too slow");
        }
        // The text is the member's own, and names the limit and the remedy.
        Some(Cause::ScriptLimit) => {
            let text = String::from_utf8_lossy(reply[1..].trim_ascii_end());
            refusals::record(Cause::ScriptLimit, text);
        }
        // The rest of the text can be a script's, and so hold a client's data.
        Some(cause) => refusals::record(cause, format_args!("clients get {}", code.escape_ascii())),
        None => {}
    }
}

fn cause_of_code(code: &[u8]) -> Option<Cause> {
    Some(match code {
        b"MOVED" | b"ASK" => return None,
        b"OOM" => Cause::MemoryFull,
        b"MISCONF" => Cause::StorageFailed,
        b"ORIGINDOWN" => Cause::DependencyFailed,
        b"CLUSTERDOWN" | b"LOADING" | b"NOREPLICAS" | b"TRYAGAIN" => Cause::Unavailable,
        b"NOAUTH" | b"WRONGPASS" | b"NOPERM" => Cause::Denied,
        _ => Cause::Invalid,
    })
}

/// Reports full memory, so that the status has it even while no client writes.
pub fn report_full_memory(engine: &mut Engine) {
    let needed = if refusals::is_recent(Cause::MemoryFull) {
        engine.memory_usage().budget / CLEAR_DIVISOR
    } else {
        0
    };
    if engine.lacks_memory_for(needed as usize) {
        refusals::hold(Cause::MemoryFull, MEMORY_FULL);
    }
}

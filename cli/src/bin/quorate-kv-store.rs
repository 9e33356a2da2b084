//! `quorate-kv-store`: the member binary of a KvStore.

use std::process::ExitCode;

fn main() -> ExitCode {
    quorate_kv_store::start()
}

//! One table of CLI tests, which `tests/processes` runs under `quorate up` and `tests/kubernetes`
//! runs through `kubectl quorate`.

pub mod runner;
pub mod table;

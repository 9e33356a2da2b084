//! Checkers for a store of CRDTs: convergence, session guarantees (Terry and others, 1994) and quorum reads.
//!
//! Every written value is unique within its key, so a read shows which writes it includes. The checkers work on what clients
//! observed, from a simulation or from real processes, and report the first anomaly.
//!
//! | module | contents |
//! |---|---|
//! | `history` | operations and anomalies |
//! | `counter` | amounts from whose sum the applied increments can be read |
//! | `causality` | which operations precede an operation through sessions |
//! | `checker` | what each read must, and must not, include |
//! | `recorded` | the same checks on a history of the lab |

mod causality;
mod checker;
mod counter;
mod history;
mod recorded;
#[cfg(test)]
mod tests;

pub use checker::Checker;
pub use counter::{CounterAmounts, MAX_INCREMENTS};
pub use history::{Anomaly, Field, Guarantee, Operation, Outcome, Tag, Tags, Update};
pub(crate) use recorded::check_history;

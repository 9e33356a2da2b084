//! Faults for the members of `quorate up`.

mod bit_flip;
mod hooks;
mod injector;
mod memory;
mod setup;

pub use injector::LocalInjector;
pub use setup::{Instrumentation, LocalSetup};

//! Expressions, record formats and stateful operators of a StreamProcessor.

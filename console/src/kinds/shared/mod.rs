//! What the views of several kinds use.

pub mod data;
pub mod figures;
pub mod graph;
pub mod key_browser;
pub mod members;

//! The console: web pages that show and operate the resources of one host.
//!
//! Pages are rendered on the server. The browser's script fetches the current page again, and
//! patches the document. Every read and write goes through the user's own `ResourceClient`.
#![cfg_attr(test, allow(clippy::unwrap_used))]

mod actions;
mod active_faults;
mod assets;
mod context;
mod document;
mod forms;
mod guard;
mod health;
mod inventory;
mod kinds;
mod memo;
mod observe;
mod page;
mod pages;
mod params;
mod routes;
mod runbooks;
mod server;
mod token;
mod view;
mod warnings;
mod widgets;

pub use observe::write_observe_pages;
pub use runbooks::link_runbooks;
pub use server::{Console, Options};
pub use token::Token;

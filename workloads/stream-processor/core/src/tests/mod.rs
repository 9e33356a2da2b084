//! Scripted tests of the runtime. The simulator covers random faults.

mod changed_columns;
mod changed_keys;
mod edits;
mod event_time;
mod fan_out;
mod jobs;
mod order;
mod overflow;
mod properties;
mod size;
mod truncate;
mod upsert_topics;

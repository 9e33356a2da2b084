//! The StreamProcessor server: sockets, state on disk and checkpoint storage.

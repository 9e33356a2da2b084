//! The StreamProcessor without I/O: workers, checkpoints and the coordinator.

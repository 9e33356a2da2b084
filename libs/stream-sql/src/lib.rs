//! Parses, checks and plans the SQL of a StreamProcessor.

//! Planted bugs (`quorate_planted`) that the simulator must find in this crate.

quorate_planted::bugs! {
    /// Frames after a torn one are not zeroed, so they become valid again behind a new frame of the same length.
    TornTailStays,
}

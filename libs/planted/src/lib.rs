//! Planted bugs: test-only bugs that can be switched on to prove that a simulator finds them. They
//! are compiled out unless a crate is built with its `planted-bugs` feature, which no release
//! enables.
//!
//! Give each switch its own statement or match arm, and keep it out of real conditions. The code
//! that ships is then what remains when the reader skips every `if planted!(..)` branch.

/// Declares a crate's bugs. Invoke it in the crate's `planted` module, from which other modules import [`planted!`].
#[macro_export]
macro_rules! bugs {
    ($($(#[$about:meta])* $bug:ident,)+) => {
        /// A bug that can be planted in this crate.
        #[cfg(feature = "planted-bugs")]
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Bug {
            $($(#[$about])* $bug,)+
        }

        #[cfg(feature = "planted-bugs")]
        impl Bug {
            /// Every bug of this crate.
            pub const ALL: [Bug; [$(stringify!($bug)),+].len()] = [$(Bug::$bug),+];
        }

        #[cfg(feature = "planted-bugs")]
        std::thread_local! {
            static PLANTED: std::cell::Cell<Option<Bug>> = const { std::cell::Cell::new(None) };
        }

        /// Enables a bug of this crate on the current thread; `None` disables it.
        #[cfg(feature = "planted-bugs")]
        pub fn plant(bug: Option<Bug>) {
            PLANTED.set(bug);
        }

        #[cfg(feature = "planted-bugs")]
        pub(crate) fn is_planted(bug: Bug) -> bool {
            PLANTED.get() == Some(bug)
        }

        pub(crate) use $crate::planted;
    };
}

/// Whether the named bug is enabled. Without the feature this is the constant `false`.
#[macro_export]
#[expect(
    clippy::crate_in_macro_def,
    reason = "refers to the bugs of the calling crate"
)]
macro_rules! planted {
    ($bug:ident) => {{
        #[cfg(feature = "planted-bugs")]
        let planted = crate::planted::is_planted(crate::planted::Bug::$bug);
        #[cfg(not(feature = "planted-bugs"))]
        let planted = false;
        planted
    }};
}

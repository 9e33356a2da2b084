//! The password check for `AUTH`.

/// Compares in constant time, so that timing reveals nothing about the password.
#[must_use]
pub fn is_password(said: &[u8], password: &[u8]) -> bool {
    let differs = said.iter().chain(std::iter::repeat(&0)).zip(password);
    let differs = differs.fold(0, |sum, (said, own)| sum | said ^ own);
    differs == 0 && said.len() == password.len()
}

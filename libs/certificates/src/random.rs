//! Cryptographically secure random bytes, for tokens.

/// 256 bits from the operating system.
///
/// # Errors
/// The system's random source failed.
pub fn random_bytes() -> Result<[u8; 32], String> {
    let mut bytes = [0; 32];
    let source = crate::crypto_provider().secure_random;
    source
        .fill(&mut bytes)
        .map_err(|_| "the system's random source failed")?;
    Ok(bytes)
}

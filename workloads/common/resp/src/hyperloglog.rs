//! The hash and the estimator of Redis's HyperLogLog, independent of how the registers are stored.

const INDEX_BITS: u32 = 14;
/// The number of registers.
pub const REGISTERS: usize = 1 << INDEX_BITS;
/// The hash bits that are not part of the index.
const RANK_BITS: usize = 64 - INDEX_BITS as usize;

/// An element's register, and the value to which it raises that register.
pub fn position(element: &[u8]) -> (usize, u8) {
    let hash = murmur64a(element);
    (
        hash as usize % REGISTERS,
        (hash >> INDEX_BITS | 1 << RANK_BITS).trailing_zeros() as u8 + 1,
    )
}

/// The improved raw estimator of Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).
pub fn estimate(registers: &[u8]) -> u64 {
    assert_eq!(registers.len(), REGISTERS);
    // Four histograms, because consecutive increments of one counter wait for each other.
    let mut histograms = [[0_u16; 4]; 64];
    for four in registers.as_chunks::<4>().0 {
        for (lane, value) in four.iter().enumerate() {
            histograms[usize::from(value & 63)][lane] += 1;
        }
    }
    let (counts, m) = (
        histograms.map(|lanes| f64::from(lanes.iter().sum::<u16>())),
        REGISTERS as f64,
    );
    let saturated = m * tau(1.0 - counts[RANK_BITS + 1] / m);
    let sum = counts[1..=RANK_BITS]
        .iter()
        .rfold(saturated, |sum, count| (sum + count) / 2.0);
    (m * m / (2.0 * std::f64::consts::LN_2) / (sum + m * sigma(counts[0] / m))).round() as u64
}

/// x + Σ x^(2^k) 2^(k-1). For x = 1 it diverges, and 64 terms make the estimate zero.
fn sigma(x: f64) -> f64 {
    let terms = std::iter::successors(Some((x * x, 1.0)), |(power, weight)| {
        Some((power * power, weight * 2.0))
    });
    x + terms
        .take(64)
        .map(|(power, weight)| power * weight)
        .sum::<f64>()
}

/// (1 - x - Σ (1 - x^(2^-k))² 2^-k) / 3.
fn tau(x: f64) -> f64 {
    let terms = std::iter::successors(Some((x.sqrt(), 0.5)), |(root, weight)| {
        Some((root.sqrt(), weight / 2.0))
    });
    (1.0 - x
        - terms
            .take(64)
            .map(|(root, weight)| (1.0 - root) * (1.0 - root) * weight)
            .sum::<f64>())
        / 3.0
}

/// MurmurHash64A, with Redis's seed.
fn murmur64a(bytes: &[u8]) -> u64 {
    let multiply = |word: u64| word.wrapping_mul(0xc6a4_a793_5bd1_e995);
    let shift = |word: u64| word ^ word >> 47;
    let (words, tail) = bytes.as_chunks();
    let mut hash = 0xadc8_3b19 ^ multiply(bytes.len() as u64);
    for word in words {
        hash = multiply(hash ^ multiply(shift(multiply(u64::from_le_bytes(*word)))));
    }
    if !tail.is_empty() {
        hash = multiply(
            hash ^ tail
                .iter()
                .rfold(0, |word, byte| word << 8 | u64::from(*byte)),
        );
    }
    shift(multiply(shift(hash)))
}

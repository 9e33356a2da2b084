//! LZF decompression. The `lzf` crate is deprecated.

/// Returns `None` unless the input expands to exactly `length` bytes.
pub(crate) fn decompress(mut input: &[u8], length: usize) -> Option<Vec<u8>> {
    let mut out = Vec::new();
    while let Some(&control) = input.split_off_first() {
        let low_bits = usize::from(control & 0x1f);
        let mut count = usize::from(control >> 5);
        if count == 0 {
            out.extend_from_slice(input.split_off(..=low_bits)?);
        } else {
            if count == 7 {
                count += usize::from(*input.split_off_first()?);
            }
            let distance = (low_bits << 8) + usize::from(*input.split_off_first()?) + 1;
            let start = out.len().checked_sub(distance)?;
            let end = out.len() + count + 2;
            // A back reference may overlap its own output.
            while out.len() < end {
                out.extend_from_within(start..out.len().min(start + end - out.len()));
            }
        }
        if out.len() > length {
            return None;
        }
    }
    (out.len() == length).then_some(out)
}

//! Reads what precedes the first damage in a log that [`super::SegmentLog::open`] may refuse.

use std::io;
use std::path::Path;

use super::segment::{self, Header};
use super::{Position, Visit, frame};
use crate::fs::FileSystem;

/// Passes the records of the log in `dir` to `visit`, up to the first batch that is damaged, missing
/// or rejected. It changes no file.
pub fn read_intact_prefix(
    disk: &dyn FileSystem,
    dir: &Path,
    visit: &mut Visit<'_>,
) -> io::Result<()> {
    let names = disk.list(dir)?;
    let mut end: Option<Position> = None;
    for number in names.iter().filter_map(|name| segment::number_of(name)) {
        let file = disk.open(&segment::path(dir, number))?;
        let bytes = file.read_vec(0, file.len()? as usize)?;
        // Only the next header tells whether a segment was read to its end.
        if let Some(end) = end {
            let header = bytes.get(..segment::HEADER as usize).map(Header::decode);
            let follows = matches!(header, Some(Ok(it)) if it.previous_end == end.offset);
            if !follows || number != end.segment + 1 {
                return Ok(());
            }
        }
        let mut at = Position {
            segment: number,
            offset: segment::HEADER,
        };
        while let Some(frame) = frame::decode(&bytes, at) {
            for record in frame::records(frame.body) {
                if record.and_then(|record| visit(number, record)).is_err() {
                    return Ok(());
                }
            }
            at.offset = frame.next;
        }
        end = Some(at);
    }
    Ok(())
}

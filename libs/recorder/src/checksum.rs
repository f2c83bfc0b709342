//! The checksums in the files of a record. They stand where the releases without checksums skip them, and what those releases
//! have written is believed.

use crate::line;

/// Begins the line that follows an entry of the open file.
const MARK: &str = "#";

/// Begins the last field of a sealed file's header.
const FIELD: &str = ",\"header_crc\":";

/// Returns these lines for the open file, each followed by a line with its checksum.
pub(crate) fn add_to_lines(lines: &[u8]) -> Vec<u8> {
    let mut stored = Vec::new();
    for text in line::split(lines) {
        stored.extend_from_slice(text);
        stored.extend(line_after(text).bytes());
    }
    stored
}

/// Returns the whole entries of the open file, and whether it has damaged ones too.
pub(crate) fn check_lines(stored: &[u8]) -> (Vec<u8>, bool) {
    // A power failure leaves zeros at the end, which are no damage.
    let mut texts = Vec::from_iter(line::split(stored));
    while texts.pop_if(|last| last.contains(&0)).is_some() {}
    let (mut lines, mut is_damaged) = (Vec::new(), false);
    let mut texts = texts.into_iter().peekable();
    while let Some(text) = texts.next() {
        let is_whole = match texts.next_if(|next| next.starts_with(MARK.as_bytes())) {
            Some(checksum) => checksum == line_after(text).as_bytes(),
            None => line::Line::parse(text).is_some_and(|line| is_json(line.json)),
        };
        match is_whole {
            true => lines.extend_from_slice(text),
            false => is_damaged = true,
        }
    }
    (lines, is_damaged)
}

/// Returns a JSON object as a line, with its checksum as one more field.
pub(crate) fn add_to_header(json: &[u8]) -> Vec<u8> {
    let fields = json.strip_suffix(b"}").unwrap_or(json);
    [fields, end_after(fields).as_bytes()].concat()
}

/// Whether such a line matches its checksum, or has none.
pub(crate) fn is_header_whole(text: &[u8]) -> bool {
    let parts = memchr::memmem::rfind(text, FIELD.as_bytes()).map(|at| text.split_at(at));
    parts.is_none_or(|(fields, end)| end == end_after(fields).as_bytes())
}

fn line_after(text: &[u8]) -> String {
    format!("{MARK}{:08x}\n", crc32fast::hash(text))
}

fn end_after(fields: &[u8]) -> String {
    format!("{FIELD}{}}}\n", crc32fast::hash(fields))
}

fn is_json(text: &[u8]) -> bool {
    serde_json::from_slice::<serde::de::IgnoredAny>(text).is_ok()
}

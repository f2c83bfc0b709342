//! Turns the bytes of a user's file into text, however an editor has saved it.
//!
//! A byte order mark decides first, then the encoding that XML declares (XML 1.0, appendix F). Any other file is UTF-8, or else
//! Latin-1 (Windows-1252). Line ends become line feeds. No character is ever left out.

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};
use quick_xml::{Reader, events::Event};
use std::io;

/// Why bytes are not text.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DecodeError {
    /// The file names an encoding that cannot be read.
    #[error("its encoding '{0}' is not supported; save it as UTF-8")]
    Unsupported(String),
    /// The file names an encoding, and is not written in it.
    #[error("line {line} is not valid {encoding}, which the file claims to be; save it as UTF-8")]
    Malformed {
        /// Line, from 1.
        line: usize,
        /// The encoding that the file names.
        encoding: &'static str,
    },
}

impl From<DecodeError> for io::Error {
    fn from(error: DecodeError) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

/// Returns the text without byte order mark, and with line feeds as line ends.
///
/// ```
/// assert_eq!(cib::decode::text(b"# K\xf6ln\r\n").unwrap(), "# Köln\n");
/// ```
///
/// # Errors
/// The bytes name an encoding that is unknown, or that they are not written in.
pub fn text(bytes: &[u8]) -> Result<String, DecodeError> {
    into_text(bytes.to_vec())
}

/// Works like [`text`], but does not copy what is plain UTF-8 already.
///
/// # Errors
/// As for [`text`].
pub fn into_text(mut bytes: Vec<u8>) -> Result<String, DecodeError> {
    let named = named(&bytes)?;
    bytes.drain(..Encoding::for_bom(&bytes).map_or(0, |(_, length)| length));
    let text = match (named, String::from_utf8(bytes)) {
        (None, Ok(text)) => text,
        (None, Err(other)) => strictly(WINDOWS_1252, other.as_bytes())?,
        (Some(encoding), Ok(text)) if encoding == UTF_8 => text,
        (Some(encoding), Ok(text)) => strictly(encoding, text.as_bytes())?,
        (Some(encoding), Err(other)) => strictly(encoding, other.as_bytes())?,
    };
    // The text may be passed on, so its declaration has to stay true.
    let text = match declared(text.as_bytes()) {
        Some(old) if !old.eq_ignore_ascii_case("UTF-8") && !text.is_ascii() => {
            text.replacen(&old, "UTF-8", 1)
        }
        _ => text,
    };
    Ok(match (text.contains('\r'), text.contains('\n')) {
        (false, _) => text,
        (true, true) => text.replace("\r\n", "\n"),
        (true, false) => text.replace('\r', "\n"),
    })
}

/// Returns the encoding that the beginning of a file shows or declares; `None`: UTF-8, or else Latin-1.
fn named(bytes: &[u8]) -> Result<Option<&'static Encoding>, DecodeError> {
    let unsupported = |name: &str| DecodeError::Unsupported(name.to_owned());
    match (bytes, Encoding::for_bom(bytes)) {
        ([0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..], _) => Err(unsupported("UTF-32")),
        (_, Some((marked, _))) => Ok(Some(marked).filter(|it| *it != UTF_8)),
        ([1..=0xff, 0, 1..=0xff, 0, ..], _) => Ok(Some(UTF_16LE)),
        ([0, 1..=0xff, 0, 1..=0xff, ..], _) => Ok(Some(UTF_16BE)),
        _ => declared(bytes).map_or(Ok(None), |label| {
            let known = Encoding::for_label_no_replacement(label.as_bytes());
            // This makes UTF-8 of UTF-16: the declaration could be read byte by byte, so the file was converted after it was written.
            Ok(Some(
                known.ok_or_else(|| unsupported(&label))?.output_encoding(),
            ))
        }),
    }
}

/// Returns the value of `encoding` in an XML declaration.
fn declared(bytes: &[u8]) -> Option<String> {
    match Reader::from_reader(bytes.trim_ascii_start()).read_event() {
        Ok(Event::Decl(declaration)) => Some(declaration.encoding()?.ok()?.into_owned()),
        _ => None,
    }
}

fn strictly(encoding: &'static Encoding, bytes: &[u8]) -> Result<String, DecodeError> {
    match encoding.decode_without_bom_handling(bytes) {
        (text, false) => Ok(text.into_owned()),
        (text, true) => {
            let good = text
                .chars()
                .take_while(|it| *it != char::REPLACEMENT_CHARACTER);
            Err(DecodeError::Malformed {
                line: good.filter(|it| *it == '\n').count() + 1,
                encoding: encoding.name(),
            })
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PLAIN: &str = "node köln \\\n  bonn\n";

    #[test]
    fn every_way_to_save_a_text_gives_that_text() {
        let windows = format!("\u{feff}{}", PLAIN.replace('\n', "\r\n"));
        let wide = |text: &str, order: fn(u16) -> [u8; 2]| -> Vec<u8> {
            text.encode_utf16().flat_map(order).collect()
        };
        for saved in [
            PLAIN.into(),
            PLAIN.replace('\n', "\r").into(),
            windows.clone().into(),
            wide(&windows, u16::to_le_bytes),
            wide(&windows, u16::to_be_bytes),
            wide(PLAIN, u16::to_le_bytes),
            wide(PLAIN, u16::to_be_bytes),
            b"node k\xf6ln \\\r\n  bonn\n".to_vec(),
            b"\xef\xbb\xbfnode k\xf6ln \\\n  bonn\n".to_vec(),
        ] {
            assert_eq!(text(&saved).as_deref(), Ok(PLAIN), "{saved:?}");
        }
    }

    #[test]
    fn a_file_that_is_not_utf_8_throughout_is_latin_1_throughout() {
        assert_eq!(text(b"# \xe4\n\xc3\xa4").unwrap(), "# ä\nÃ¤");
    }

    fn declaring(encoding: &str, content: &[u8]) -> Result<String, String> {
        let head = format!("<?xml version='1.0' encoding = \"{encoding}\"?>\n");
        let read = text(&[head.as_bytes(), content].concat());
        read.map(|text| text.replace(&head.replace(encoding, "UTF-8"), ""))
            .map_err(|e| e.to_string())
    }

    #[test]
    fn xml_is_read_as_it_declares() {
        assert_eq!(declaring("ISO-8859-15", b"\xa4").unwrap(), "€");
        assert_eq!(declaring("koi8-r", b"\xc4\xc1").unwrap(), "да");
        assert_eq!(declaring("Shift_JIS", b"\x93\x8c").unwrap(), "東");
        assert_eq!(declaring("UTF-16", "ä".as_bytes()).unwrap(), "ä");
    }

    #[test]
    fn a_wrong_declaration_is_refused_by_name() {
        assert_eq!(
            declaring("UTF-8", b"<a>\n\xe4</a>").unwrap_err(),
            "line 3 is not valid UTF-8, which the file claims to be; save it as UTF-8"
        );
        assert_eq!(
            declaring("EBCDIC", b"").unwrap_err(),
            "its encoding 'EBCDIC' is not supported; save it as UTF-8"
        );
    }
}

//! Reads the settings of databases and roles from the files of a server that does not run.
//!
//! A server in single-user mode could tell them too, but it would write to a copy that nobody has chosen yet. The layout is that of the
//! chapter "Database Page Layout" in PostgreSQL's manual.

use super::rules::guarantee::{self, COMMIT};
use std::{fs, path::Path};

/// The OID of `pg_db_role_setting`.
const CATALOG: u32 = 2964;
const PAGE_HEADER_BYTES: usize = 24;
/// The bits of `t_infomask`.
const XMAX_LOCK_ONLY: u16 = 0x0080;
const XMIN_COMMITTED: u16 = 0x0100;
const XMAX_COMMITTED: u16 = 0x0400;
const XMAX_INVALID: u16 = 0x0800;
/// A file in `pg_xact` has so many pages.
const PAGES_OF_STATUS: usize = 32;

/// Returns a setting `NAME=VALUE` with which a database or a role loses commits. What is only in the write-ahead log, or in a very
/// long list of settings, is not found.
///
/// # Errors
/// The files cannot be read.
pub fn weakened_inside(data: &Path) -> Result<Option<String>, String> {
    let read = |name: &str| {
        let file = data.join(name);
        fs::read(&file).map_err(|error| format!("cannot read {}: {error}", file.display()))
    };
    let map = read("global/pg_filenode.map")?;
    let pair = map
        .chunks(8)
        .skip(1)
        .find(|it| long(it, 0) == Some(CATALOG));
    let file = pair.and_then(|it| long(it, 4));
    let heap = read(&format!(
        "global/{}",
        file.ok_or("global/pg_filenode.map is damaged")?
    ))?;
    let Some(page_bytes) = short(&heap, 18)
        .map(|it| usize::from(it & 0xFF00))
        .filter(|it| *it > 0)
    else {
        return Ok(None);
    };
    let has_committed = |xid: u32| {
        let (at, file_bytes) = (xid as usize / 4, PAGES_OF_STATUS * page_bytes);
        let statuses = read(&format!("pg_xact/{:04X}", at / file_bytes)).unwrap_or_default();
        statuses
            .get(at % file_bytes)
            .is_some_and(|byte| byte >> (xid % 4 * 2) & 3 == 1)
    };
    let rows = heap.chunks(page_bytes).flat_map(rows);
    Ok(rows
        .filter(|row| is_live(row, has_committed) == Some(true))
        .find_map(weak_item))
}

fn rows(page: &[u8]) -> impl Iterator<Item = &[u8]> {
    let end = usize::from(short(page, 12).unwrap_or(0));
    (PAGE_HEADER_BYTES..end).step_by(4).filter_map(|at| {
        let pointer = long(page, at)? as usize;
        let (start, length) = (pointer & 0x7FFF, pointer >> 17);
        page.get(start..start + length)
    })
}

fn is_live(row: &[u8], has_committed: impl Fn(u32) -> bool) -> Option<bool> {
    let (xmin, xmax, mask) = (long(row, 0)?, long(row, 4)?, short(row, 20)?);
    let is_inserted = mask & XMIN_COMMITTED != 0 || has_committed(xmin);
    let is_deleted = mask & (XMAX_INVALID | XMAX_LOCK_ONLY) == 0
        && (mask & XMAX_COMMITTED != 0 || has_committed(xmax));
    Some(is_inserted && !is_deleted)
}

/// An element of an array of texts follows its length, which includes those four bytes.
fn weak_item(row: &[u8]) -> Option<String> {
    let start = format!("{COMMIT}=");
    let mut places = (4..row.len()).filter(|at| row[*at..].starts_with(start.as_bytes()));
    places.find_map(|at| {
        let end = at - 4 + (long(row, at - 4)? >> 2) as usize;
        let item = str::from_utf8(row.get(at..end)?).ok()?;
        guarantee::is_weak_item(item).then(|| item.to_owned())
    })
}

fn short(bytes: &[u8], at: usize) -> Option<u16> {
    Some(u16::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

fn long(bytes: &[u8], at: usize) -> Option<u32> {
    Some(u32::from_le_bytes(*bytes.get(at..)?.first_chunk()?))
}

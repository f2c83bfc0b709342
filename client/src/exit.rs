//! Exit codes of Pacemaker's tools and their short descriptions.

use crate::codes;

/// Success.
pub const OK: u8 = 0;
/// Any error without a code of its own; for `crm_diff`, that there is a difference.
pub const ERROR: u8 = 1;
/// The caller has no permission.
pub const INSUFFICIENT_PRIVILEGE: u8 = 4;
/// The command line is wrong.
pub const USAGE: u8 = 64;
/// The input data is wrong.
pub const DATA: u8 = 65;
/// An input file is missing or cannot be read.
pub const NO_INPUT: u8 = 66;
/// A file cannot be written.
pub const CANNOT_CREATE: u8 = 73;
/// Reading or writing failed.
pub const IO: u8 = 74;
/// The configuration is, or would become, invalid.
pub const CONFIG: u8 = 78;
/// Not connected to the daemon.
pub const DISCONNECTED: u8 = 102;
/// The update is older than the existing configuration, or conflicts with a change to it.
pub const OLD: u8 = 103;
/// The named resource, node or other item does not exist.
pub const NO_SUCH: u8 = 105;
/// There is no quorum.
pub const QUORUM: u8 = 106;
/// The operation is dangerous and was not forced.
pub const UNSAFE: u8 = 107;
/// The item to be created already exists.
pub const EXISTS: u8 = 108;
/// Several items match where one is expected.
pub const MULTIPLE: u8 = 109;
/// The item in question has expired.
pub const EXPIRED: u8 = 110;
/// The item in question is not yet in effect.
pub const NOT_YET_IN_EFFECT: u8 = 111;
/// The request cannot be carried out under the current conditions.
pub const UNSATISFIED: u8 = 113;
/// The operation timed out.
pub const TIMEOUT: u8 = 124;
/// The parameters are invalid (also returned by agents).
pub const INVALID_PARAMETER: u8 = 2;
/// The operation is not implemented (also returned by agents).
pub const UNIMPLEMENTED: u8 = 3;

/// Returns Pacemaker's description of a code.
pub fn description(code: u8) -> &'static str {
    let found = codes::EXIT.iter().find(|(known, ..)| *known == code);
    match (found, code) {
        (Some((.., text)), _) => text,
        (None, u8::MAX) => "Error occurred",
        (None, _) => "Unknown exit status",
    }
}

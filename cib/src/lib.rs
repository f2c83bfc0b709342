//! The configuration (CIB): document tree, XML parser and writer, XPath, edits, patches, schema check, and durable file store.
//!
//! Everything except [`store`] works without I/O. The local time zone for [`dates`] is set once at the start of a program.

pub mod acl;
pub mod addresses;
pub mod agents;
mod by_node;
pub mod data;
pub mod dates;
pub mod decode;
pub mod describe;
pub mod digest;
pub mod edit;
pub mod fencing;
pub mod lasting;
pub mod limits;
pub mod marks;
mod names;
pub mod notes;
pub mod options;
mod parse;
pub mod patch;
pub mod path;
pub mod pattern;
pub mod remote;
pub mod rooms;
pub mod routes;
pub mod schema;
mod secret_files;
pub mod secrets;
pub mod store;
mod suggest;
pub mod term;
pub mod text;
mod timeouts;
mod tree;
pub mod upgrade;
pub mod value;
pub mod version;
mod write;
pub mod xpath;

pub use by_node::ByNode;
pub use names::Word;
pub use parse::{describe_xml_error, parts};
pub use suggest::suggest;
pub use tree::{Descendants, Element, Node, ParseError};
pub use version::Version;

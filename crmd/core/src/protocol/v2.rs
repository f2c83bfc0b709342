//! The entries, messages, requests, inputs and commands of the core. Each can gain variants, and its variants can gain fields.
//!
//! They have the same JSON as the released types of the same names, which convert into them with [`From`].

pub mod calls;
mod command;
mod constructors;
mod entry;
mod input;
mod left_off;
mod message;
mod request;

pub use command::{Command, Takeover};
pub use entry::Entry;
pub use input::Input;
pub use left_off::LeftOff;
pub use message::Message;
pub use request::{FenceRecord, History, Request, Response};

//! The entries, messages, requests, inputs and commands of the core. Each can gain variants, and its variants can gain fields.
//!
//! They have the same JSON as the released types of the same names, which convert into them with [`From`].

mod beat;
pub mod calls;
mod command;
mod constructors;
mod entry;
mod fence_order;
mod input;
mod left_off;
mod member;
mod message;
mod node_view;
mod request;

pub use beat::Beat;
pub use command::{Command, Takeover};
pub use entry::Entry;
pub use fence_order::{FenceOrder, FenceOrderExtraFields};
pub use input::Input;
pub use left_off::LeftOff;
pub use member::Member;
pub use message::Message;
pub use node_view::{FailedNetworkLink, NodeView, Reports};
pub use request::{FenceRecord, History, Request, Response};

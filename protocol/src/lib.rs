//! What the daemons and the tools tell each other: requests, views and reports, and the rules by which both sides read them.
//!
//! It is pure, and must never depend on a daemon's core: a change of a core then rebuilds no tool. Much of it is stored or sent as
//! JSON, which CONTRIBUTING.md says how to change.

pub mod action;
pub mod calls;
pub mod cause;
pub mod confirmation;
pub mod conversion;
pub mod copies;
pub mod devices;
pub mod disclosure;
pub mod electorate;
pub mod fencing;
pub mod holds;
pub mod ids;
pub mod level;
pub mod lockspaces;
pub mod member;
pub mod pause;
pub mod record;
pub mod reports;
pub mod request;
pub mod settings;
pub mod sides;
pub mod software;
pub mod standing;
pub mod stops;
pub mod unfenced;
pub mod unsupported;
pub mod view;
pub mod what_if;
pub mod wire;

//! What a driver uses until it has a duty and a comparison of its own.

use super::{
    comparison::{Content, Primary},
    relay::Duty,
};
use crate::call::Call;
use replication::comparison::Finding;

pub(crate) struct Unwritten;

impl Duty for Unwritten {
    type Order = ();
    type Status = ();

    fn new(_: &Call) -> Self {
        Self
    }

    fn obey(&mut self, _: Option<&()>) {}
}

impl Content for Unwritten {
    type Cursor = ();
    type Question = ();
    type Answer = ();

    fn open(_: &Call) -> Result<Self, String> {
        Err("this kind of server cannot be compared".to_owned())
    }

    fn compare(
        &mut self,
        (): &(),
        primary: &mut Primary<Self>,
    ) -> Result<(Finding, Option<()>), String> {
        primary.ask(&()).map(|()| (Finding::Unsettled, None))
    }

    fn answer(&mut self, (): ()) -> Result<(), String> {
        Ok(())
    }
}

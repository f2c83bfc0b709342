//! The template `job`: a command or a unit that runs on one node.

use super::{Made, Maker, Part};
use ocf_agents::job;

pub(super) fn make(maker: &Maker<'_>) -> Made {
    (
        vec![maker.together(&maker.units_or("job", || maker.job()))],
        Vec::new(),
    )
}

impl Maker<'_> {
    fn job(&self) -> Part {
        Part::new("job", job::AGENT)
            .with_any("command", self.wish.command.as_deref())
            .with_any(job::EVERY, self.wish.every.as_deref())
            .with_any(job::AT, self.wish.at.as_deref())
            .with_any("user", self.wish.user.as_deref())
            .with_all(self.wish)
    }
}

//! The template `job`: a command or a unit that runs on one node.

use super::{Made, Maker, Part};

pub(super) fn make(maker: &Maker<'_>) -> Made {
    (vec![maker.together(&[maker.job()])], Vec::new())
}

impl Maker<'_> {
    fn job(&self) -> Part {
        if let Some(unit) = &self.wish.unit {
            return Part::unit("job", unit);
        }
        Part::new("job", "ocf:systole:job")
            .with_any("command", self.wish.command.as_deref())
            .with_any("every_s", self.wish.every.as_deref())
            .with_any("user", self.wish.user.as_deref())
            .with_all(self.wish)
    }
}

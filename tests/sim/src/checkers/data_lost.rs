//! Checks that a promoted instance has the data if any running one has it. The others copy whatever the promoted instance has,
//! even if it is empty.

use super::{ActualEvent, Checker};

#[derive(Clone, Debug, Default)]
pub(super) struct DataLost;

impl Checker for DataLost {
    fn name(&self) -> &'static str {
        "data-lost"
    }

    fn see(&mut self, _now_ms: u64, event: &ActualEvent) -> Result<(), String> {
        match event {
            ActualEvent::EmptyPromoted {
                place,
                resource,
                full,
            } => Err(format!(
                "{resource} is promoted on {}, where it has no data; {full} has the data and will lose it",
                place.0
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::testing::{judge, place};
    use super::*;

    #[test]
    fn the_data_is_where_it_is_written_to() {
        let event = ActualEvent::EmptyPromoted {
            place: place("a", 2),
            resource: "r".to_owned(),
            full: "b".into(),
        };
        assert!(judge(DataLost, &[event]).is_err());
    }
}

//! No service runs twice, and no confirmed write is lost.

use crate::beside::storms::{cluster::time_of_day, data::missing, site::record::Record};
use std::collections::BTreeMap;

/// A look takes time, and so may see both ends of a move. Two instances that are in two looks in a row have run at the same time.
pub(super) fn double_runs(record: &Record) -> Vec<String> {
    let mut found = BTreeMap::new();
    for (first, second) in record.looks.iter().zip(record.looks.iter().skip(1)) {
        let lasting = Vec::from_iter(
            first
                .instances
                .intersection(&second.instances)
                .filter(|it| !it.is_copy),
        );
        for (one, other) in lasting.iter().zip(lasting.iter().skip(1)) {
            if one.resource == other.resource {
                found.entry(&one.resource).or_insert_with(|| {
                    format!(
                        "{} is active on {} and {} at {}",
                        one.resource,
                        one.node,
                        other.node,
                        time_of_day(second.at_ms)
                    )
                });
            }
        }
    }
    found.into_values().collect()
}

pub(super) fn lost_writes(record: &Record) -> Vec<String> {
    let databases = record.lost.iter();
    databases
        .filter_map(|(service, lost)| missing(lost, service.name))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::beside::{
        data::writes::Acknowledged,
        storms::site::{record::examples::look, service::QUEUE},
    };

    #[test]
    fn two_primaries_are_a_double_run_but_a_copy_or_a_move_is_none() {
        let found = |pids: [u32; 3]| {
            let looks = (0..).zip(pids).map(|(at_s, pid)| {
                look(
                    at_s,
                    &[("db-server", "alpha", 7), ("db-server", "beta", pid)],
                )
            });
            double_runs(&Record {
                looks: looks.collect(),
                ..Record::default()
            })
        };
        assert_eq!(
            found([0, 9, 9]),
            ["db-server is active on alpha and beta at 00:00:02.000"]
        );
        assert!(found([0, 0, 0]).is_empty());
        assert!(found([0, 9, 0]).is_empty());
    }

    #[test]
    fn a_missing_write_is_named_with_its_database() {
        let found = |lost| {
            lost_writes(&Record {
                lost: vec![(QUEUE, lost)],
                ..Record::default()
            })
        };
        assert!(
            found(Ok(vec![Acknowledged {
                number: 7,
                at_ms: 0
            }]))[0]
                .starts_with("queue lacks acknowledged writes: 1")
        );
        assert!(found(Err("refused".into()))[0].contains("cannot be read"));
        assert!(found(Ok(Vec::new())).is_empty());
    }
}

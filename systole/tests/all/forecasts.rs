//! Compares the forecast for the loss of a node with what then happens in the simulator.

use diagnosis::{drill::Placement, status::Prospects};
use sim::scripts::{Circumstance, Loss, lose_a_node};
use std::{collections::BTreeSet, time::Duration};

const MANY: usize = 1_000;

/// Returns how the forecast differs from the outcome.
fn disagreement(loss: &Loss) -> Option<String> {
    let Loss {
        document, now_s, ..
    } = loss;
    let devices = document
        .descendants()
        .filter(|it| it.name() == "primitive" && it.attr("class") == Some("stonith"));
    let devices = Vec::from_iter(devices.filter_map(|it| it.id().map(str::to_owned)));
    let has_failed = loss.circumstances.contains(&Circumstance::FailedDevices);
    let prospects = Prospects::given(
        document,
        &loss.view,
        if has_failed { &devices } else { &[] },
        *now_s,
    );
    let (change, patience) = (format!("node-fail {}", loss.node), Duration::from_mins(10));
    let end = prospects.after(document, &change, *now_s, patience);
    let Ok(Some(end)) = end else {
        return Some(format!("{}: there is no forecast", loss.script));
    };
    let mut foretold = BTreeSet::new();
    for (id, place) in Placement::of(&end).0 {
        foretold.extend(
            place
                .nodes
                .iter()
                .map(|node| (id.clone(), node.clone(), place.promoted.contains(node))),
        );
    }
    let mut outcome = loss.outcome.clone();
    outcome.retain(|(id, ..)| !devices.contains(id));
    (foretold != outcome).then(|| {
        format!(
            "{}; {:?}; {} is lost: only foretold {:?}, only happened {:?}",
            loss.script,
            loss.circumstances,
            loss.node,
            &foretold - &outcome,
            &outcome - &foretold
        )
    })
}

/// Plays at least `count` losses, and goes on until every circumstance has occurred.
fn check(count: usize) {
    const CIRCUMSTANCES: usize = 5;
    let losses = (0..).filter_map(|seed| lose_a_node(seed, &scheduler::schedule_with_causes));
    let (mut seen, mut wrong) = (BTreeSet::new(), Vec::new());
    for (played, loss) in (1..=MANY).zip(losses) {
        wrong.extend(disagreement(&loss).inspect(|it| println!("{it}")));
        seen.extend(loss.circumstances);
        if played >= count && seen.len() == CIRCUMSTANCES {
            break;
        }
    }
    assert_eq!(wrong.len(), 0, "some forecasts were wrong");
    assert_eq!(seen.len(), CIRCUMSTANCES, "{seen:?}");
}

#[test]
fn the_forecast_for_the_loss_of_a_node_comes_true() {
    check(40);
}

#[test]
#[ignore = "slow: a thousand clusters"]
fn a_thousand_forecasts_come_true() {
    check(MANY);
}

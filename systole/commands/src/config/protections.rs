//! Recognises what guards data, for changes that have no base to tell who wrote what: a rollback, a restore, `--overwrite`, and
//! the first file that was not made by `show`. An outdated value there lets a node with old data be promoted.

use crate::{
    configuration as config,
    merge::{self, Checksum},
};
use cib::{Element, notes::OF_HANA, options, secrets, value};
use std::collections::BTreeSet;

/// How the names of promotion scores and of SAP HANA's attributes begin. They count even if a rule reads them.
const OF_REPLICATION: [&str; 3] = ["master-", OF_HANA[0], OF_HANA[1]];

/// The keys of the elements that stay as they are in the cluster, or stay absent from it.
pub(super) fn keys(present: &Element, wanted: &Element, with_secrets: bool) -> BTreeSet<Checksum> {
    let mut keys = BTreeSet::new();
    for (side, other) in [(present, wanted), (wanted, present)] {
        merge::visit(side, &mut |key, path, element| {
            let top = path.get(1).unwrap_or(&element);
            if bars_promotion(top)
                && top
                    .attr("rsc")
                    .is_some_and(|id| other.find_id(id).is_some())
            {
                keys.insert(key);
            }
        });
    }
    let replicates = present.descendants().any(|e| {
        e.name() == "master"
            || config::meta(e, options::clone::PROMOTABLE.name).and_then(value::boolean)
                == Some(true)
    });
    let read_by_rules: BTreeSet<&str> = present
        .descendants()
        .filter_map(|e| e.attr("attribute").or(e.attr("node-attribute")))
        .collect();
    let is_of_agent = |name: &str| {
        let is_custom = options::find(&[options::CLUSTER, options::NODE], name).is_none();
        OF_REPLICATION.iter().any(|start| name.starts_with(start))
            || replicates && is_custom && !read_by_rules.contains(name)
    };
    let in_wanted = merge::base_of(wanted);
    merge::visit(present, &mut |key, path, pair| {
        let (Some(name), Some(value), [section, .., set]) =
            (pair.attr("name"), pair.attr("value"), path)
        else {
            return;
        };
        let is_protection = match section.name() {
            "crm_config" | "nodes" => set.name() != "utilization" && is_of_agent(name),
            _ => with_secrets && value.starts_with(secrets::PREFIX) && in_wanted.contains_key(&key),
        };
        keys.extend(is_protection.then_some(key));
    });
    keys
}

/// Whether this is a constraint as the fence handler of DRBD writes it. Those of `crm_resource` are a person's.
fn bars_promotion(constraint: &Element) -> bool {
    let id = constraint.id().unwrap_or_default();
    let bars = |e: &Element| {
        matches!(e.attr("role"), Some("Promoted" | "Master"))
            && e.attr("score").and_then(value::score) == Some(-value::INFINITY)
    };
    constraint.name() == "rsc_location"
        && !id.starts_with("cli-")
        && (id.starts_with("drbd-fence-") || config::with_descendants(constraint).any(bars))
}

//! Finds the resource that a history belongs to. For an anonymous clone, this is the instance that fits what runs on
//! the node; for a resource that is no longer configured, a placeholder is created.

use cib::Element;

use crate::{
    model::{Cluster, Kind, NodeIx, NodeKind, Presence, Requires, Rsc, RscIx},
    read::{histories::ban, nodes, resources},
    value::names::base_name,
};

/// Returns the resource that an id in a node's history refers to.
pub(crate) fn resource(c: &mut Cluster, node: NodeIx, id: &str) -> Option<RscIx> {
    let base = base_name(id).to_owned();
    let found = match c.rsc_ids.get(id).copied() {
        Some(rsc) if c.rscs[rsc].kind != Kind::Primitive => return None,
        Some(rsc) => rsc,
        // Any instance number may refer to an anonymous instance, but only its own number to a unique one.
        None => {
            let first = c.rsc_ids.get(&format!("{base}:0")).copied();
            first.filter(|rsc| !c.has_own_name(*rsc))?
        }
    };
    let clone = c.top_parent(found, false);
    let is_shared = c.rscs[clone].kind == Kind::Clone && !c.rscs[clone].traits.unique;
    let found = match is_shared {
        // A bundled resource can only be on the guest node of its replica.
        true => bundled_instance(c, clone, node)
            .unwrap_or_else(|| find_anonymous(c, node, clone, &base)),
        false => found,
    };
    if is_shared || !c.has_own_name(found) {
        c.rscs[found].history_id = Some(id.to_owned());
    }
    Some(found)
}

fn bundled_instance(c: &Cluster, clone: RscIx, node: NodeIx) -> Option<RscIx> {
    let bundle = c.rscs[clone].parent?;
    let settings = c.rscs[bundle].bundle.as_ref()?;
    settings
        .replicas
        .iter()
        .find(|r| r.node == Some(node))
        .and_then(|r| r.child)
}

fn member_named(c: &Cluster, instance: RscIx, base: &str) -> Option<RscIx> {
    if c.rscs[instance].kind == Kind::Primitive {
        return (base_name(&c.rscs[instance].id) == base).then_some(instance);
    }
    c.rscs[instance]
        .children
        .iter()
        .copied()
        .find(|m| base_name(&c.rscs[*m].id) == base)
}

/// Returns the instance that a history on this node refers to: the one active here, else a free one, else a surplus
/// one.
fn find_anonymous(c: &mut Cluster, node: NodeIx, clone: RscIx, base: &str) -> RscIx {
    let mut chosen = None;
    let mut free = None;
    let mut skip_free = false;
    for at in 0..c.rscs[clone].children.len() {
        let instance = c.rscs[clone].children[at];
        if let Some(first) = place(c, instance) {
            if first != node {
                continue;
            }
            chosen = member_named(c, instance, base);
            if let Some(rsc) = chosen {
                if c.rscs[rsc].running_on.is_empty() {
                    break;
                }
                skip_free = true;
                chosen = None;
            }
        } else if !skip_free && free.is_none() && !c.rscs[instance].blocked {
            free = member_named(c, instance, base);
            // An operation pending on another node claims the instance.
            if free.is_some_and(|f| c.rscs[f].pending_node.is_some_and(|n| n != node)) {
                free = None;
            }
        }
    }
    if chosen.is_none() && !skip_free {
        chosen = free;
    }
    if let Some(rsc) = chosen {
        let lost = !c.nodes[node].online || c.nodes[node].unclean;
        let fences = matches!(
            c.rscs[rsc].requires,
            Requires::Fencing | Requires::Unfencing
        );
        if !fences && lost && !c.is_guest(node) && !on_every_node(c, clone) {
            chosen = None;
        }
    }
    chosen.unwrap_or_else(|| surplus_instance(c, clone, base))
}

/// Returns the first node on which an instance is active or has a pending operation.
fn place(c: &Cluster, rsc: RscIx) -> Option<NodeIx> {
    let r = &c.rscs[rsc];
    if r.kind == Kind::Primitive {
        return r.running_on.first().copied().or(r.pending_node);
    }
    let under_way = || {
        let parts = c.primitives(rsc);
        parts.iter().find_map(|r| c.rscs[*r].pending_node)
    };
    c.active_nodes(rsc).first().copied().or_else(under_way)
}

fn on_every_node(c: &Cluster, clone: RscIx) -> bool {
    let r = &c.rscs[clone];
    !r.traits.unique && r.clone.max as usize == c.nodes.len()
}

/// Adds an instance beyond the configured ones.
fn surplus_instance(c: &mut Cluster, clone: RscIx, base: &str) -> RscIx {
    let number = c.rscs[clone].clone.total;
    let instance = resources::add_instance(c, clone, number);
    if let Some(added) = instance {
        resources::mark_removed(c, added);
    }
    instance
        .and_then(|i| member_named(c, i, base))
        .unwrap_or(clone)
}

/// Creates a resource that has a history but is no longer configured.
pub(crate) fn create_removed(c: &mut Cluster, xml: &Element) -> RscIx {
    let id = xml.id().unwrap_or("");
    let mut fake = Element::new("primitive").with_attr("id", id);
    for name in ["class", "provider", "type"] {
        if let Some(value) = xml.attr(name) {
            fake.set_attr(name, value);
        }
    }
    // The id may now belong to a collection.
    let taken = c.rsc_ids.shift_remove(id);
    let made = resources::create(c, &fake, None, None);
    if let Some(taken) = taken {
        c.rsc_ids.insert(id.to_owned(), taken);
    }
    let ix = match made {
        Some(ix) => ix,
        None => c.rscs.add(Rsc {
            id: id.to_owned(),
            ..Rsc::default()
        }),
    };
    c.top.push(ix);
    c.rscs[ix].presence = Presence::Removed;
    // A removed fence device can fence until it is stopped.
    c.have_fence_device |= c.rscs[ix].is_fence_device();
    if c.rscs[ix].is_connection() {
        removed_remote(c, ix);
    }
    if c.options.stop_removed {
        // Ban it everywhere so that it stops. There is no point in probing it.
        location_all(c, ix);
    } else {
        c.rscs[ix].managed = false;
    }
    ix
}

fn removed_remote(c: &mut Cluster, ix: RscIx) {
    let id = c.rscs[ix].id.clone();
    let node = nodes::create(c, &id, &id, NodeKind::Remote, 0);
    c.nodes[node].connection = Some(ix);
    c.nodes[node].shutdown = true;
    c.nodes[node].unclean &= c.nodes[node].heard.is_some();
    c.rscs[ix].remote_node = Some(node);
}

fn location_all(c: &mut Cluster, rsc: RscIx) {
    for node in c.nodes.indices() {
        ban(c, rsc, Some(node), "removed");
    }
}

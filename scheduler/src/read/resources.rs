//! Reads the configured resources into the tables: templates, primitives, groups and clones.

use std::{collections::BTreeMap, sync::Arc};

use cib::{
    Element,
    limits::instances::{self, MAX_INSTANCES},
    options::{Setting, clone, operation, resource},
    value,
};

use crate::{
    model::{
        CloneSettings, Cluster, Kind, Maintenance, MultiplyActive, OpDef, Presence, Purpose,
        Requires, RestartType, Role, Rsc, RscIx,
    },
    read::{bundles, nodes},
    value::{
        document::section,
        names, nvpairs,
        options::NoQuorum,
        rules::Context,
        score::{self, INFINITY},
    },
};

/// Reads `<resources>`.
pub(crate) fn unpack(c: &mut Cluster) {
    let Some(resources) = section(c.cib, "resources") else {
        return;
    };
    read_defaults(c);
    c.unfencing = false;
    for xml in resources.children() {
        if matches!(
            xml.name(),
            "primitive" | "group" | "clone" | "master" | "bundle"
        ) && let Some(ix) = create(c, xml, None, None)
        {
            c.top.push(ix);
        }
    }
    link_guests(c);
    let mut top = std::mem::take(&mut c.top);
    top.sort_by_key(|rsc| std::cmp::Reverse(c.rscs[*rsc].priority));
    c.top = top;
    c.have_fence_device |= c.options.have_watchdog || c.rscs.iter().any(|r| r.is_fence_device());
}

fn read_defaults(c: &mut Cluster) {
    let mut defaults = BTreeMap::new();
    if let Some(xml) = section(c.cib, "rsc_defaults")
        && !nvpairs::has_rules(&c.ids, xml, "meta_attributes")
    {
        let ctx = Context {
            now_s: c.now_s,
            ..Context::default()
        };
        nvpairs::unpack(
            &c.ids,
            xml,
            "meta_attributes",
            None,
            &ctx,
            &mut c.recheck,
            &mut defaults,
        );
    }
    c.rsc_defaults = Arc::new(defaults);
}

/// Adds a resource with everything inside it. `number` is set for an instance of a clone.
pub(crate) fn create(
    c: &mut Cluster,
    xml: &Element,
    parent: Option<RscIx>,
    number: Option<u32>,
) -> Option<RscIx> {
    let Some(base_id) = xml.id() else {
        c.problem(format!(
            "line {}: a resource without id is ignored",
            xml.line()
        ));
        return None;
    };
    let expanded = expand_template(c, xml)?;
    let id = match number {
        Some(number) => format!("{base_id}:{number}"),
        None => base_id.to_owned(),
    };
    if c.rsc_ids.contains_key(&id) {
        c.problem(format!(
            "line {}: resource id '{id}' is used twice; the second is ignored",
            xml.line()
        ));
        return None;
    }
    let kind = match xml.name() {
        "group" => Kind::Group,
        "clone" | "master" => Kind::Clone,
        "bundle" => Kind::Bundle,
        _ => Kind::Primitive,
    };
    let ix = c.rscs.add(Rsc {
        id: id.clone(),
        kind,
        parent,
        xml: Some(expanded.clone()),
        ..Rsc::default()
    });
    c.rsc_ids.insert(id, ix);
    unpack_common(c, ix, &expanded, number.is_some_and(|n| n > 0));
    match kind {
        Kind::Primitive => unpack_primitive(c, ix, &expanded),
        Kind::Group => unpack_group(c, ix, &expanded, number),
        Kind::Clone => unpack_clone(c, ix, &expanded),
        Kind::Bundle => bundles::unpack(c, ix, &expanded),
    }
    Some(ix)
}

fn expand_template(c: &mut Cluster, xml: &Element) -> Option<Element> {
    let Some(template_id) = xml.attr("template") else {
        return Some(xml.clone());
    };
    let template = section(c.cib, "resources")?
        .children_named("template")
        .find(|t| t.id() == Some(template_id));
    let Some(template) = template else {
        c.problem(format!(
            "line {}: resource '{}' names template '{template_id}', which does not exist; the resource is ignored",
            xml.line(),
            xml.id().unwrap_or("")
        ));
        return None;
    };
    c.templates
        .entry(template_id.to_owned())
        .or_default()
        .extend(
            xml.id()
                .map(str::to_owned)
                .filter(|id| !c.rsc_ids.contains_key(id)),
        );
    Some(merge_template(template, xml))
}

fn merge_template(template: &Element, xml: &Element) -> Element {
    let mut out = Element::new(xml.name());
    for (name, value) in template.attrs().chain(xml.attrs()) {
        if name != "template" {
            out.set_attr(name, value);
        }
    }
    for child in template
        .children()
        .chain(xml.children())
        .filter(|child| child.name() != "operations")
    {
        out.push(child.clone());
    }
    let key = |op: &Element| {
        let role = op.attr(operation::ROLE.name).and_then(Role::parse);
        let role = role.filter(|r| !matches!(r, Role::Started | Role::Unpromoted));
        (op.attr("name").unwrap_or("").to_owned(), role)
    };
    let mut ops = xml
        .child("operations")
        .cloned()
        .unwrap_or_else(|| Element::new("operations"));
    let own: Vec<_> = ops.children_named("op").map(key).collect();
    for op in template
        .child("operations")
        .iter()
        .flat_map(|o| o.children_named("op"))
    {
        if !own.contains(&key(op)) {
            ops.push(op.clone());
        }
    }
    out.push(ops);
    out
}

fn unpack_common(c: &mut Cluster, ix: RscIx, xml: &Element, copy: bool) {
    if copy {
        share_with_first_instance(c, ix);
    } else {
        let agent: Arc<str> = xml.attr("type").unwrap_or("").into();
        let r = &mut c.rscs[ix];
        r.class = xml.attr("class").unwrap_or("").into();
        r.provider = xml.attr("provider").map(Into::into);
        r.agent = agent;
        let mut meta = read_meta(c, ix, xml);
        if c.rscs[ix].parent.is_none() {
            super::services::complete(xml, &mut meta);
        }
        c.rscs[ix].meta = Arc::new(meta);
        c.rscs[ix].ops = Arc::new(read_ops(c, xml));
        let mut utilization = BTreeMap::new();
        let ctx = Context {
            now_s: c.now_s,
            ..Context::default()
        };
        nvpairs::unpack(
            &c.ids,
            xml,
            "utilization",
            None,
            &ctx,
            &mut c.recheck,
            &mut utilization,
        );
        c.rscs[ix].utilization = Arc::new(nodes::numbers(&utilization));
        c.rscs[ix].traits.params_by_rule = nvpairs::has_rules(&c.ids, xml, "instance_attributes");
    }
    let r = &mut c.rscs[ix];
    if &*r.class == "stonith" {
        r.purpose = Purpose::FenceDevice;
    }
    r.placing.unassigned = true;
    r.role = Role::Stopped;
    read_settings(c, ix);
    init_allowed(c, ix);
}

/// Instances of a clone differ only by name, so they share the tables of the first one.
fn share_with_first_instance(c: &mut Cluster, ix: RscIx) {
    let base = names::base_name(&c.rscs[ix].id).to_owned();
    let Some(first) = c.rsc_ids.get(&format!("{base}:0")).copied() else {
        return;
    };
    let f = &c.rscs[first];
    let (class, provider, agent) = (f.class.clone(), f.provider.clone(), f.agent.clone());
    let (meta, ops, utilization) = (f.meta.clone(), f.ops.clone(), f.utilization.clone());
    let by_rule = f.traits.params_by_rule;
    let r = &mut c.rscs[ix];
    (r.class, r.provider, r.agent) = (class, provider, agent);
    (r.meta, r.ops, r.utilization) = (meta, ops, utilization);
    r.traits.params_by_rule = by_rule;
}

fn read_meta(c: &mut Cluster, ix: RscIx, xml: &Element) -> BTreeMap<String, String> {
    let mut meta = BTreeMap::new();
    let r = &c.rscs[ix];
    let (class, provider, agent) = (r.class.clone(), r.provider.clone(), r.agent.clone());
    let ctx = Context {
        now_s: c.now_s,
        agent: (r.kind == Kind::Primitive).then_some((&*class, provider.as_deref(), &*agent)),
        ..Context::default()
    };
    nvpairs::unpack(
        &c.ids,
        xml,
        "meta_attributes",
        None,
        &ctx,
        &mut c.recheck,
        &mut meta,
    );
    if let Some(parent) = r.parent {
        for (name, value) in c.rscs[parent].meta.iter() {
            meta.entry(name.clone()).or_insert_with(|| value.clone());
        }
    }
    let by_rule = section(c.cib, "rsc_defaults")
        .filter(|xml| nvpairs::has_rules(&c.ids, xml, "meta_attributes"));
    match by_rule {
        Some(xml) => nvpairs::unpack(
            &c.ids,
            xml,
            "meta_attributes",
            None,
            &ctx,
            &mut c.recheck,
            &mut meta,
        ),
        None => {
            for (name, value) in c.rsc_defaults.iter() {
                meta.entry(name.clone()).or_insert_with(|| value.clone());
            }
        }
    }
    meta
}

fn read_ops(c: &Cluster, xml: &Element) -> Vec<OpDef> {
    let Some(ops) = xml.child("operations") else {
        return Vec::new();
    };
    let Some(ops) = c.ids.resolve(ops) else {
        return Vec::new();
    };
    ops.children_named("op")
        .filter_map(|op| c.ids.resolve(op))
        .filter_map(|op| {
            Some(OpDef {
                name: op.attr("name")?.to_owned(),
                interval_ms: op
                    .attr(operation::INTERVAL.name)
                    .and_then(score::parse_ms)
                    .map_or(0, |ms| u32::try_from(ms).unwrap_or(0)),
                enabled: op
                    .attr(operation::ENABLED.name)
                    .and_then(value::boolean)
                    .unwrap_or(true),
                role: op.attr(operation::ROLE.name).and_then(Role::parse),
                xml: op.clone(),
            })
        })
        .collect()
}

fn read_settings(c: &mut Cluster, ix: RscIx) {
    let meta = c.rscs[ix].meta.clone();
    let text = |name: &str| meta.get(name).map(String::as_str);
    let maintenance = c.options.maintenance || resource::MAINTENANCE.is_on(&meta);
    let requires = requirement(c, ix, resource::REQUIRES.word(&meta));
    let has_container = text("container").is_some() || resource::REMOTE_NODE.text(&meta).is_some();
    let r = &mut c.rscs[ix];
    r.traits.has_target_role = resource::TARGET_ROLE.text(&meta).is_some();
    r.maintenance = match maintenance {
        true => Maintenance::Configured,
        false => Maintenance::Off,
    };
    r.managed = !maintenance && resource::IS_MANAGED.is_on(&meta);
    r.traits.notify = clone::NOTIFY.is_on(&meta);
    r.traits.critical = resource::CRITICAL.is_on(&meta);
    r.priority = resource::PRIORITY.score(&meta);
    r.stickiness = resource::RESOURCE_STICKINESS.score(&meta);
    // As in Pacemaker 3; Pacemaker 2 treated a negative value as 1.
    r.migration_threshold = match resource::MIGRATION_THRESHOLD.score(&meta) {
        threshold if threshold < 0 => INFINITY,
        threshold => threshold,
    };
    let expires_ms = super::services::failure_timeout_ms(&meta);
    r.failure_timeout_ms = i64::try_from(expires_ms).unwrap_or(i64::MAX);
    r.restart_type = match text("restart-type") {
        Some("restart") => RestartType::Restart,
        _ => RestartType::Ignore,
    };
    r.multiply_active = match resource::MULTIPLE_ACTIVE.word(&meta) {
        "stop_only" => MultiplyActive::StopOnly,
        "block" => MultiplyActive::Block,
        "stop_unexpected" => MultiplyActive::StopUnexpected,
        _ => MultiplyActive::StopStart,
    };
    r.requires = requires;
    r.traits.allow_remote = text("allow-remote")
        .and_then(value::boolean)
        .unwrap_or(true)
        || has_container;
    r.traits.unique = clone::GLOBALLY_UNIQUE.is_on(&meta);
    r.next_role = Role::Unknown;
    report_invalid_settings(c, ix, &meta);
}

/// Reports settings that cannot be applied.
fn report_invalid_settings(c: &mut Cluster, ix: RscIx, meta: &BTreeMap<String, String>) {
    let words = [resource::MULTIPLE_ACTIVE, resource::REQUIRES];
    let unread = words.into_iter().filter_map(|option| {
        let text = option.text(meta)?;
        let is_unknown = !option.kind.reads(text);
        is_unknown.then(|| format!("{}: '{text}' is not a valid value", option.name))
    });
    let mut wrong: Vec<String> = unread.collect();
    let requires = resource::REQUIRES.word(meta);
    if ["fencing", "unfencing"].contains(&requires) && !c.options.fencing {
        wrong.push(format!(
            "{} '{requires}' needs fencing, which is disabled",
            resource::REQUIRES.name
        ));
    }
    if resource::MIGRATION_THRESHOLD.score(meta) < 0 {
        wrong.push(format!(
            "{} is negative, so no number of failures bans it from a node",
            resource::MIGRATION_THRESHOLD.name
        ));
    }
    for text in wrong {
        c.problem_of(ix, &text);
    }
}

fn requirement(c: &mut Cluster, ix: RscIx, configured: &str) -> Requires {
    let r = &c.rscs[ix];
    let is_device = &*r.class == "stonith";
    let is_connection = &*r.agent == "remote" && r.provider.as_deref() == Some("pacemaker");
    let fallback = if is_device || is_connection {
        Requires::Quorum
    } else if c.unfencing && c.options.fencing {
        Requires::Unfencing
    } else if c.options.fencing {
        Requires::Fencing
    } else if c.options.no_quorum == NoQuorum::Ignore {
        Requires::Nothing
    } else {
        Requires::Quorum
    };
    match configured {
        "nothing" => Requires::Nothing,
        "quorum" => Requires::Quorum,
        "fencing" if c.options.fencing => Requires::Fencing,
        "unfencing" if is_device => Requires::Quorum,
        "unfencing" if c.options.fencing => Requires::Unfencing,
        "fencing" | "unfencing" => Requires::Quorum,
        _ => fallback,
    }
}

fn init_allowed(c: &mut Cluster, ix: RscIx) {
    // A connection to a guest node may go wherever the container may.
    let guest = c.rscs[ix].meta.contains_key("container");
    if !c.options.symmetric && !guest {
        return;
    }
    let nodes = &c.nodes;
    let table = &mut c.rscs[ix].allowed;
    // A guest node inside a bundle's container is only for the bundled resource.
    for (node, n) in nodes.indexed().filter(|(_, n)| !n.bundle) {
        table.entry(node, n.score);
    }
}

fn unpack_primitive(c: &mut Cluster, ix: RscIx, xml: &Element) {
    let is_remote = nodes::is_remote_primitive(xml);
    let meta = c.rscs[ix].meta.clone();
    let text = |name: &str| meta.get(name).map(String::as_str);
    let in_guest = text("container").is_some();
    let default_migrate = is_remote && !in_guest;
    let r = &mut c.rscs[ix];
    r.traits.migratable = resource::ALLOW_MIGRATE
        .text(&meta)
        .and_then(value::boolean)
        .unwrap_or(default_migrate);
    if is_remote {
        r.purpose = Purpose::Connection;
        r.remote_reconnect_ms = reconnect_interval(xml);
        if r.remote_reconnect_ms > 0 {
            // The connection is retried once its failure has expired.
            r.failure_timeout_ms = i64::from(r.remote_reconnect_ms);
        }
    }
    if r.is_fence_device() && text("provides") == Some("unfencing") {
        r.traits.provides_unfencing = true;
        c.unfencing = true;
    }
    if is_remote {
        let id = c.rscs[ix].id.clone();
        if let Some(node) = c.node_ids.get(&id).copied() {
            c.nodes[node].connection = Some(ix);
            c.rscs[ix].remote_node = Some(node);
        }
    }
}

fn reconnect_interval(xml: &Element) -> u32 {
    xml.children_named("instance_attributes")
        .flat_map(|block| block.children_named("nvpair"))
        .find(|pair| pair.attr("name") == Some("reconnect_interval"))
        .and_then(|pair| pair.attr("value"))
        .and_then(score::parse_ms)
        .and_then(|ms| u32::try_from(ms).ok())
        .unwrap_or(0)
}

fn unpack_group(c: &mut Cluster, ix: RscIx, xml: &Element, number: Option<u32>) {
    let mut members = Vec::new();
    for child in xml.children_named("primitive") {
        members.extend(create(c, child, Some(ix), number));
    }
    if members.is_empty() {
        c.problem(format!("group '{}' has no valid members", c.rscs[ix].id));
    }
    c.rscs[ix].children = members;
}

fn unpack_clone(c: &mut Cluster, ix: RscIx, xml: &Element) {
    let meta = c.rscs[ix].meta.clone();
    let number = |option: Setting, default: u32| {
        let set = option.text(&meta).and_then(value::integer);
        set.and_then(|n| u32::try_from(n).ok()).unwrap_or(default)
    };
    let promotable = xml.name() == "master" || clone::PROMOTABLE.is_on(&meta);
    let nodes = u32::try_from(c.nodes.len()).unwrap_or(1).max(1);
    let node_max = number(clone::CLONE_NODE_MAX, 1);
    let unique = clone::GLOBALLY_UNIQUE
        .text(&meta)
        .and_then(value::boolean)
        .unwrap_or(node_max > 1);
    let wanted = number(clone::CLONE_MAX, nodes);
    if !unique && node_max > 1 {
        c.problem_of(
            ix,
            "clone-node-max is ignored: a node runs only one instance of an anonymous clone",
        );
    }
    let (max, cut) = instances::apply(wanted, MAX_INSTANCES, nodes, node_max);
    if let Some(why) = cut {
        let id = &c.rscs[ix].id;
        c.problem(format!("clone '{id}': clone-max={wanted} {why}"));
    }
    let settings = CloneSettings {
        max,
        node_max: if unique { node_max } else { node_max.min(1) },
        promoted_max: if promotable {
            number(clone::PROMOTED_MAX, 1)
        } else {
            0
        },
        promoted_node_max: if promotable {
            number(clone::PROMOTED_NODE_MAX, 1)
        } else {
            0
        },
        min: number(clone::CLONE_MIN, 0),
        ordered: clone::ORDERED.is_on(&meta),
        ..CloneSettings::default()
    };
    let r = &mut c.rscs[ix];
    r.traits.promotable = promotable;
    r.traits.unique = unique;
    let mut meta = (*meta).clone();
    meta.entry(resource::RESOURCE_STICKINESS.name.to_owned())
        .or_insert_with(|| "1".to_owned());
    meta.insert(clone::GLOBALLY_UNIQUE.name.to_owned(), unique.to_string());
    meta.insert(
        clone::CLONE_NODE_MAX.name.to_owned(),
        settings.node_max.to_string(),
    );
    r.meta = Arc::new(meta);
    r.clone = settings;
    r.traits.migratable = resource::ALLOW_MIGRATE.is_on(&r.meta);
    let Some(first) = add_instance(c, ix, 0) else {
        return;
    };
    if c.rscs[ix].clone.max == 0 {
        // The history may refer to this clone, which needs an instance for that.
        mark_removed(c, first);
    }
    for number in 1..c.rscs[ix].clone.max {
        if add_instance(c, ix, number).is_none() {
            break;
        }
    }
}

/// Marks a resource, and everything in it, as no longer configured.
pub(crate) fn mark_removed(c: &mut Cluster, rsc: RscIx) {
    c.rscs[rsc].presence = c.rscs[rsc].presence.max(Presence::Removed);
    for child in c.rscs[rsc].children.clone() {
        mark_removed(c, child);
    }
}

/// Adds an instance to a clone.
pub(crate) fn add_instance(c: &mut Cluster, clone: RscIx, number: u32) -> Option<RscIx> {
    let xml = c.rscs[clone].xml.clone()?;
    let template = xml
        .children()
        .find(|x| matches!(x.name(), "primitive" | "group"))?
        .clone();
    let child = create(c, &template, Some(clone), Some(number))?;
    mark_instance(c, clone, child);
    c.rscs[clone].children.push(child);
    c.rscs[clone].clone.total += 1;
    Some(child)
}

fn mark_instance(c: &mut Cluster, clone: RscIx, rsc: RscIx) {
    let (promotable, notify) = (c.rscs[clone].traits.promotable, c.rscs[clone].traits.notify);
    for ix in std::iter::once(rsc).chain(c.rscs[rsc].children.clone()) {
        let r = &mut c.rscs[ix];
        r.traits.promotable = promotable;
        // An instance that sets `notify` itself is notified at least of its own stop.
        r.traits.notify |= notify;
        if r.traits.unique && r.kind == Kind::Primitive && has_no_instances(&r.class) {
            r.traits.unique = false;
            make_anonymous(c, clone, ix);
        }
    }
}

/// Whether agents of a class do not support numbered instances.
fn has_no_instances(class: &str) -> bool {
    matches!(class, "lsb" | "systemd" | "service" | "upstart")
}

/// Makes a clone anonymous because the agent of one of its parts does not support instance numbers.
///
/// Whether a part has an instance number is set by its own meta-attributes, which default to those of the clone. Each
/// time such a part is created, the numbers are removed from it, from the clone and from all earlier instances. The
/// other parts of the newest instance therefore keep their numbers (Pacemaker 2.1.5 and 3.0.2): a history without a
/// number does not belong to them but to a removed resource.
fn make_anonymous(c: &mut Cluster, clone: RscIx, member: RscIx) {
    for earlier in c.rscs[clone].children.clone() {
        for part in std::iter::once(earlier).chain(c.rscs[earlier].children.clone()) {
            c.rscs[part].traits.unique = false;
        }
    }
    let nodes = u32::try_from(c.nodes.len()).unwrap_or(1).max(1);
    let settings = &mut c.rscs[clone].clone;
    settings.max = settings.max.min(nodes);
    settings.node_max = settings.node_max.min(1);
    if !std::mem::take(&mut c.rscs[clone].traits.unique) {
        return;
    }
    let member = &c.rscs[member];
    c.problem(format!(
        "clone '{}': globally-unique is ignored, since resources of class {} such as '{}' have no numbered instances",
        c.rscs[clone].id,
        member.class,
        names::base_name(&member.id)
    ));
}

/// Creates an implicit connection resource for the guest node of each container.
fn link_guests(c: &mut Cluster) {
    for container in c.rscs.indices() {
        if c.rscs[container].kind != Kind::Primitive {
            continue;
        }
        let guest = resource::REMOTE_NODE.text(&c.rscs[container].meta);
        let Some(guest) = guest.map(str::to_owned) else {
            continue;
        };
        let xml = connection_xml(&guest, &c.rscs[container]);
        let Some(ix) = create(c, &xml, None, None) else {
            continue;
        };
        c.top.push(ix);
        attach_guest(c, container, ix);
    }
    for inner in c.rscs.indices() {
        let Some(id) = c.rscs[inner].meta.get("container").cloned() else {
            continue;
        };
        if let Some(outer) = c
            .rsc_ids
            .get(&id)
            .copied()
            .or_else(|| checked_sibling(c, inner, &id))
            && c.rscs[inner].container.is_none()
            && outer != inner
        {
            attach_guest(c, outer, inner);
        }
    }
}

/// In a cloned group, a check has the server of its own instance.
fn checked_sibling(c: &Cluster, check: RscIx, server: &str) -> Option<RscIx> {
    let r = &c.rscs[check];
    let agent = cib::agents::Agent::new(r.provider.as_deref(), &r.agent);
    let group = r
        .parent
        .filter(|_| agent.has(cib::agents::Capability::AsksAsClient))?;
    let mut members = c.rscs[group].children.iter().copied();
    members.find(|it| names::base_name(&c.rscs[*it].id) == server)
}

/// Records that a resource runs inside another.
pub(crate) fn attach_guest(c: &mut Cluster, container: RscIx, inner: RscIx) {
    c.rscs[inner].container = Some(container);
    c.rscs[container].contained.push(inner);
}

fn connection_xml(name: &str, container: &Rsc) -> Element {
    let text = |option: Setting| option.text(&container.meta);
    let mut parts = vec![
        meta_pair(name, "internal", "container", &container.id),
        meta_pair(name, "internal", "internal", "true"),
    ];
    if let Some(value) = text(resource::REMOTE_ALLOW_MIGRATE) {
        let migrates = resource::ALLOW_MIGRATE.name;
        parts.push(meta_pair(name, "internal", migrates, value));
    }
    if let Some(value) = text(resource::IS_MANAGED) {
        parts.push(meta_pair(
            name,
            "internal",
            resource::IS_MANAGED.name,
            value,
        ));
    }
    let mut meta = Element::new("meta_attributes").with_attr("id", format!("{name}-internal"));
    for part in parts {
        meta.push(part);
    }
    let op = |op: &str, timeout: &str, interval: &str| {
        Element::new("op")
            .with_attr("id", format!("{name}-{op}-interval-{interval}"))
            .with_attr("name", op)
            .with_attr("interval", interval)
            .with_attr("timeout", timeout)
    };
    let start =
        text(resource::REMOTE_CONNECT_TIMEOUT).unwrap_or(resource::REMOTE_CONNECT_TIMEOUT.default);
    let ops = Element::new("operations")
        .with_child(op("monitor", "30s", "30s"))
        .with_child(op("start", start, "0s"));
    let mut out = Element::new("primitive")
        .with_attr("id", name)
        .with_attr("class", "ocf")
        .with_attr("provider", "pacemaker")
        .with_attr("type", "remote")
        .with_child(meta)
        .with_child(ops);
    let mut attributes =
        Element::new("instance_attributes").with_attr("id", format!("{name}-instance_attributes"));
    let mut any = false;
    for (option, attr) in [
        (resource::REMOTE_ADDR, "addr"),
        (resource::REMOTE_PORT, "port"),
    ] {
        if let Some(value) = text(option) {
            attributes.push(meta_pair(name, "instance_attributes", attr, value));
            any = true;
        }
    }
    if any {
        out.push(attributes);
    }
    out
}

fn meta_pair(rsc: &str, block: &str, name: &str, value: &str) -> Element {
    Element::nvpair(format!("{rsc}-{block}-{name}"), name, value)
}

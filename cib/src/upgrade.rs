//! Upgrades a document with an older schema to the current one.
//!
//! What has a new name is renamed, what belongs elsewhere is moved, and what nothing reads any more is dropped. The effect of the
//! configuration stays the same, or a [`Note`] says how it differs. The rules come from observing what Pacemaker's
//! `cibadmin --upgrade` does with old documents.

mod heartbeat;
mod note;

pub(crate) use note::Notes;
pub use note::{Note, NoteKind};

use crate::{Element, options::BOOTSTRAP, schema::SchemaVersion};

/// The schema to upgrade to. It is the newest one that accepts both the old names (`Master`, `<master>`) and the current ones, so
/// that old and new programs and examples work with the document.
pub const TARGET: SchemaVersion = SchemaVersion(3, 10);

/// The result of [`convert`].
#[derive(Clone, Debug)]
pub struct Converted {
    /// The upgraded document. What was wrong in the old one and has no clear meaning is still wrong.
    pub document: Element,
    /// Everything that has changed in meaning, or has no equivalent.
    pub notes: Vec<Note>,
}

/// Works like [`convert`], without the notes.
#[must_use]
pub fn upgrade(document: &Element) -> Element {
    convert(document).document
}

/// Whether a document is from Heartbeat 2. Such a document means something else, or nothing, until it is converted.
#[must_use]
pub fn is_from_heartbeat(document: &Element) -> bool {
    heartbeat::wrote(document)
}

/// Upgrades a document to [`TARGET`], even one from Heartbeat 2. A document that is newer, or has no schema, stays as it is.
#[must_use]
pub fn convert(old: &Element) -> Converted {
    let (mut document, mut notes) = (old.clone(), Notes::default());
    if is_from_heartbeat(old) {
        heartbeat::renew(&mut document, &mut notes);
        from_pacemaker(&mut document, &mut notes);
        heartbeat::finish(&mut document, &mut notes);
    } else {
        from_pacemaker(&mut document, &mut notes);
    }
    Converted {
        document,
        notes: notes.0,
    }
}

fn from_pacemaker(document: &mut Element, notes: &mut Notes) {
    let version = document.attr("validate-with").unwrap_or_default();
    let Some(version) = SchemaVersion::from_name(version).filter(|v| *v < TARGET) else {
        return;
    };
    document.set_attr("validate-with", TARGET.to_string());
    if let Some(configuration) = document.child_mut("configuration") {
        if version < SchemaVersion(2, 0) {
            access(configuration);
        }
        if version < SchemaVersion(3, 0) {
            options(configuration, notes);
            nodes(configuration);
            resources(configuration, notes);
            constraints(configuration, notes);
        }
    }
}

/// Converts access control lists. Up to schema 1.3 a user had permissions of his own; later schemas use roles.
fn access(configuration: &mut Element) {
    let Some(acls) = configuration.child_mut("acls") else {
        return;
    };
    let mut roles = Vec::new();
    for subject in acls.children_mut() {
        match subject.name() {
            "acl_role" => *subject = role(subject, subject.id().unwrap_or_default()),
            "acl_user" => {
                let id = subject.id().unwrap_or_default().to_owned();
                let mut target = Element::new("acl_target").with_attr("id", &id);
                for reference in subject.children_named("role_ref") {
                    let role = reference.id().unwrap_or_default();
                    target.push(Element::new("role").with_attr("id", role));
                }
                let own = format!("auto-{id}");
                let own = role(subject, &own);
                if let Some(id) = own.id().filter(|_| !own.is_empty()) {
                    target.push(Element::new("role").with_attr("id", id));
                    roles.push(own);
                }
                *subject = target;
            }
            _ => {}
        }
    }
    roles.into_iter().for_each(|role| acls.push(role));
}

/// Creates a role with the permissions of an old element.
fn role(old: &Element, id: &str) -> Element {
    let mut role = Element::new("acl_role").with_attr("id", id);
    let kinds = ["read", "write", "deny"];
    for old in old.children().filter(|c| kinds.contains(&c.name())) {
        let mut permission = Element::new("acl_permission");
        for (name, value) in old.attrs() {
            let name = match name {
                "tag" => "object-type",
                "ref" => "reference",
                other => other,
            };
            permission.set_attr(name, value);
        }
        role.push(permission.with_attr("kind", old.name()));
    }
    role
}

/// What happens to an old option.
enum OptionChange {
    /// It has a new name.
    Renamed(&'static str),
    /// It is now a default for all resources.
    OfResources(&'static str),
    /// It is now a default for all operations.
    OfOperations(&'static str),
    /// Nothing reads it any more.
    Gone,
}

/// Returns what happens to a cluster option, or `None` if it stays as it is.
fn change_of(option: &str) -> Option<OptionChange> {
    Some(match option {
        "default-resource-stickiness" | "default_resource_stickiness" => {
            OptionChange::OfResources("resource-stickiness")
        }
        "is-managed-default" | "is_managed_default" => OptionChange::OfResources("is-managed"),
        "default-action-timeout" | "default_action_timeout" => {
            OptionChange::OfOperations("timeout")
        }
        "stonith_enabled" => OptionChange::Renamed("stonith-enabled"),
        "stonith_action" => OptionChange::Renamed("stonith-action"),
        "symmetric_cluster" => OptionChange::Renamed("symmetric-cluster"),
        "no_quorum_policy" => OptionChange::Renamed("no-quorum-policy"),
        "stop_orphan_resources" => OptionChange::Renamed("stop-orphan-resources"),
        "stop_orphan_actions" => OptionChange::Renamed("stop-orphan-actions"),
        "remove_after_stop" => OptionChange::Renamed("remove-after-stop"),
        "transition_idle_timeout" => OptionChange::Renamed("cluster-delay"),
        "dc_deadtime" => OptionChange::Renamed("dc-deadtime"),
        "startup_fencing" => OptionChange::Renamed("startup-fencing"),
        "election_timeout" => OptionChange::Renamed("election-timeout"),
        "shutdown_escalation" => OptionChange::Renamed("shutdown-escalation"),
        "cluster_recheck_interval" => OptionChange::Renamed("cluster-recheck-interval"),
        "default-resource-failure-stickiness"
        | "default_resource_failure_stickiness"
        | "default-migration-threshold"
        | "default_migration_threshold"
        | "expected-quorum-votes"
        | "notification-agent"
        | "notification-recipient" => OptionChange::Gone,
        _ => return None,
    })
}

fn options(configuration: &mut Element, notes: &mut Notes) {
    let change = |pair: &Element| pair.attr("name").and_then(change_of);
    move_to_defaults(
        configuration,
        "op_defaults",
        "op_defaults",
        |pair| match change(pair)? {
            OptionChange::OfOperations(name) => Some(pair.clone().with_attr("name", name)),
            _ => None,
        },
    );
    move_to_defaults(
        configuration,
        "rsc_defaults",
        "rsc_defaults",
        |pair| match change(pair)? {
            OptionChange::OfResources(name) => Some(pair.clone().with_attr("name", name)),
            _ => None,
        },
    );
    let sets = configuration.child_mut("crm_config");
    for set in sets.into_iter().flat_map(Element::children_mut) {
        for pair in set.children_mut() {
            match change(pair) {
                Some(OptionChange::Renamed(name)) => pair.set_attr("name", name),
                Some(OptionChange::Gone) => left_out(pair, notes),
                _ => {}
            }
        }
        // Renamed options are kept: their new names have no entry in `change_of`.
        set.retain_children(|pair| change(pair).is_none());
    }
}

/// Notes that an option or a meta-attribute no longer exists.
fn left_out(pair: &Element, notes: &mut Notes) {
    let name = pair.attr("name").unwrap_or_default();
    let text = format!("{name} is left out");
    if name == "expected-quorum-votes" {
        notes.changed(pair, format!("{text}: the members are counted"));
    } else if name.starts_with("notification") {
        notes.lost(pair, format!("{text}: configure an alert"));
    } else if name.starts_with("isolation") {
        notes.lost(
            pair,
            format!("{text}: the resource runs outside a container"),
        );
    } else {
        notes.lost(pair, format!("{text}: set migration-threshold instead"));
    }
}

/// Adds the pairs that `moved` makes of cluster options to a section of defaults, under the same rules and with the same
/// precedence. Defaults that are there already come first, as they did before.
fn move_to_defaults(
    configuration: &mut Element,
    section: &str,
    name: &str,
    mut moved: impl FnMut(&Element) -> Option<Element>,
) {
    let mut sets = Vec::new();
    let options = configuration.child("crm_config").into_iter();
    for old in options.flat_map(Element::children) {
        let id = match sets.len() {
            0 => format!("upgraded-{name}"),
            count => format!("upgraded-{name}-{}", count + 1),
        };
        let pairs = old.children().filter_map(&mut moved);
        let set = pairs.fold(set_like(old, &id), Element::with_child);
        if set.child("nvpair").is_some() {
            sets.push((old.id() == Some(BOOTSTRAP), set));
        }
    }
    let are_several = sets.len() > 1;
    for (position, (leads, mut set)) in sets.into_iter().enumerate() {
        if leads && are_several {
            set.set_attr("score", "INFINITY");
        }
        configuration
            .child_or_insert(section)
            .insert_child(position, set);
    }
}

/// Creates an empty set of meta-attributes that applies when another set does.
fn set_like(other: &Element, id: &str) -> Element {
    fn prefix_ids(element: &mut Element, prefix: &str) {
        if let Some(id) = element.id().map(|id| format!("{prefix}-{id}")) {
            element.set_attr("id", id);
        }
        element.children_mut().for_each(|e| prefix_ids(e, prefix));
    }
    let mut set = Element::new("meta_attributes").with_attr("id", id);
    if let Some(score) = other.attr("score") {
        set.set_attr("score", score);
    }
    if let Some(mut rule) = other.child("rule").cloned() {
        prefix_ids(&mut rule, id);
        set.push(rule);
    }
    set
}

fn nodes(configuration: &mut Element) {
    let nodes = configuration.child_mut("nodes");
    for node in nodes.into_iter().flat_map(Element::children_mut) {
        if node.attr("type") == Some("normal") {
            node.set_attr("type", "member");
        }
    }
}

fn resources(configuration: &mut Element, notes: &mut Notes) {
    if let Some(resources) = configuration.child_mut("resources") {
        within(resources, notes);
    }
}

/// Converts resources, including those in groups, clones and bundles.
fn within(parent: &mut Element, notes: &mut Notes) {
    for element in parent.children_mut() {
        match element.name() {
            "primitive" | "template" => {
                requirements(element, notes);
                within(element, notes);
            }
            "meta_attributes" => {
                for pair in element.children().filter(|pair| is_past(pair)) {
                    left_out(pair, notes);
                }
                element.retain_children(|pair| !is_past(pair));
            }
            "instance_attributes" => fencing(element, notes),
            "operations" => {}
            _ => within(element, notes),
        }
    }
}

/// Whether a meta-attribute is obsolete.
fn is_past(pair: &Element) -> bool {
    const PAST: [&str; 6] = [
        "isolation",
        "isolation-instance",
        "isolation-wrapper",
        "isolation-host",
        "resource-failure-stickiness",
        "resource_failure_stickiness",
    ];
    pair.attr("name").is_some_and(|name| PAST.contains(&name))
}

/// Moves `requires` from the start operation to the resource, where newer schemas have it.
fn requirements(primitive: &mut Element, notes: &mut Notes) {
    let id = primitive.id().unwrap_or_default().to_owned();
    let mut needed = None;
    let operations = primitive.child_mut("operations");
    for op in operations.into_iter().flat_map(Element::children_mut) {
        let requires = op.attr("requires").map(str::to_owned);
        if op.attr("name") == Some("start") {
            needed = requires.or(needed);
        } else if let Some(requires) = requires {
            let text = format!("it no longer requires '{requires}': only a start has requirements");
            notes.changed(op, text);
        }
        op.remove_attr("requires");
    }
    if let Some(value) = needed {
        let pair = Element::nvpair(format!("upgraded-{id}-requires"), "requires", value);
        let set = Element::new("meta_attributes").with_attr("id", format!("upgraded-{id}"));
        primitive.push(set.with_child(pair));
    }
}

/// Converts parameters of fence devices: `pcmk_off_cmd` becomes `pcmk_off_action`. Of `pcmk_arg_map`, only the name of the
/// parameter that takes the node's name is kept.
fn fencing(set: &mut Element, notes: &mut Notes) {
    for pair in set.children_mut() {
        let name = pair.attr("name").unwrap_or_default();
        if name == ARGUMENTS {
            let text = format!("of {ARGUMENTS}, only the parameter that takes the node is kept");
            notes.lost(pair, text);
        }
        let action = name
            .strip_prefix("pcmk_")
            .and_then(|n| n.strip_suffix("_cmd"));
        if let Some(action) = action {
            let name = format!("pcmk_{action}_action");
            pair.set_attr("name", name);
        } else if name == ARGUMENTS
            && let Some(argument) = pair.attr("value").and_then(of_port).map(str::to_owned)
        {
            pair.set_attr("name", "pcmk_host_argument");
            pair.set_attr("value", argument);
        }
    }
    set.retain_children(|pair| pair.attr("name") != Some(ARGUMENTS));
}

const ARGUMENTS: &str = "pcmk_arg_map";

fn of_port(map: &str) -> Option<&str> {
    map.split([',', ';', ' '])
        .find_map(|pair| pair.strip_prefix("port:"))
}

fn constraints(configuration: &mut Element, notes: &mut Notes) {
    let constraints = configuration.child_mut("constraints");
    for constraint in constraints.into_iter().flat_map(Element::children_mut) {
        if constraint.name() == "rsc_colocation" {
            for name in ["score-attribute", "score-attribute-mangle"] {
                if constraint.remove_attr(name) {
                    notes.changed(constraint, format!("{name} is left out: it had no effect"));
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schema;
    use expect_test::expect;

    const OLD: &str = r#"
<cib validate-with="pacemaker-1.2" admin_epoch="0" epoch="6" num_updates="3">
  <configuration>
    <crm_config>
      <cluster_property_set id="o">
        <nvpair id="o-1" name="default-action-timeout" value="30s"/>
        <nvpair id="o-2" name="default-resource-stickiness" value="5"/>
        <nvpair id="o-3" name="no_quorum_policy" value="ignore"/>
        <nvpair id="o-4" name="expected-quorum-votes" value="2"/>
        <nvpair id="o-5" name="stonith-enabled" value="true"/>
      </cluster_property_set>
    </crm_config>
    <nodes>
      <node id="1" uname="alpha" type="normal"/>
    </nodes>
    <resources>
      <primitive id="f" class="stonith" type="fence_ipmilan">
        <instance_attributes id="f-i">
          <nvpair id="f-1" name="pcmk_arg_map" value="port:ip"/>
          <nvpair id="f-2" name="pcmk_off_cmd" value="off"/>
        </instance_attributes>
      </primitive>
      <master id="m">
        <primitive id="p" class="ocf" provider="heartbeat" type="Dummy">
          <operations>
            <op id="p-s" name="start" interval="0" requires="fencing"/>
            <op id="p-o" name="monitor" interval="10" requires="nothing"/>
          </operations>
          <meta_attributes id="p-m">
            <nvpair id="p-m-1" name="isolation" value="3"/>
          </meta_attributes>
        </primitive>
      </master>
    </resources>
    <constraints/>
    <acls>
      <acl_role id="r">
        <write id="r1" tag="nvpair"/>
      </acl_role>
      <acl_user id="hans">
        <role_ref id="r"/>
        <read id="h1" ref="p"/>
      </acl_user>
    </acls>
  </configuration>
</cib>"#;

    #[test]
    fn an_old_document_says_the_same_in_the_words_of_today() {
        let old = Element::parse(OLD).unwrap();
        let new = upgrade(&old);
        expect![[r#"
            <cib validate-with="pacemaker-3.10" admin_epoch="0" epoch="6" num_updates="3">
              <configuration>
                <crm_config>
                  <cluster_property_set id="o">
                    <nvpair id="o-3" name="no-quorum-policy" value="ignore"/>
                    <nvpair id="o-5" name="stonith-enabled" value="true"/>
                  </cluster_property_set>
                </crm_config>
                <nodes>
                  <node id="1" uname="alpha" type="member"/>
                </nodes>
                <resources>
                  <primitive id="f" class="stonith" type="fence_ipmilan">
                    <instance_attributes id="f-i">
                      <nvpair id="f-1" name="pcmk_host_argument" value="ip"/>
                      <nvpair id="f-2" name="pcmk_off_action" value="off"/>
                    </instance_attributes>
                  </primitive>
                  <master id="m">
                    <primitive id="p" class="ocf" provider="heartbeat" type="Dummy">
                      <operations>
                        <op id="p-s" name="start" interval="0"/>
                        <op id="p-o" name="monitor" interval="10"/>
                      </operations>
                      <meta_attributes id="p-m"/>
                      <meta_attributes id="upgraded-p">
                        <nvpair id="upgraded-p-requires" name="requires" value="fencing"/>
                      </meta_attributes>
                    </primitive>
                  </master>
                </resources>
                <constraints/>
                <acls>
                  <acl_role id="r">
                    <acl_permission id="r1" object-type="nvpair" kind="write"/>
                  </acl_role>
                  <acl_target id="hans">
                    <role id="r"/>
                    <role id="auto-hans"/>
                  </acl_target>
                  <acl_role id="auto-hans">
                    <acl_permission id="h1" reference="p" kind="read"/>
                  </acl_role>
                </acls>
                <op_defaults>
                  <meta_attributes id="upgraded-op_defaults">
                    <nvpair id="o-1" name="timeout" value="30s"/>
                  </meta_attributes>
                </op_defaults>
                <rsc_defaults>
                  <meta_attributes id="upgraded-rsc_defaults">
                    <nvpair id="o-2" name="resource-stickiness" value="5"/>
                  </meta_attributes>
                </rsc_defaults>
              </configuration>
            </cib>
        "#]]
        .assert_eq(&new.to_xml());
        assert!(schema::is_valid(&new), "{:?}", schema::check(&new));
        assert_eq!(upgrade(&new), new);
    }

    #[test]
    fn what_is_left_out_is_named() {
        let notes = convert(&Element::parse(OLD).unwrap()).notes;
        let notes: String = notes.iter().map(|note| format!("{note}\n")).collect();
        expect![[r#"
            changed: line 9, <nvpair id="o-4">: expected-quorum-votes is left out: the members are counted
            no equivalent: line 19, <nvpair id="f-1">: of pcmk_arg_map, only the parameter that takes the node is kept
            changed: line 27, <op id="p-o">: it no longer requires 'nothing': only a start has requirements
            no equivalent: line 30, <nvpair id="p-m-1">: isolation is left out: the resource runs outside a container
        "#]].assert_eq(&notes);
    }

    #[test]
    fn a_default_keeps_its_rule_and_yields_to_newer_defaults() {
        let old = r#"<cib validate-with="pacemaker-1.2"><configuration><crm_config><cluster_property_set id="day" score="2">
            <rule id="r" score="0"><date_expression id="d" operation="gt" start="2030-01-01"/></rule>
            <nvpair id="s" name="default-resource-stickiness" value="9"/></cluster_property_set></crm_config>
            <rsc_defaults><meta_attributes id="newer"/></rsc_defaults></configuration></cib>"#;
        let new = upgrade(&Element::parse(old).unwrap());
        let defaults = new.child("configuration").unwrap().child("rsc_defaults");
        expect![[r#"
            <rsc_defaults>
              <meta_attributes id="upgraded-rsc_defaults" score="2">
                <rule id="upgraded-rsc_defaults-r" score="0">
                  <date_expression id="upgraded-rsc_defaults-d" operation="gt" start="2030-01-01"/>
                </rule>
                <nvpair id="s" name="resource-stickiness" value="9"/>
              </meta_attributes>
              <meta_attributes id="newer"/>
            </rsc_defaults>
        "#]]
        .assert_eq(&defaults.unwrap().to_xml());
    }

    #[test]
    fn every_schema_that_an_empty_document_may_name_leads_to_the_newest() {
        for version in SchemaVersion::all() {
            let old = crate::edit::empty_document().with_attr("validate-with", version.to_string());
            let new = upgrade(&old);
            let reached = new.attr("validate-with").and_then(SchemaVersion::from_name);
            assert_eq!(reached, Some(TARGET.max(version)));
        }
    }
}

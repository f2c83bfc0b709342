use super::*;
use crate::guards::RELEASED;
use ocf_runner::systemd::{MANAGED, NEEDED};

/// A node whose units are written as `NAME Property=a,b …`. A unit that is not listed does not exist.
struct Described(&'static [&'static str]);

const NODE: Described = Described(&[
    "nginx.service Wants=network-online.target",
    "ssh.service",
    "mariadb.service TriggeredBy=mariadb.socket State=active",
    "mysql.service Id=mariadb.service TriggeredBy=mariadb.socket",
    "mariadb.socket Triggers=mariadb.service State=active",
    "app.service TriggeredBy=app.socket,app.timer State=inactive",
    "app.socket Triggers=app.service State=active",
    "app.timer Triggers=app.service",
    "vpn.service Wants=vpn@a.service,ssh.service ConsistsOf=vpn@a.service,vpn@b.service",
    "vpn@a.service",
    "vpn@b.service",
    "rsyslog.service Alias=syslog.service,ssh.service,log@.service",
]);

impl Described {
    fn values(&self, unit: &str, property: &str) -> Option<Vec<String>> {
        let line = self
            .0
            .iter()
            .find(|it| it.split(' ').next() == Some(unit))?;
        let lists = line
            .split(' ')
            .filter_map(|it| it.strip_prefix(property)?.strip_prefix('='));
        Some(
            lists
                .flat_map(|it| it.split(','))
                .map(str::to_owned)
                .collect(),
        )
    }
}

impl Machine for Described {
    fn unit_of(&self, resource: &Resource) -> Option<String> {
        resource.agent.strip_prefix("systemd:").map(str::to_owned)
    }

    /// The agent is named after its packaged unit, with a question mark if that is in doubt.
    fn packaged(&self, resource: &Resource) -> Vec<Packaged> {
        let unit = resource.agent.trim_end_matches('?').to_owned();
        let is_certain = unit == resource.agent;
        vec![Packaged { unit, is_certain }]
    }

    fn look(&self, name: &str) -> Unit {
        let list = |property| self.values(name, property).unwrap_or_default();
        Unit {
            id: list("Id").pop().unwrap_or_else(|| name.to_owned()),
            load_state: self
                .values(name, "")
                .map_or("not-found", |_| "loaded")
                .to_owned(),
            active_state: list("State").concat(),
            fragment_path: format!("/lib/{name}"),
            pulled_in: list("Wants"),
            parts: list("ConsistsOf"),
            triggered_by: list("TriggeredBy"),
            triggers: list("Triggers"),
            ..Unit::default()
        }
    }

    fn text_of(&self, unit: &Unit) -> String {
        let aliases = self.values(&unit.id, "Alias").unwrap_or_default();
        format!(
            "[Install]\n#Alias=old.service\nAlias={}\n",
            aliases.join(" ")
        )
    }
}

fn resource(agent: &str, spread: Spread) -> Resource {
    Resource {
        id: "r".to_owned(),
        agent: agent.to_owned(),
        parameters: BTreeMap::new(),
        spread,
        is_released: false,
    }
}

fn single(agent: &str) -> Resource {
    resource(agent, Spread::OneNode)
}

fn decide(resources: &[Resource], present: &[&str]) -> Decision {
    Decision::of(
        resources,
        &present.iter().map(|it| (*it).to_owned()).collect(),
        &NODE,
    )
}

/// Returns each guarded unit with its owners.
fn guards(resources: &[Resource], present: &[&str]) -> Vec<String> {
    let all = decide(resources, present).guards.into_iter();
    all.map(|(unit, guard)| format!("{unit} by {}", Vec::from_iter(guard.owners).join(" ")))
        .collect()
}

#[test]
fn a_unit_is_guarded_with_what_it_groups_but_not_with_what_it_needs() {
    assert_eq!(
        guards(&[single("systemd:nginx.service")], &[]),
        ["nginx.service by nginx.service"]
    );
    assert_eq!(
        guards(&[single("systemd:vpn.service")], &[]),
        ["vpn.service by vpn.service", "vpn@a.service by vpn.service"]
    );
    assert_eq!(
        guards(&[single("systemd:vpn@b.service")], &[]),
        ["vpn@b.service by vpn@b.service"]
    );
    assert_eq!(
        guards(&[single("systemd:later.service")], &[]),
        ["later.service by later.service"]
    );
    assert!(guards(&[], &["nginx.service"]).is_empty());
}

#[test]
fn a_socket_goes_with_its_service_and_a_service_with_its_trigger() {
    assert_eq!(
        guards(&[single("systemd:app.service")], &[]),
        ["app.service by app.service", "app.socket by app.service"]
    );
    assert_eq!(
        guards(&[single("systemd:app.timer")], &[]),
        ["app.service by app.timer", "app.timer by app.timer"]
    );
    let both = [single("systemd:app.socket"), single("systemd:app.service")];
    assert_eq!(
        guards(&both, &[]),
        [
            "app.service by app.service app.socket",
            "app.socket by app.service app.socket"
        ]
    );
}

#[test]
fn the_guard_has_the_real_name_and_the_permit_that_of_the_resource() {
    assert_eq!(
        guards(&[single("systemd:mysql.service")], &[]),
        [
            "mariadb.service by mysql.service",
            "mariadb.socket by mysql.service"
        ]
    );
}

#[test]
fn the_units_of_a_plain_clone_are_never_guarded() {
    for spread in [Spread::PlainClone, Spread::Promotable] {
        assert!(guards(&[resource("systemd:ssh.service", spread)], &["ssh.service"]).is_empty());
    }
    assert!(guards(&[resource("nginx.service", Spread::PlainClone)], &[]).is_empty());
    let mixed = [
        single("systemd:vpn.service"),
        resource("systemd:vpn@a.service", Spread::PlainClone),
    ];
    assert_eq!(guards(&mixed, &[]), ["vpn.service by vpn.service"]);
}

#[test]
fn a_packaged_unit_gets_a_new_guard_only_if_it_certainly_is_the_same_server() {
    let expected = [
        "mariadb.service by mariadb.service",
        "mariadb.socket by mariadb.service",
    ];
    assert_eq!(
        guards(&[resource("mysql.service", Spread::Promotable)], &[]),
        expected
    );
    for doubtful in ["nginx.service?", "vpn.service"] {
        let decision = decide(&[single(doubtful)], &[]);
        assert_eq!(
            (decision.guards.len(), decision.doubtful.len()),
            (0, 1),
            "{doubtful}"
        );
    }
    assert_eq!(
        guards(&[single("nginx.service?")], &["nginx.service"]),
        ["nginx.service by nginx.service"]
    );
}

#[test]
fn a_released_resource_keeps_its_guard_and_gets_no_new_one() {
    let released = [Resource {
        is_released: true,
        ..single("systemd:mysql.service")
    }];
    let never_managed = decide(&released, &[]);
    assert!(never_managed.guards.is_empty() && never_managed.released.is_empty());
    let present = ["mariadb.service", "mariadb.socket"];
    assert_eq!(guards(&released, &present).len(), 2);
    assert_eq!(
        Vec::from_iter(decide(&released, &present).released),
        ["mysql.service"]
    );
    assert!(
        decide(&[single("systemd:mysql.service")], &present)
            .released
            .is_empty()
    );
}

#[test]
fn an_open_socket_is_closed_unless_the_cluster_will_find_it_in_use() {
    let is_closed =
        |agent, unit: &str| decide(&[single(agent)], &[]).guards[unit].must_be_closed(unit, &NODE);
    assert!(is_closed("systemd:app.service", "app.socket"));
    assert!(is_closed("mariadb.service", "mariadb.socket"));
    assert!(!is_closed("systemd:mariadb.service", "mariadb.socket"));
    assert!(!is_closed("systemd:app.socket", "app.socket"));
    assert!(!is_closed("mariadb.service", "mariadb.service"));
}

#[test]
fn the_condition_holds_only_with_a_permit() {
    let settings = |resources: &[Resource], unit: &str| {
        let text = decide(resources, &[]).guards[unit].text(unit, Path::new("/run"));
        Vec::from_iter(text.lines().filter(|it| !it.starts_with('#'))).join(" ")
    };
    assert_eq!(
        settings(&[single(r"systemd:a\x2db.mount")], r"a\x2db.mount"),
        "[Unit] ConditionPathExistsGlob=/run/a?x2db.mount.d/50-systole.*"
    );
    assert_eq!(
        settings(
            &[single("systemd:mysql.service"), single("mariadb.service")],
            "mariadb.service"
        ),
        "[Unit] ConditionPathExistsGlob=/run/{mariadb.service,mysql.service}.d/50-systole.* [Service] Restart=no"
    );
    let permits = glob::Pattern::new(PERMITS).unwrap();
    assert_eq!(
        [MANAGED, RELEASED, NEEDED].map(|it| permits.matches(it)),
        [true, true, false]
    );
}

#[test]
fn only_an_alias_that_no_unit_has_is_restored() {
    let lost = lost_aliases(&[single("systemd:rsyslog.service")], &NODE);
    assert_eq!(
        Vec::from_iter(lost),
        [(
            "syslog.service".to_owned(),
            "/lib/rsyslog.service".to_owned()
        )]
    );
}

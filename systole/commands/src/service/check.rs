//! The check of a service: the options `--check…` of `add` and `set`, and the resource that they make.

use super::{
    routes,
    settings::{self, PARAMETERS},
};
use crate::{
    configuration::{self as config, ADDRESS_AGENT, ROUTE_AGENT, SERVICE, TEMPLATE},
    inspection::{listening, survey},
    removal,
};
use cib::{
    Element,
    options::{
        clone::{GLOBALLY_UNIQUE, PROMOTABLE},
        resource::{FAILURE_TIMEOUT, MIGRATION_THRESHOLD},
    },
};
use clap::Args;
use client::{Failure, source::Source, values};
use diagnosis::checks::{self, is_check};
use ocf_agents::check::{
    AGENT, FAILED, SERVER,
    settings::{self as agent, Settings},
};
use ocf_runner::KnownProgram;
use scheduler::{base_name, view::View};
use std::{collections::BTreeMap, net::IpAddr, time::Duration};

const INTERVAL: &str = "2s";
/// The first pause before the other nodes are tried again, if the check has failed on all of them.
const RETRY_AFTER: &str = "30s";
/// The value for the check agent's parameter `kill_after`. When a systemd unit is stopped after a failed health check, its server is killed once
/// it has been idle for this long.
const KILL_AFTER: &str = "10s";
/// The value for the check agent's parameter `calm_interval`: the time between test connections to a TCP or UDP port while the server shows no
/// sign of trouble, such as waiting clients.
const CALM_INTERVAL: &str = "60s";
const STOP_TIMEOUT_S: u64 = 20;
/// The first failure restarts the server, and the second moves it.
const FAILURES_ON_A_NODE: &str = "2";

/// What the server must answer.
#[derive(Debug, Default, Args)]
pub(super) struct Check {
    /// Ask the server on its node: get an http:// or https:// URL, connect to a TCP port, try udp:PORT or dns:PORT, or run a command
    /// that must exit with 0. If that fails, the server is restarted, and then moved.
    #[arg(long, value_name = "URL|PORT|COMMAND", value_parser = question)]
    check: Option<(&'static str, String)>,
    /// How often to ask [default: 2s; a TCP or UDP port only once a minute while no client waits].
    #[arg(long, value_name = "TIME", value_parser = time)]
    check_interval: Option<String>,
    /// How long an answer may take [default: 2s].
    #[arg(long, value_name = "TIME", value_parser = time)]
    check_timeout: Option<String>,
    /// How many attempts in a row must fail before the check does [default: 3].
    #[arg(long, value_name = "NUMBER", value_parser = agent::attempts)]
    check_failures: Option<u32>,
    /// How many attempts in a row must succeed after a start or a failure [default: 1].
    #[arg(long, value_name = "NUMBER", value_parser = agent::attempts)]
    check_successes: Option<u32>,
    /// How long a server that was just started may take to answer [default: 10s].
    #[arg(long, value_name = "TIME", value_parser = time)]
    check_grace: Option<String>,
}

impl Check {
    /// Gives the service with this name its check, or changes the one that it has.
    ///
    /// # Errors
    /// The service cannot have a check, or the options do not describe one.
    pub(super) fn apply(
        &self,
        configuration: &mut Element,
        name: &str,
        has_default_threshold: bool,
    ) -> Result<(), Failure> {
        let given = self.parameters();
        if given.is_empty() && self.check_interval.is_none() {
            return Ok(());
        }
        let main = main_resource(configuration, name)?.clone();
        if of(configuration, name).is_none() {
            if self.check.is_none() {
                return Err(Failure::usage(format!(
                    "{name} has no check: say what to ask with --check"
                )));
            }
            create(configuration, name, &main, has_default_threshold)?;
            if let Some((agent::PORT | agent::UDP_PORT, _)) = self.check {
                settings::put(
                    configuration,
                    &id(name),
                    PARAMETERS,
                    agent::ATTEMPT_INTERVAL_WHILE_HEALTHY,
                    Some(CALM_INTERVAL),
                )?;
            }
        }
        if self.check_interval.is_some() {
            settings::put(
                configuration,
                &id(name),
                PARAMETERS,
                agent::ATTEMPT_INTERVAL_WHILE_HEALTHY,
                None,
            )?;
        }
        if let Some((kind, value)) = &self.check {
            if let Some(ip) = named_address(&main, value).map_err(Failure::usage)? {
                settings::put(configuration, &id(name), PARAMETERS, agent::IP, Some(ip))?;
            }
            for other in agent::QUESTIONS.iter().filter(|it| *it != kind) {
                settings::put(configuration, &id(name), PARAMETERS, other, None)?;
            }
        }
        for (parameter, value) in &given {
            settings::put(configuration, &id(name), PARAMETERS, parameter, Some(value))?;
        }
        self.set_times(configuration, name)
    }

    fn parameters(&self) -> Vec<(&'static str, String)> {
        let count = |number: Option<u32>| number.map(|it| it.to_string());
        let numbers = [
            (agent::TIMEOUT, self.check_timeout.clone()),
            (agent::FAILURES, count(self.check_failures)),
            (agent::SUCCESSES, count(self.check_successes)),
            (agent::GRACE, self.check_grace.clone()),
        ];
        let numbers = numbers
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?)));
        self.check.clone().into_iter().chain(numbers).collect()
    }

    /// Gives the operations the time for all their attempts.
    fn set_times(&self, configuration: &mut Element, name: &str) -> Result<(), Failure> {
        let Some(check) = of(configuration, name) else {
            return Ok(());
        };
        let monitor = check
            .descendants()
            .find(|e| e.attr("name") == Some("monitor"));
        let interval = self
            .check_interval
            .as_deref()
            .or(monitor.and_then(|op| op.attr("interval")));
        let interval = interval.unwrap_or(INTERVAL).to_owned();
        // A secret URL has no bearing on the times.
        let parameter = |name: &str| match name {
            agent::COMMAND => Some("true"),
            name if agent::QUESTIONS.contains(&name) => None,
            name => config::parameter(check, name),
        };
        let interval_ms = values::time_ms(&interval).map_err(Failure::usage)?;
        let [start, monitor] = Settings::of(parameter)
            .map_err(Failure::usage)?
            .timeouts(Duration::from_millis(interval_ms))
            .map(|time| format!("{}s", time.as_secs()));
        let options = [
            ["start", "timeout", &start],
            ["monitor", "timeout", &monitor],
            ["monitor", "interval", &interval],
        ];
        options.into_iter().try_for_each(|option| {
            settings::put_in_operation(configuration, &id(name), &option.map(str::to_owned))
        })
    }
}

/// The id of a service's check.
pub(super) fn id(service: &str) -> String {
    format!("{service}-check")
}

/// The check of a service.
pub(super) fn of<'c>(configuration: &'c Element, service: &str) -> Option<&'c Element> {
    let found = configuration.child("resources")?.find_id(&id(service));
    found.filter(|it| is_check(it))
}

/// Erases what the nodes remember of a check that was removed.
pub(super) fn forget(source: &mut Source, service: &str) -> Result<(), Failure> {
    let attribute = format!("{}{FAILED}", id(service));
    config::forget(source, &id(service))?;
    removal::erase_attributes(source, |name| name == attribute)
}

/// Has the checks in the configuration `after` ask the addresses that their services have got since the document `before`.
pub(super) fn follow_addresses(before: &Element, after: &mut Element) -> Result<(), Failure> {
    let moved = config::section(before, "resources").filter_map(|top| {
        let name = config::meta(top, SERVICE).or(top.id())?;
        let asked = config::parameter(of(after, name)?, agent::IP)?;
        let (address, _) = addresses(top).find(|(_, ip)| *ip == asked)?;
        let (_, new) = addresses(after).find(|(id, _)| *id == address)?;
        (new != asked).then(|| (id(name), new.to_owned()))
    });
    Vec::from_iter(moved)
        .iter()
        .try_for_each(|(id, ip)| settings::put(after, id, PARAMETERS, agent::IP, Some(ip)))
}

/// Tries a new or changed check on the server that runs, and returns the problems. A mistake in it would get that server restarted.
pub(super) fn trial(
    source: &mut Source,
    before: &Element,
    after: &Element,
) -> Result<Vec<String>, Failure> {
    let [old, new] = [before, after].map(|document| {
        let all = config::section(document, "resources").flat_map(config::with_descendants);
        let primitives = all.filter(|e| e.name() == "primitive");
        BTreeMap::from_iter(primitives.filter_map(|e| Some((e.id()?, e))))
    });
    let parameters = |primitive| Vec::from_iter(config::pairs(primitive, PARAMETERS));
    let changed = new.iter().filter(|(id, it)| {
        old.get(*id)
            .is_none_or(|old| parameters(old) != parameters(it))
    });
    // If the server changes too, its present answers say nothing.
    let [(id, check)] = Vec::from_iter(changed)[..] else {
        return Ok(Vec::new());
    };
    let parameters = parameters(check);
    let has_secret = parameters
        .iter()
        .any(|(_, value)| value.starts_with(cib::secrets::PREFIX));
    let Some(server) = config::meta(check, SERVER).filter(|_| is_check(check) && !has_secret)
    else {
        return Ok(Vec::new());
    };
    let trial_id = format!("{id}-trial");
    let trial = config::primitive(&trial_id, AGENT, &parameters, Vec::new());
    let resources =
        Element::new("resources").with_child(config::with_meta(trial, &[(SERVER, server)]));
    let survey = survey::ask(
        source,
        Some(&Element::new("configuration").with_child(resources)),
    )?;
    let failures = survey.findings.into_iter().filter(|finding| finding.fails);
    Ok(failures
        .map(|finding| finding.what.replace(&trial_id, id))
        .collect())
}

/// Suggests a value for `--check`, based on the port on which the server of the running service `name` listens. Returns `None` if the service's
/// monitors would already notice a hang, if it is not running, or if no port is found.
pub(super) fn fitting(
    source: &mut Source,
    document: &Element,
    view: &View,
    name: &str,
) -> Option<String> {
    if !checks::unchecked(document).contains(&name) {
        return None;
    }
    let main = main_resource(document.child("configuration")?, name).ok()?;
    let server = server(cloned(main).unwrap_or(main));
    let instances = view
        .resources
        .iter()
        .filter(|it| Some(base_name(&it.id)) == server.id());
    let node = view
        .nodes
        .get(*instances.flat_map(|it| &it.running_on).next()?)?;
    let address = addresses(main).next().map(|(_, ip)| ip);
    listening::ask(
        source,
        &node.name,
        (server.id()?, &config::agent(server)),
        address,
    )
}

/// Returns the group or primitive inside `main` if `main` is a clone, and otherwise `None`.
fn cloned(main: &Element) -> Option<&Element> {
    main.children()
        .find(|it| main.name() == "clone" && ["group", "primitive"].contains(&it.name()))
}

/// The outermost resource that has the server of a service.
fn main_resource<'c>(configuration: &'c Element, name: &str) -> Result<&'c Element, Failure> {
    let id = routes::servers_of(configuration, name).unwrap_or(name);
    let mut tops = configuration
        .children_named("resources")
        .flat_map(Element::children);
    let Some(main) = tops.find(|top| top.id() == Some(id)).filter(|it| {
        !is_check(it)
            && (id != name
                || config::meta(it, SERVICE)
                    .is_none_or(|own| routes::servers_of(configuration, own) != Some(id)))
    }) else {
        return Err(Failure::usage(format!(
            "{name} is only a part: a check belongs to the whole service"
        )));
    };
    let is_on = |option| config::meta(main, option).and_then(cib::value::boolean) == Some(true);
    let why = match (main.name(), config::meta(main, TEMPLATE)) {
        (_, Some(template)) if crate::inspection::database::is_template(template) => {
            "its agent asks the server by itself"
        }
        (_, Some("vm" | "job")) => "a check asks a server on the node itself",
        ("group" | "primitive", _) => return Ok(main),
        ("clone", _) if !is_on(PROMOTABLE.name) && !is_on(GLOBALLY_UNIQUE.name) => return Ok(main),
        _ => "it runs on several nodes that are not alike",
    };
    Err(Failure::usage(format!(
        "{name} cannot have a check, because {why}"
    )))
}

/// Adds a check that has no question yet, as the last member of the service's group, or else beside its only resource.
/// A server on every node has it in the group within its clone.
fn create(
    configuration: &mut Element,
    name: &str,
    main: &Element,
    has_default_threshold: bool,
) -> Result<(), Failure> {
    let inner = cloned(main);
    let server = server(inner.unwrap_or(main));
    let (id, server_id) = (id(name), server.id().unwrap_or_default());
    if configuration.find_id(&id).is_some() {
        let text = format!("the check would be called '{id}', but something else has that name");
        return Err(Failure::new(client::exit::EXISTS, text));
    }
    let program = KnownProgram::named(server.attr("type").unwrap_or_default())
        .stateless_server_process_name();
    let is_unit = matches!(server.attr("class"), Some("systemd" | "service"));
    let parameters = [
        (agent::IP, addresses(main).next().map(|(_, ip)| ip)),
        (agent::PROGRAM, program),
        (agent::RETRY_AFTER, Some(RETRY_AFTER)),
        (agent::KILL_HUNG_SERVER_AFTER, is_unit.then_some(KILL_AFTER)),
    ];
    let parameters = Vec::from_iter(
        parameters
            .into_iter()
            .filter_map(|(name, value)| Some((name, value?))),
    );
    let stop = config::operation(&id, "stop", "0s", STOP_TIMEOUT_S);
    let check = config::primitive(&id, AGENT, &parameters, vec![stop]);
    let mut meta = vec![(SERVER, server_id)];
    // On the server, a threshold would also count its crashes, and leave it down on the last node.
    if !has_default_threshold && config::meta(main, MIGRATION_THRESHOLD.name).is_none() {
        meta.push((MIGRATION_THRESHOLD.name, FAILURES_ON_A_NODE));
    }
    let group_id = settings::unused_id(configuration, &format!("{name}-group"));
    let resources = configuration.child_or_insert("resources");
    let top = resources.children_mut().find(|top| top.id() == main.id());
    let group = top.and_then(|top| match inner {
        Some(only) if only.name() == "primitive" => {
            top.retain_children(|it| it != only);
            top.push(config::element("group", &group_id).with_child(only.clone()));
            top.child_mut("group")
        }
        Some(_) => top.child_mut("group"),
        None => Some(top).filter(|it| it.name() == "group"),
    });
    match group {
        Some(group) => group.push(config::with_meta(check, &meta)),
        None => {
            let inherited = [SERVICE, TEMPLATE, FAILURE_TIMEOUT.name].into_iter();
            meta.extend(inherited.filter_map(|name| Some((name, config::meta(main, name)?))));
            resources.push(config::with_meta(check, &meta));
        }
    }
    Ok(())
}

/// The part that a failed check restarts: the last one that is not an address, if there is such a part.
fn server(main: &Element) -> &Element {
    let members = || {
        main.children_named("primitive")
            .filter(|it| config::agent(it) != ROUTE_AGENT)
    };
    let mut servers = members().filter(|it| config::agent(it) != ADDRESS_AGENT);
    servers
        .next_back()
        .or(members().next_back())
        .unwrap_or(main)
}

/// The ids of the addresses in a resource or a configuration, each with its value.
fn addresses(outer: &Element) -> impl Iterator<Item = (&str, &str)> {
    let all = config::with_descendants(outer).filter(|it| config::agent(it) == ADDRESS_AGENT);
    all.filter_map(|it| Some((it.id()?, config::parameter(it, "ip")?)))
}

/// Returns the address of the service that a URL has for its host, if it has one.
fn named_address<'m>(main: &'m Element, url: &str) -> Result<Option<&'m str>, String> {
    let named = agent::address_in(url).filter(|ip| !ip.is_loopback());
    let (Some(named), Some((_, first))) = (named, addresses(main).next()) else {
        return Ok(None);
    };
    let own = addresses(main).find(|(_, ip)| ip.parse::<IpAddr>() == Ok(named));
    own.map(|(_, ip)| Some(ip)).ok_or_else(|| {
        format!("a check asks its own node, so its URL cannot have {named}: use {first}, localhost or a name")
    })
}

/// Tells a URL, a port and a command apart, and returns the agent's parameter for it.
fn question(text: &str) -> Result<(&'static str, String), String> {
    let text = text.trim();
    let first = text.split_whitespace().next().unwrap_or_default();
    let (port_kind, port) = match text.split_once(':') {
        Some(("udp", port)) => (agent::UDP_PORT, port.trim_start_matches('/')),
        Some(("dns", "" | "//")) => (agent::DNS_PORT, "53"),
        Some(("dns", port)) => (agent::DNS_PORT, port.trim_start_matches('/')),
        _ => (agent::PORT, text.strip_prefix("tcp://").unwrap_or(text)),
    };
    let port = port.trim_start_matches(':');
    let (kind, value) = match first.split_once("://") {
        _ if port.bytes().all(|byte| byte.is_ascii_digit()) => (port_kind, port),
        Some((scheme, _))
            if ["http", "https"]
                .iter()
                .any(|it| scheme.eq_ignore_ascii_case(it)) =>
        {
            (agent::URL, text)
        }
        _ if first.contains(':') && !first.contains('=') => {
            return Err("expected a URL such as http://localhost/health, a port such as 25, udp:69 or dns:53 without a host, or a command".to_owned());
        }
        _ => (agent::COMMAND, text),
    };
    Settings::of(|name| (name == kind).then_some(value))?;
    Ok((kind, value.to_owned()))
}

/// The configuration would read 1.5s as one second.
fn time(text: &str) -> Result<String, String> {
    match values::time_ms(text)? {
        ms if !(100..=86_400_000).contains(&ms) => {
            Err("expected a time from 100ms to 1d".to_owned())
        }
        ms if ms % 1_000 == 0 => Ok(format!("{}s", ms / 1_000)),
        ms => Ok(format!("{ms}ms")),
    }
}

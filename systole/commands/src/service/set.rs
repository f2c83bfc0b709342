//! `systole service set`: changes the parameters, options and relations of a service or of any other resource, all in one step.

use super::{
    agents,
    check::{self, Check},
    connections, copies,
    data::Data,
    mirrors::{self, Plan, Wanted},
    relations::{self, Dependent, Relations},
    routes,
    server_settings::{self, Change},
    settings::{self, META, PARAMETERS, Settings},
    subject::Subject,
};
use crate::{
    configuration as config,
    forecast::{self, Goal},
    instances,
    order::{Manner, Order},
    report::Report,
    stash::Stash,
};
use cib::{Element, describe, options::resource::MIGRATION_THRESHOLD, suggest};
use clap::{ArgGroup, Args};
use client::{Failure, exit, source::Source, time, values};
use diagnosis::lock_users::LockUsers;
use ocf_agents::postgresql;
use scheduler::view::View;
use serde_json::json;
use std::collections::BTreeSet;

#[derive(Debug, Args)]
#[command(override_usage = "systole service set <NAME> [PARAMETER=VALUE]... [OPTIONS]")]
#[command(group = ArgGroup::new("change").required(true).multiple(true).args([
    "parameters", "unset", "meta", "unset_meta", "op", "after", "with", "apart_from", "independent_of",
    "check", "check_interval", "check_timeout", "check_failures", "check_successes", "check_grace", "no_check",
    "reset_connections", "follow_route", "replicate", "mirror_nodes", "copy", "copy_test", "no_copy",
]))]
pub(super) struct Set {
    /// A service, one of its parts, or any other resource.
    name: String,
    /// New values. Each goes to the part whose agent has that parameter. For PostgreSQL, any other name is one of its settings.
    #[arg(value_name = "PARAMETER=VALUE", value_parser = values::parameter)]
    parameters: Vec<(String, String)>,
    /// Delete a parameter, so that the agent's default applies. Can be repeated.
    #[arg(long, value_name = "PARAMETER")]
    unset: Vec<String>,
    #[command(flatten)]
    settings: Settings,
    /// Delete a meta attribute. Can be repeated.
    #[arg(long, value_name = "NAME")]
    unset_meta: Vec<String>,
    #[command(flatten)]
    check: Check,
    /// Remove the check.
    #[arg(long, conflicts_with = "Check")]
    no_check: bool,
    #[command(flatten)]
    files: Data,
    /// No longer copy this path. The files stay on every node. Can be repeated.
    #[arg(long, value_name = "PATH")]
    no_copy: Vec<String>,
    /// With --replicate or --copy: the node whose files count [default: that of the service].
    #[arg(long, value_name = "NODE")]
    from: Option<String>,
    /// With --replicate: the server flushes whatever it must not lose, as a database does. Other writes then do not wait for the other node.
    #[arg(long, requires = "replicate")]
    flushes: bool,
    #[command(flatten)]
    relations: Relations,
    /// No longer run it after, with or apart from this service or resource. Can be repeated.
    #[arg(long, value_name = "SERVICE")]
    independent_of: Vec<String>,
    /// Give its addresses all that those of a new service do for their clients in a move. Nothing is restarted.
    #[arg(long)]
    reset_connections: bool,
    /// Have it prefer the node to which Hetzner routes its address, as a new service does. Nothing is restarted or switched.
    #[arg(long)]
    follow_route: bool,
    /// Do not restart PostgreSQL for the settings that need that.
    #[arg(long)]
    no_restart: bool,
    /// Go on even if the checks find problems, or a service would stop.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    manner: Manner,
}

/// A primitive of the service.
struct Part {
    id: String,
    agent: String,
    /// The names of the parameters that it has, or that its agent knows.
    parameters: BTreeSet<String>,
}

impl Set {
    pub(super) fn run(&self, report: &mut Report) -> Result<u8, Failure> {
        report.set("changed", json!(false));
        let mut source = Source::from_environment()?;
        let has_new_mirrors = self.add_mirrors(&mut source, report)?;
        let before = source.document()?;
        let subject = Subject::find(&before, &self.name)?;
        let mut stash = Stash::of(&mut source);
        let revealed = stash.revealed(&before);
        let mut after = revealed.clone();
        let view = View::of_status(&before, time::now_s());
        if !source.is_file() && before.attr("have-quorum") == Some("0") {
            let text = "nothing was changed: this node has no quorum\nTo see why: systole status";
            return Err(Failure::new(exit::QUORUM, text));
        }
        let mut unfit = self.edit(after.child_or_insert("configuration"), &subject, &view)?;
        self.edit_check(&before, after.child_or_insert("configuration"))?;
        self.edit_files(
            (&source, &before),
            after.child_or_insert("configuration"),
            &view,
        )?;
        if self.follow_route {
            let configuration = after.child_or_insert("configuration");
            if !routes::follow(configuration, &self.name)? {
                return Err(Failure::usage(format!(
                    "{} has no address that Hetzner routes",
                    self.name
                )));
            }
            routes::record_running(configuration, &before, &self.name);
        }
        let edited = after.clone();
        stash.seal(&before, &mut after, |_| true)?;
        unfit.extend(postponed_restarts(&view, &before, &after));
        report.list(
            "changes",
            "Changes",
            &describe::changes_with_old_values(&before, &after),
        );
        if after == before {
            if !has_new_mirrors {
                report.line(&format!("{} is unchanged.", self.name));
            }
            return Ok(exit::OK);
        }
        if !(self.force || source.is_file() || source.is_partial()) {
            let [mut old, mut new] = [revealed.clone(), edited.clone()];
            // The trial goes to remote nodes too, which are spared only the secrets that can be recognised.
            for document in [&mut old, &mut new] {
                stash
                    .clone()
                    .seal(&before, document, |it| !it.is_in_clear())?;
            }
            unfit.extend(check::trial(&mut source, &old, &new)?);
        }
        let mut order = Order::between(&source, &before, Some(after.clone()));
        order.checks.problems.extend(unfit);
        stash.tell_of_the_rest(&before, &after, report);
        order.stash = stash;
        let new_settings = Change::between(&revealed, &edited, &subject);
        new_settings.judge(&mut order, self.no_restart);
        let stopping = order.forecast.iter().filter(|f| {
            f.stops
                .iter()
                .any(|id| ![check::id(&self.name), super::data::files_id(&self.name)].contains(id))
        });
        order
            .checks
            .problems
            .extend(stopping.map(|f| format!("{} would stop", forecast::listed(&f.stops))));
        order.show(&source, report);
        order.pass(&mut source, self.force, report)?;
        if !order.is_agreed(
            &self.manner,
            Some(&format!("Change {}?", self.name)),
            report,
        )? {
            return Ok(exit::OK);
        }
        let send = |source: &mut Source| config::send_difference(source, &before, &after);
        let write = |source: &mut Source, _: &mut Report| order.stash.around(source, send);
        if let Some((document, view)) =
            order.act(&mut source, &self.manner, report, write, |_| Goal::Reached)?
        {
            if self.no_check {
                check::forget(&mut source, &self.name)?;
            }
            new_settings.finish(
                &mut source,
                &order,
                &relations::outermost(&view, &self.name)?.id,
                (&self.manner, !self.no_restart),
                report,
            )?;
            subject.conclude(&document, &view, Goal::Reached, report)?;
        }
        Ok(exit::OK)
    }

    /// Returns whether there were any to add. This comes before all other changes, and is not a part of their one step.
    fn add_mirrors(&self, source: &mut Source, report: &mut Report) -> Result<bool, Failure> {
        let (name, limit) = (&*self.name, self.manner.limit());
        if self.files.replicate.is_empty() {
            return Ok(false);
        }
        let document = source.document()?;
        Subject::find(&document, name)?;
        let wanted = Wanted {
            service: name,
            from: self.from.as_deref(),
            flushes: self.flushes,
        };
        let plan = Plan::of(&self.files, &wanted, &document, source)?;
        plan.show(report);
        let order = Order::between(source, &document, None);
        if plan.is_empty()
            || !order.is_agreed(
                &self.manner,
                Some(&format!("Mirror the files of {name}?")),
                report,
            )?
        {
            return Ok(!plan.is_empty());
        }
        plan.prepare(source, name)?;
        config::change(source, |it| config::merge(it, &plan.ties))?;
        report.set("changed", json!(true));
        let service = super::add::wait(source, name, limit)
            .or_else(|failure| Err(plan.after_failed_start(source, name, failure)?))?;
        report.line(&format!(
            "{name} runs on {} with its mirror.",
            service.node().unwrap_or_default()
        ));
        copies::wait(source, name, limit, report).map(|()| true)
    }

    fn edit_files(
        &self,
        (source, before): (&Source, &Element),
        configuration: &mut Element,
        view: &View,
    ) -> Result<(), Failure> {
        if !self.files.mirror_nodes.is_empty() && self.files.replicate.is_empty() {
            mirrors::change_nodes(&self.files, configuration, &self.name, view)?;
        }
        let first_node = match self.files.copy.is_empty() {
            true => String::new(),
            false => self
                .files
                .first_node(self.from.as_deref(), before, &self.name, source)?,
        };
        self.files
            .edit_copies(configuration, &self.name, &first_node, &self.no_copy)?;
        super::data::refuse_local(configuration, &self.name)
    }

    fn edit_check(&self, before: &Element, configuration: &mut Element) -> Result<(), Failure> {
        if let Some(old) = check::of(configuration, &self.name)
            .filter(|_| self.no_check)
            .cloned()
        {
            config::prune(configuration, &|element| *element == old);
        }
        check::follow_addresses(before, configuration)?;
        let has_threshold = config::has_default(before, MIGRATION_THRESHOLD.name);
        self.check.apply(configuration, &self.name, has_threshold)
    }

    /// Returns the values that do not fit their agents, in words.
    fn edit(
        &self,
        configuration: &mut Element,
        subject: &Subject,
        view: &View,
    ) -> Result<Vec<String>, Failure> {
        let ids = subject
            .ids
            .iter()
            .filter(|id| {
                **id != check::id(&self.name) || check::of(configuration, &self.name).is_none()
            })
            .flat_map(|id| settings::primitives(configuration, id));
        let parts: Vec<Part> = ids
            .filter_map(|id| Part::of(id, configuration, view))
            .collect();
        let deleted = self.unset.iter().map(|name| (name.as_str(), None));
        let given = self
            .parameters
            .iter()
            .map(|(name, value)| (name.as_str(), Some(value.as_str())));
        let mut unfit = Vec::new();
        for (name, value) in deleted.chain(given) {
            let is_known = parts.iter().any(|part| part.parameters.contains(name));
            if let Some(server) = parts
                .iter()
                .find(|part| part.agent == postgresql::AGENT && !is_known)
            {
                server_settings::put(configuration, &server.id, name, value)?;
                continue;
            }
            let part = match parts.as_slice() {
                [only] if value.is_some() => only,
                _ => self.owner(&parts, name)?,
            };
            unfit.extend(agents::unfit_values(
                &part.agent,
                value.map(|value| (name, value)),
            ));
            settings::put(configuration, &part.id, PARAMETERS, name, value)?;
        }
        let before = configuration.clone();
        for name in &self.unset_meta {
            settings::put(configuration, &self.name, META, name, None)?;
        }
        self.settings.apply(configuration, &self.name)?;
        routes::pass_on(&before, configuration, &self.name)?;
        for route in routes::detached(configuration, &self.name) {
            self.settings.apply_to_operations(configuration, &route)?;
        }
        self.relate(configuration, view)?;
        if self.reset_connections && !connections::apply(configuration, &self.name)? {
            return Err(Failure::usage(format!(
                "{} has no address whose clients should be told. To insist, set {}=true for an address",
                self.name,
                connections::RESETS
            )));
        }
        Ok(unfit)
    }

    fn owner<'p>(&self, parts: &'p [Part], parameter: &str) -> Result<&'p Part, Failure> {
        let owners: Vec<&Part> = parts
            .iter()
            .filter(|part| part.parameters.contains(parameter))
            .collect();
        match owners.as_slice() {
            [only] => Ok(only),
            [] => {
                let known = parts
                    .iter()
                    .flat_map(|part| &part.parameters)
                    .map(String::as_str);
                let hint = suggest(parameter, known).unwrap_or_else(|| {
                    "'ocf-runner info AGENT' lists those of an agent".to_owned()
                });
                Err(Failure::new(
                    exit::CONFIG,
                    format!("{} has no parameter '{parameter}'; {hint}", self.name),
                ))
            }
            several => {
                let ids: Vec<&str> = several.iter().map(|part| part.id.as_str()).collect();
                Err(Failure::new(
                    exit::MULTIPLE,
                    format!(
                        "several parts of {} have the parameter '{parameter}': name {} instead",
                        self.name,
                        ids.join(" or ")
                    ),
                ))
            }
        }
    }

    fn relate(&self, configuration: &mut Element, view: &View) -> Result<(), Failure> {
        let top = relations::outermost(view, &self.name)?;
        let own = Dependent {
            id: &top.id,
            has_primary: top.promotable,
        };
        let is_in =
            |name, top: &str| relations::outermost(view, name).is_ok_and(|found| found.id == top);
        let mut ended = Vec::new();
        for name in &self.independent_of {
            let other = relations::outermost(view, name)?;
            let all = configuration
                .children_named("constraints")
                .flat_map(Element::children);
            ended.extend(
                all.filter(|c| {
                    relations::ends(c)
                        .is_some_and(|ends| is_in(ends.0, own.id) && is_in(ends.1, &other.id))
                })
                .cloned(),
            );
        }
        config::prune(configuration, &|element| ended.contains(element));
        let locks = LockUsers::of(
            &Element::new("cib").with_child(configuration.clone()),
            client::time::now_s(),
        );
        let related = self.relations.constraints(&own, view, &locks)?;
        super::locks::interleave(configuration, own.id, &related, &locks)?;
        for mut new in related {
            let constraints = configuration.child_or_insert("constraints");
            if constraints.children().any(|known| *known == new) {
                continue;
            }
            constraints.retain_children(|known| !relations::is_rival(known, &new));
            new.set_attr(
                "id",
                settings::unused_id(configuration, new.id().unwrap_or_default()),
            );
            configuration.child_or_insert("constraints").push(new);
        }
        Ok(())
    }
}

impl Part {
    fn of(id: String, configuration: &Element, view: &View) -> Option<Self> {
        let agent = view
            .resources
            .iter()
            .find(|r| scheduler::base_name(&r.id) == id)?
            .agent
            .clone();
        let set = config::pairs(configuration.child("resources")?.find_id(&id)?, PARAMETERS)
            .map(|(name, _)| name.to_owned());
        let known = config::metadata(&agent).unwrap_or_default().parameters;
        Some(Self {
            parameters: set.chain(known.into_iter().map(|p| p.name)).collect(),
            id,
            agent,
        })
    }
}

/// A problem for each running resource that would get its new parameters only later, when no command watches it.
fn postponed_restarts(view: &View, before: &Element, after: &Element) -> Vec<String> {
    let edited = instances::edited(view, before, after, "instance_attributes").into_iter();
    let is_left_alone = |name: &String| {
        view.find(name)
            .is_some_and(|at| !view.resources[at].managed)
    };
    let problem = |name| {
        format!(
            "{name} is in maintenance or unmanaged: it would restart when that ends, and a failure then would not be undone"
        )
    };
    edited.filter(is_left_alone).map(problem).collect()
}

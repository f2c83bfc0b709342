//! `systole service add`: makes a configuration, shows it, checks it, applies it, and waits until the service runs.

use super::{
    agents, check, copies,
    first_node::FirstNode,
    list::Service,
    locks,
    mirrors::{Plan, Wanted},
    outline, outlook,
    password::Password,
    repetition, routes,
    settings::{self, PARAMETERS},
    sharing, template,
    wish::{Template, Wish},
};
use crate::{
    configuration as config,
    forecast::Goal,
    inspection::database::{self, Adoption, FirstPrimary},
    inspection::{findings::Finding, survey},
    order::{self, Manner, Order},
    parts::{self, IDLE_LOOKS},
    progress::Progress,
    report::Report,
    scope::Scope,
    stash::Stash,
};
use cib::Element;
use clap::Args;
use client::{Failure, exit, source::Source, time};
use diagnosis::explain;
use ocf_agents::replicated;
use scheduler::view::View;
use serde_json::json;
use std::time::{Duration, Instant};

/// Make a service from a template or from any agents, check it on every node, and start it.
///
/// On a terminal, what is missing is asked for. For example: systole service add web --address 192.0.2.100 --unit nginx
#[derive(Debug, Args)]
#[command(mut_arg("timeout", |timeout| timeout.default_value("3min")))]
pub(super) struct Add {
    #[command(flatten)]
    wish: Wish,
    /// Show the configuration as XML.
    #[arg(long)]
    xml: bool,
    /// Add it even if the checks find problems.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    manner: Manner,
}

impl Add {
    pub(super) fn run(mut self, report: &mut Report) -> Result<u8, Failure> {
        report.set("added", json!(false));
        report.set("changed", json!(false));
        let mut source = Source::from_environment()?;
        let (name, template) = self.wish.complete(report)?;
        let document = source.document()?;
        let shared =
            sharing::use_addresses_of_databases(&mut self.wish, (&name, template), &document);
        let mut new = template::make(&name, template, &self.wish, &document)?;
        let mirrors = self.add_files(&name, &mut new, &document, &mut source)?;
        let mut stash = Stash::of(&mut source);
        let mut repeated = new.clone();
        stash.clone().seal(&document, &mut repeated, |_| true)?;
        if repetition::is_carried_out((&name, template), &self.wish, &repeated, &document)? {
            let service = Service::of(&name, &document, &View::of(&document, time::now_s()));
            report.set("service", json!(service));
            report.line(&format!("{name} is unchanged. It {}.", service.state()));
            return Ok(exit::OK);
        }
        let password = Password::add_to(&mut new)?;
        let chooses_later = self.chooses_after_checks(&new);
        let mut is_copied =
            !chooses_later && self.choose_data(None, (&source, &document), &mut new, report)?;
        refuse_taken_ids(&document, &new)?;
        if self.wish.hetzner.is_some() {
            routes::record_new(&mut source, &document, &mut new)?;
        }
        self.show(&name, &new, report);
        shared.iter().for_each(|sentence| report.line(sentence));
        mirrors.show(report);
        let first_node = FirstNode::of((&source, &document), (&name, template), &new);
        let with = |new: &Element| {
            let mut future = document.clone();
            config::merge(
                future.child_or_insert("configuration"),
                &first_node.beside(&mirrors.beside(new)),
            );
            future
        };
        let mut future = with(&new);
        let (needs_locks, mut options) = (locks::are_needed(&new, &future), Vec::new());
        if needs_locks && let Some(step) = locks::freezing(&mut source, &document)? {
            report.line(locks::WHY_FREEZE);
            options.push(step);
            future = order::on_a_copy(&options, &future)?;
        }
        let mut order = Order::between(&source, &document, Some(future.clone()));
        // This command has the results of the checks among its findings.
        let mut mistakes = std::mem::take(&mut order.checks).problems;
        if template == Template::Agents {
            let parts = new.descendants().filter(|e| e.name() == "primitive");
            mistakes.extend(parts.flat_map(|part| {
                agents::unfit_values(&config::agent(part), config::pairs(part, PARAMETERS))
            }));
        }
        order.show(&source, report);
        let progress = Progress::begin("Checking the configuration and the fencing");
        let mut findings = outlook::before(&mut source, &document, &future, mistakes);
        if needs_locks {
            findings.extend(locks::obstacles(&mut source, &document, &new)?);
        }
        drop(progress);
        let asked = password
            .as_ref()
            .map(|it| it.for_checks(&new))
            .transpose()?;
        let asked = &mirrors.beside(asked.as_ref().unwrap_or(&new));
        let (mut findings, denial, adoption) = check_nodes(&mut source, findings, asked, report)?;
        if findings.iter().any(|finding| finding.fails) && !self.force {
            let text = format!(
                "{name} was not added: correct the problems above, or add it anyway with --force"
            );
            return Err(Failure::new(exit::CONFIG, text));
        }
        if let Some(denial) = denial.filter(|_| !self.force && !self.manner.dry_run) {
            let text = format!(
                "{name} was not added, because no node could be checked: {}",
                denial.text
            );
            return Err(Failure::new(denial.code, text));
        }
        if chooses_later {
            let with_data = adoption.as_ref().and_then(|it| it.primary.as_deref());
            is_copied = self.choose_data(with_data, (&source, &document), &mut new, report)?;
        }
        if let Some(adoption) = &adoption {
            adopt(adoption, &mut new, report)?;
        }
        let checked = new.clone();
        stash.seal(&document, &mut new, |_| true)?;
        stash.tell_of_the_rest(&document, &new, report);
        if chooses_later || adoption.is_some() || new != checked {
            report.set("configuration", json!(new.to_xml()));
            order = Order::between(&source, &document, Some(with(&new)));
        }
        if !order.is_agreed(&self.manner, Some(&format!("Add {name}?")), report)? {
            report.line(&format!("{name} was not added (--dry-run)."));
            return Ok(exit::OK);
        }
        if !mirrors.is_empty() {
            mirrors.prepare(&mut source, &name)?;
            is_copied = true;
        }
        let add = |source: &mut Source, report: &mut Report| {
            options.iter().try_for_each(|step| step.apply(source))?;
            write(
                source,
                &first_node.beside(&new),
                password.as_ref(),
                stash,
                report,
            )?;
            report.set("added", json!(true));
            report.set("changed", json!(true));
            match source.is_file() {
                true => Ok(()),
                false => {
                    let started = wait(source, &name, self.manner.limit()).or_else(|failure| {
                        Err(mirrors.after_failed_start(source, &name, failure)?)
                    });
                    started.and(first_node.end(source))
                }
            }
        };
        let Some((document, view)) =
            order.act(&mut source, &self.manner, report, add, |_| Goal::Reached)?
        else {
            report.line(&format!("{name} was added to the file."));
            return Ok(exit::OK);
        };
        let mut service = Service::of(&name, &document, &view);
        if is_copied {
            report.set("service", json!(service));
            copies::wait(&mut source, &name, self.manner.limit(), report)?;
            // The address for readers moves to a standby that has caught up.
            service = wait(&mut source, &name, self.manner.limit())?;
        }
        report.set("service", json!(service));
        report.line(&format!("{name} {}.", service.state()));
        let late = survival(&mut source, &new)?;
        late.iter().for_each(|finding| finding.tell(report));
        findings.extend(late);
        report.set("findings", json!(findings));
        if let Some(check) = check::fitting(&mut source, &document, &view, &name) {
            report.line(&format!(
                "{name} has no check, so a server that hangs would go unnoticed. This one fits the port on which it listens:\n   \
                 -> systole service set {name} --check {check}"
            ));
            report.set("fitting_check", json!(check));
        }
        Ok(exit::OK)
    }

    /// Adds what has the files follow the service, except for the mirrors themselves.
    fn add_files(
        &self,
        name: &str,
        new: &mut Element,
        document: &Element,
        source: &mut Source,
    ) -> Result<Plan, Failure> {
        let (wish, mut future) = (&self.wish, document.clone());
        if document.find_id(name).is_none() {
            config::merge(future.child_or_insert("configuration"), new);
        }
        let (from, flushes) = (wish.from.as_deref(), wish.flushes);
        let plan = Plan::of(
            &wish.files,
            &Wanted {
                service: name,
                from,
                flushes,
            },
            &future,
            source,
        )?;
        config::merge(new, &plan.ties);
        if wish.files.copy.is_empty() && wish.files.copy_test.is_none() {
            return Ok(plan);
        }
        let whole =
            Element::new("cib").with_child(plan.beside(future.child_or_insert("configuration")));
        let first_node =
            wish.files
                .first_node(from.or(plan.first_node.as_deref()), &whole, name, source)?;
        wish.files.edit_copies(new, name, &first_node, &[])?;
        super::data::refuse_local(new, name)?;
        Ok(plan)
    }

    /// Whether the first primary depends on the data that the checks find on the nodes.
    fn chooses_after_checks(&self, new: &Element) -> bool {
        let mut databases = new
            .descendants()
            .filter_map(|e| database::of_own_agent(&config::agent(e)));
        self.wish.from.is_none()
            && databases.any(|it| it.first_primary() == FirstPrimary::NodeWithData)
    }

    /// Names the node whose database a new service starts from, unless its agent chooses that. Returns whether a node was named.
    fn choose_data(
        &self,
        with_data: Option<&str>,
        (source, document): (&Source, &Element),
        new: &mut Element,
        report: &Report,
    ) -> Result<bool, Failure> {
        let server = new.descendants().find(|e| {
            let database = database::of_own_agent(&config::agent(e));
            database.is_some_and(|it| it.first_primary() != FirstPrimary::Agent)
        });
        let Some(id) = server.and_then(Element::id) else {
            if self.wish.from.is_some() && !self.wish.moves_files()
                || self.wish.without_standby.is_some()
                || self.wish.read_address.is_some()
            {
                let text = "--from, --without-standby and --read-address cannot be used with parameters that only ocf:heartbeat:pgsql has";
                return Err(Failure::usage(text));
            }
            return Ok(false);
        };
        let node = match source.meant_node(document, self.wish.from.as_deref().or(with_data)) {
            Err(_) if self.wish.from.is_none() => {
                report.line("No node was named with --from, so the first primary is left to 'systole service promote'.");
                return Ok(false);
            }
            node => super::promote::on_member(node?)?,
        };
        report.line(&format!(
            "The database is that of {node}, and the other nodes get a copy."
        ));
        let choice = replicated::choice(id, &node, None, time::now_s());
        new.insert_child(0, Element::new("crm_config").with_child(choice));
        Ok(true)
    }

    fn show(&self, name: &str, new: &Element, report: &mut Report) {
        report.set("configuration", json!(new.to_xml()));
        if self.xml {
            return report.line(&new.to_xml());
        }
        let lines = outline::lines(new).join("\n");
        report.line(&format!("The service {name} consists of:\n{lines}\n"));
    }
}

/// Adds the service to the configuration, after the nodes have got its secrets.
fn write(
    source: &mut Source,
    new: &Element,
    password: Option<&Password>,
    mut stash: Stash,
    report: &Report,
) -> Result<(), Failure> {
    let merge =
        |source: &mut Source, new: &Element| config::change(source, |it| config::merge(it, new));
    match password {
        Some(password) if source.is_file() => {
            merge(source, &password.in_plain_text(new))?;
            report.line(&format!(
                "The file has a new password in plain text. Once a cluster runs it, keep the password out of the configuration: {}",
                password.stash_command()
            ));
            Ok(())
        }
        generated => {
            generated.iter().for_each(|it| stash.insert(it.sealed()));
            stash.around(source, |source| merge(source, new))
        }
    }
}

fn refuse_taken_ids(document: &Element, new: &Element) -> Result<(), Failure> {
    let mut ids = new.descendants().filter_map(Element::id);
    let configuration = document.child("configuration");
    match ids.find(|id| configuration.is_some_and(|c| c.find_id(id).is_some())) {
        Some(id) => Err(Failure::new(
            exit::EXISTS,
            format!(
                "the configuration already has something called '{id}': choose another name, or use 'systole service set'"
            ),
        )),
        None => Ok(()),
    }
}

/// Has the agent take over what the nodes have.
fn adopt(adoption: &Adoption, new: &mut Element, report: &Report) -> Result<(), Failure> {
    if !adoption.summary.is_empty() {
        report.line(&adoption.summary);
    }
    for (name, value) in &adoption.parameters {
        settings::put(new, &adoption.resource, PARAMETERS, name, Some(value))?;
    }
    Ok(())
}

/// All findings; why this user may not check the nodes, if that is so; and how the service takes over what the nodes have.
type Checked = (Vec<Finding>, Option<Failure>, Option<Adoption>);

fn check_nodes(
    source: &mut Source,
    mut findings: Vec<Finding>,
    new: &Element,
    report: &mut Report,
) -> Result<Checked, Failure> {
    let (mut denial, mut adoption) = (None, None);
    if source.is_file() {
        report.line("No node was checked, because the configuration is a file.");
    } else {
        let survey = survey::ask(source, Some(new))?;
        report.set("checked", json!(survey.nodes));
        let verdict = if survey.findings.is_empty() {
            ": what it needs is present and the same"
        } else {
            ""
        };
        if !survey.nodes.is_empty() {
            report.line(&format!("Checked on {}{verdict}.", survey.nodes.join(", ")));
        }
        survey.notes_on_units.iter().for_each(|it| report.line(it));
        findings.extend(survey.findings);
        (denial, adoption) = (survey.denial, survey.adoption);
    }
    findings.sort_by_key(|finding| !finding.fails);
    Finding::tell_all(&findings, report);
    Ok((findings, denial, adoption))
}

/// Returns the service once it runs and is at rest.
pub(super) fn wait(source: &mut Source, name: &str, limit: Duration) -> Result<Service, Failure> {
    let progress = Progress::begin(format!("Starting {name}"));
    let (until, mut idle_looks) = (Instant::now() + limit, 0);
    let document = source.document()?;
    let view = View::of(&document, time::now_s());
    let scope = Scope::of(Service::of(name, &document, &view).resources);
    loop {
        let look = scope.look(source)?;
        let (is_idle, document, view) = (look.rests, &look.document, &look.view);
        let service = Service::of(name, document, view);
        let is_late = Instant::now() >= until;
        if service.runs && (is_idle || is_late) {
            return Ok(service);
        }
        // An agent needs a few monitors to choose a primary, and the cluster is idle in between.
        let elects = !service.runs
            && service.has_standbys()
            && parts::failures(view, &service.resources).is_empty();
        idle_looks = if is_idle && !elects {
            idle_looks + 1
        } else {
            0
        };
        if is_late || idle_looks > IDLE_LOOKS {
            return Err(does_not_run(document, view, &service, is_late));
        }
        progress.now(doing(view, &service, elects));
        look.pause();
    }
}

fn doing(view: &View, service: &Service, elects: bool) -> String {
    let change = parts::doing(view, parts::places(view, &service.resources));
    change.unwrap_or_else(|| match elects {
        true => format!("Waiting for {} to have a primary", service.name),
        false => format!("Starting {}", service.name),
    })
}

fn does_not_run(document: &Element, view: &View, service: &Service, is_late: bool) -> Failure {
    let name = &service.name;
    let (code, yet) = if is_late {
        (exit::TIMEOUT, " yet")
    } else {
        (exit::ERROR, "")
    };
    let mut why = parts::failures(view, &service.resources);
    if why.is_empty() {
        let brief = explain::in_brief(document, time::now_s(), name);
        why.extend(brief.map(|brief| format!("\n  {brief}")));
    }
    let verb = if service.is_silent { "answer" } else { "run" };
    let text = format!(
        "{name} was added, but does not {verb}{yet}{why}\nTo see why: systole explain {name}\n\
         To try again: systole service cleanup {name}\nTo undo this: systole service remove {name}"
    );
    Failure::new(code, text)
}

fn survival(source: &mut Source, new: &Element) -> Result<Vec<Finding>, Failure> {
    let _progress = Progress::begin("Checking what the loss of each node would do");
    let resources = new
        .descendants()
        .filter(|e| ["primitive", "group", "clone"].contains(&e.name()));
    let ids: Vec<String> = resources
        .filter_map(Element::id)
        .map(str::to_owned)
        .collect();
    outlook::after(source, &ids)
}

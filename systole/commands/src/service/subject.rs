//! What an everyday verb is about: a service with all its resources, or any other resource.

use crate::{
    configuration::{self as config, SERVICE},
    forecast::{self, Goal},
    parts,
    report::Report,
};
use cib::Element;
use client::{
    Failure, exit,
    resources::{self, Definition},
    time,
};
use diagnosis::{explain, view::in_service};
use scheduler::view::{Resource, Role, View};
use serde_json::json;
use std::collections::BTreeSet;

pub(super) struct Subject {
    pub(super) name: String,
    /// The resource with that name, then the others of its service.
    pub(super) ids: Vec<String>,
    /// The ids of the primitives in the first.
    primitives: Vec<String>,
}

impl Subject {
    pub(super) fn find(document: &Element, name: &str) -> Result<Self, Failure> {
        let found = Definition::find(document, name).filter(|d| resources::is_resource(d.element));
        let Some(definition) = found.filter(|d| d.id() == name) else {
            let meant = resources::meant(document, name);
            let text = format!("there is no service or resource '{name}'{meant}");
            return Err(Failure::no_such(text));
        };
        let tops = config::section(document, "resources");
        let others = tops.filter(|r| config::meta(r, SERVICE) == Some(name));
        let others = others.filter_map(Element::id).filter(|id| *id != name);
        let inside = config::with_descendants(definition.element);
        let primitives = inside.filter(|e| e.name() == "primitive");
        Ok(Self {
            name: name.to_owned(),
            ids: [name]
                .into_iter()
                .chain(others)
                .map(str::to_owned)
                .collect(),
            primitives: primitives
                .filter_map(Element::id)
                .map(str::to_owned)
                .collect(),
        })
    }

    /// Looks up a service or resource by name, like [`Self::find`]. It also accepts the other names under which `systole status` reports
    /// failures: a clone instance such as `web:0`, a part of a bundle, or a resource that has been deleted from the configuration.
    pub(super) fn find_by_name_in_failure_report(
        document: &Element,
        name: &str,
    ) -> Result<Self, Failure> {
        Self::find(document, name).or_else(|failure| {
            let view = View::of(document, client::time::now_s());
            let mut all = view.resources.indexed();
            let (at, _) = all
                .find(|(_, it)| it.id == name || it.name == name)
                .ok_or(failure)?;
            let top = &view.resources[view.top_of(at)].id;
            Self::find(document, top).or_else(|_| {
                Ok(Self {
                    name: top.clone(),
                    ids: vec![top.clone()],
                    primitives: [top.clone()].into(),
                })
            })
        })
    }

    /// The ids of the outermost resources that it is, or is in.
    pub(super) fn tops(&self, view: &View) -> Vec<String> {
        let tops = parts::places(view, &self.ids).map(|at| view.top_of(at));
        let tops = tops.filter_map(|top| view.resources.get(top));
        tops.map(|top| top.id.clone()).collect()
    }

    /// The names under which a forecast lists its parts.
    pub(super) fn parts(&self, view: &View) -> Vec<String> {
        let names = parts::of(view, &self.ids).into_iter();
        let names = names.map(|part| scheduler::base_name(&part.id));
        let names = names.flat_map(|name| [name.to_owned(), forecast::primary(name)]);
        names.collect()
    }

    /// The resource that a move is about: the constraint for a primary belongs to its clone.
    pub(super) fn moved(&self, view: &View) -> String {
        let top = self.tops(view).into_iter().next();
        let top = top.filter(|_| self.has_primary(view));
        top.unwrap_or_else(|| self.name.clone())
    }

    pub(super) fn has_primary(&self, view: &View) -> bool {
        self.instances(view).any(|part| part.in_promotable)
    }

    /// The one node on which it runs, or has its primary.
    pub(super) fn only_node(&self, view: &View) -> Result<String, Failure> {
        let name = &self.name;
        let mut nodes = self.nodes(view, self.has_primary(view));
        let text = match (nodes.pop_first(), nodes.is_empty()) {
            (Some(only), true) => return Ok(only),
            (Some(_), false) => format!(
                "{name} runs on several nodes, so it cannot be moved\nTo keep it off one: crm_resource --ban --resource {name} --node NODE"
            ),
            (None, _) => format!(
                "{}, so it cannot be moved\nTo see why: systole explain {name}",
                self.state(view)
            ),
        };
        Err(Failure::new(exit::UNSATISFIED, text))
    }

    pub(super) fn has_started(&self, view: &View) -> Goal {
        let serves = |id: &String| !self.nodes_of(view, id, false).is_empty();
        if !self.primitives.iter().all(serves) {
            return Goal::Missed;
        }
        if self.has_primary(view) && self.nodes(view, true).is_empty() {
            return match parts::failures(view, &self.tops(view)).is_empty() {
                true => Goal::Near,
                false => Goal::Missed,
            };
        }
        let mut others = parts::places(view, &self.ids).skip(1);
        others.all(|top| in_service::serves(view, top)).into()
    }

    pub(super) fn has_stopped(&self, view: &View) -> bool {
        let mut all = self.instances(view).chain(parts::of(view, &self.ids));
        all.all(|part| part.running_on.is_empty())
    }

    /// Says where it runs now.
    ///
    /// # Errors
    /// The goal was not reached; the message says why.
    pub(super) fn conclude(
        &self,
        document: &Element,
        view: &View,
        goal: Goal,
        report: &mut Report,
    ) -> Result<(), Failure> {
        let (name, state) = (&self.name, self.state(view));
        report.set("nodes", json!(self.nodes(view, false)));
        report.set("state", json!(state));
        if goal == Goal::Reached {
            report.line(&format!("{state}."));
            return Ok(());
        }
        let mut why = parts::failures(view, &self.tops(view));
        if why.is_empty() {
            let brief = explain::in_brief(document, time::now_s(), name);
            why.extend(brief.map(|brief| format!("\n  {brief}")));
        }
        let text =
            format!("the change was made, but {state}{why}\nTo see why: systole explain {name}");
        Err(Failure::new(exit::ERROR, text))
    }

    fn state(&self, view: &View) -> String {
        let [nodes, promoted] = [false, true].map(|p| forecast::listed(&self.nodes(view, p)));
        let is_whole = |id: &String| !self.nodes_of(view, id, false).is_empty();
        let state = match (self.has_primary(view), promoted.is_empty()) {
            _ if self.has_stopped(view) => "is stopped".to_owned(),
            _ if nodes.is_empty() => "is neither stopped nor in service".to_owned(),
            _ if !self.primitives.iter().all(is_whole) => format!("runs only in part, on {nodes}"),
            (true, true) => format!("runs on {nodes}, without a primary"),
            (true, false) => format!("runs on {nodes}, with its primary on {promoted}"),
            (false, _) => format!("runs on {nodes}"),
        };
        format!("{} {state}", self.name)
    }

    /// The primitives of the named resource, with all their instances.
    fn instances<'v>(&'v self, view: &'v View) -> impl Iterator<Item = &'v Resource> {
        let is_ours = |r: &&Resource| {
            let mut ids = self.primitives.iter();
            ids.any(|id| id == scheduler::base_name(&r.id))
        };
        view.resources.iter().filter(is_ours)
    }

    fn nodes(&self, view: &View, only_promoted: bool) -> BTreeSet<String> {
        let ids = self.primitives.iter();
        ids.flat_map(|id| self.nodes_of(view, id, only_promoted))
            .collect()
    }

    fn nodes_of(&self, view: &View, id: &str, only_promoted: bool) -> Vec<String> {
        let parts = self.instances(view);
        let parts = parts.filter(|part| scheduler::base_name(&part.id) == id);
        let parts = parts.filter(|p| !only_promoted || in_service::role_of(p) == Role::Promoted);
        let nodes = parts.flat_map(|part| in_service::serves_on(view, part));
        nodes.map(|node| node.name.clone()).collect()
    }
}

//! The options with which a service's files move with it: directories that are mirrored, and paths that are copied.

use super::{
    relations::{colocation, order},
    settings::{self, PARAMETERS},
    template::{self, Part},
};
use crate::configuration::{self as config, SERVICE};
use cib::{Element, options::resource::FAILURE_TIMEOUT};
use clap::Args;
use client::{Failure, source::Source, time};
use diagnosis::moving_files::{self, LOCAL_FILES};
use ocf_agents::{files, mirror};
use scheduler::view::View;
use std::path::Path;

#[derive(Debug, Default, Args)]
pub(super) struct Data {
    /// Mirror this directory between two nodes, so that no write to it is lost with a node. Can be repeated.
    #[arg(long, value_name = "DIRECTORY", value_parser = directory)]
    pub(super) replicate: Vec<String>,
    /// The size of each new mirror, such as 20GiB [default: twice the data, and at least 1GiB].
    #[arg(long, value_name = "SIZE", value_parser = mirror::size, requires = "replicate")]
    pub(super) mirror_size: Option<u64>,
    /// An empty device that both nodes have for the mirror [default: a new logical volume if there is room, or else a file].
    #[arg(long, value_name = "DEVICE", value_parser = super::wish::absolute, requires = "replicate", conflicts_with = "mirror_size")]
    pub(super) mirror_device: Option<String>,
    /// The two nodes that have the mirrors, if the cluster has more. The service runs only on these.
    #[arg(long, value_name = "NODE,NODE", value_delimiter = ',')]
    pub(super) mirror_nodes: Vec<String>,
    /// Copy this file or directory, such as a configuration or certificates, from the service's node to the others. Can be repeated.
    #[arg(long, value_name = "PATH", value_parser = copied)]
    pub(super) copy: Vec<String>,
    /// A command, such as 'nginx -t', that changed files must pass before they are copied.
    #[arg(long, value_name = "COMMAND")]
    pub(super) copy_test: Option<String>,
}

/// The agents follow no link, so they get the real path.
fn directory(text: &str) -> Result<String, String> {
    let path = files::movable(text)?;
    std::fs::canonicalize(&path).map_or(Ok(path), |real| files::movable(&real.to_string_lossy()))
}

/// A link at the end is copied as a link.
fn copied(text: &str) -> Result<String, String> {
    let path = files::movable(text)?;
    let real = Path::new(&path)
        .parent()
        .and_then(|it| it.canonicalize().ok())
        .zip(Path::new(&path).file_name());
    real.map_or(Ok(path.clone()), |(folder, name)| {
        files::movable(&folder.join(name).to_string_lossy())
    })
}

/// Returns the id of the resource that copies the files of a service.
pub(super) fn files_id(service: &str) -> String {
    format!("{service}-files")
}

/// Returns that id, if the service has such a resource.
pub(super) fn copier_of(configuration: &Element, service: &str) -> Option<String> {
    Some(files_id(service)).filter(|id| {
        configuration
            .find_id(id)
            .is_some_and(|it| config::agent(it) == files::AGENT)
    })
}

/// Fails unless a service is one resource or group, which runs on one node.
pub(super) fn require_one_node(
    configuration: &Element,
    service: &str,
    option: &str,
) -> Result<(), Failure> {
    let mut tops = configuration
        .children_named("resources")
        .flat_map(Element::children);
    match tops.find(|it| it.id() == Some(service)).map(Element::name) {
        Some("primitive" | "group") => Ok(()),
        Some(_) => Err(Failure::usage(format!(
            "{option} is for a service that runs on one node, and {service} runs on several"
        ))),
        None => Err(Failure::usage(format!(
            "{option} is for a whole service, and {service} is a part of one"
        ))),
    }
}

/// Fails if a path is inside or around another that the cluster moves or mounts. `except` is a resource whose own paths do not count.
pub(super) fn refuse_overlap(
    configuration: &Element,
    path: &str,
    except: &str,
) -> Result<(), Failure> {
    let primitives = configuration
        .descendants()
        .filter(|it| it.name() == "primitive" && it.id() != Some(except));
    let mut taken = primitives.flat_map(|it| {
        moving_files::of_primitive(it)
            .into_iter()
            .map(move |path| (it, path))
    });
    match taken.find(|(_, other)| Path::new(path).starts_with(other) || other.starts_with(path)) {
        Some((owner, other)) => Err(Failure::usage(format!(
            "{path} overlaps with {}, which {} already has",
            other.display(),
            owner.id().unwrap_or_default()
        ))),
        None => Ok(()),
    }
}

/// Fails if a service copies a path of which each node is to have its own, because the copy would overwrite that.
pub(super) fn refuse_local(configuration: &Element, service: &str) -> Result<(), Failure> {
    let copier = configuration.find_id(&files_id(service));
    let copied = copier.map(moving_files::of_primitive).unwrap_or_default();
    let parts = configuration.find_id(service).into_iter();
    let parts = parts.flat_map(|it| std::iter::once(it).chain(it.children()));
    let mut local = parts
        .filter_map(|it| config::meta(it, LOCAL_FILES))
        .flat_map(files::paths);
    match local.find_map(|own| {
        Some((
            own,
            copied.iter().find(|it| Path::new(own).starts_with(it))?,
        ))
    }) {
        Some((own, around)) => Err(Failure::usage(format!(
            "{own} is among the {LOCAL_FILES} of {service}, but {} is copied whole: copy only the paths beside it",
            around.display()
        ))),
        None => Ok(()),
    }
}

impl Data {
    /// Adds the copied paths to a service in `configuration`, and takes `dropped` ones out. The first version is that of `first_node`.
    pub(super) fn edit_copies(
        &self,
        configuration: &mut Element,
        service: &str,
        first_node: &str,
        dropped: &[String],
    ) -> Result<(), Failure> {
        if self.copy.is_empty() && self.copy_test.is_none() && dropped.is_empty() {
            return Ok(());
        }
        require_one_node(configuration, service, "--copy")?;
        let id = files_id(service);
        let present = configuration.find_id(&id);
        if present.is_some_and(|it| config::agent(it) != files::AGENT) {
            return Err(Failure::usage(format!(
                "the configuration already has something called '{id}'"
            )));
        }
        let mut paths = Vec::from_iter(
            files::paths(
                present
                    .and_then(|it| config::parameter(it, files::PATHS))
                    .unwrap_or_default(),
            )
            .map(str::to_owned),
        );
        if let Some(path) = dropped.iter().find(|it| !paths.contains(it)) {
            return Err(Failure::usage(format!(
                "{path} is not among the copied paths of {service}: {}",
                paths.join(", ")
            )));
        }
        paths.retain(|it| !dropped.contains(it));
        for path in &self.copy {
            if !paths.iter().any(|it| Path::new(path).starts_with(it)) {
                paths.retain(|it| !Path::new(it).starts_with(path));
                paths.push(path.clone());
            }
        }
        match (present.is_some(), paths.is_empty()) {
            (false, true) => return Err(Failure::usage("--copy-test needs --copy")),
            (true, true) => {
                let record = format!("{id}{}", cib::notes::OF_FILES);
                config::prune(configuration, &|it| {
                    ["id", "rsc", "first"]
                        .iter()
                        .any(|name| it.attr(name) == Some(&id))
                        || it.id() == Some(&record)
                });
                return Ok(());
            }
            (false, false) => add_copier(configuration, service, first_node),
            (true, false) => {}
        }
        settings::put(
            configuration,
            &id,
            PARAMETERS,
            files::PATHS,
            Some(&paths.join(":")),
        )?;
        self.copy_test.iter().try_for_each(|test| {
            settings::put(
                configuration,
                &id,
                PARAMETERS,
                files::TEST,
                Some(&**test).filter(|it| !it.is_empty()),
            )
        })
    }

    /// Checks the new copied paths, and returns the node whose files count first: the named one, that of the service, or this one.
    pub(super) fn first_node(
        &self,
        named: Option<&str>,
        document: &Element,
        service: &str,
        source: &Source,
    ) -> Result<String, Failure> {
        for (path, configuration) in self.copy.iter().flat_map(|it| {
            document
                .children_named("configuration")
                .map(move |all| (it, all))
        }) {
            refuse_overlap(configuration, path, &files_id(service))?;
        }
        let running = super::mirrors::place(
            &View::of(document, time::now_s()),
            &(service.to_owned(), false),
        );
        let present = document
            .find_id(&files_id(service))
            .and_then(|it| config::parameter(it, files::PATHS));
        let is_further = present.is_some_and(|known| {
            self.copy
                .iter()
                .any(|it| files::paths(known).all(|known| known != it))
        });
        if is_further
            && !source.is_file()
            && (running.is_none() || named.is_some_and(|it| Some(it) != running.as_deref()))
        {
            return Err(Failure::usage(format!(
                "a further path is copied from the node that runs {service}, so start it on the node that has those files"
            )));
        }
        let node = source
            .meant_node(document, named.or(running.as_deref()))?
            .name;
        match self.copy.iter().find(|it| {
            node == source.own_node()
                && !source.is_file()
                && Path::new(it).symlink_metadata().is_err()
        }) {
            Some(path) => Err(Failure::no_such(format!(
                "{node} has no {path}; if another node has the files, name it with --from"
            ))),
            None => Ok(node),
        }
    }
}

/// The order is optional, so that adding the resource restarts nothing, and its failure never keeps the service from starting.
fn add_copier(configuration: &mut Element, service: &str, first_node: &str) {
    let id = files_id(service);
    let part = Part {
        interval: "3s".to_owned(),
        ..Part::new("files", files::AGENT)
    };
    let copier = config::with_meta(
        part.primitive(&id, false),
        &[(SERVICE, service), (FAILURE_TIMEOUT.name, "30s")],
    );
    let record = files::Stamp::first(first_node, time::now_s()).to_string();
    let name = format!("{id}{}", cib::notes::OF_FILES);
    configuration
        .child_or_insert("crm_config")
        .push(config::set(
            "cluster_property_set",
            &name,
            &[(&name, &record)],
        ));
    configuration.child_or_insert("resources").push(copier);
    let constraints = configuration.child_or_insert("constraints");
    let wanted = [
        colocation(&id, service).with_attr("influence", "false"),
        order((&id, "start"), (service, "start")).with_attr("kind", "Optional"),
        template::on_members(service),
    ];
    for constraint in wanted {
        constraints.retain_children(|it| it.id() != constraint.id());
        constraints.push(constraint);
    }
}

//! The command line of `crm_resource`.

use clap::{ArgGroup, Parser};
use client::CommonArguments;
use std::path::PathBuf;

/// Shows and changes resources.
#[derive(Debug, Parser)]
#[command(name = "crm_resource", version, disable_version_flag = true)]
#[command(override_usage = "crm_resource --COMMAND [OPTIONS] [NAME=VALUE]...")]
#[command(group = ArgGroup::new("command").required(true).multiple(false).args([
    "list", "list_raw", "list_cts", "list_operations", "list_all_operations", "list_options",
    "list_standards", "list_ocf_providers", "list_agents", "list_ocf_alternatives",
    "show_metadata", "query_xml", "query_old", "query_xml_raw", "locate", "stack", "constraints", "why",
    "validate", "cleanup", "refresh", "set_parameter", "get_parameter", "delete_parameter",
    "get_property", "set_property", "digests", "move_it", "ban", "clear", "delete", "fail",
    "restart", "wait", "force_demote", "force_stop", "force_start", "force_promote", "force_check",
]))]
pub struct Arguments {
    /// List all resources and where they run.
    #[arg(short = 'L', long)]
    pub(super) list: bool,
    /// List the ids of all primitives, without their state.
    #[arg(short = 'l', long)]
    pub(super) list_raw: bool,
    /// List resources for test programs.
    #[arg(short = 'c', long, hide = true)]
    pub(super) list_cts: bool,
    /// List the relevant operations of --resource or on --node.
    #[arg(short = 'O', long)]
    pub(super) list_operations: bool,
    /// List all operations, including those of inactive resources.
    #[arg(short = 'o', long)]
    pub(super) list_all_operations: bool,
    /// List the options of resources: `primitive` or `fencing`.
    #[arg(long, num_args = 0..=1, value_name = "WHAT", default_missing_value = "primitive")]
    pub(super) list_options: Option<String>,
    /// List the available standards of agents.
    #[arg(long)]
    pub(super) list_standards: bool,
    /// List the providers of OCF agents on this node.
    #[arg(long)]
    pub(super) list_ocf_providers: bool,
    /// List the agents of a standard and provider (ocf:heartbeat).
    #[arg(long, value_name = "STANDARD[:PROVIDER]")]
    pub(super) list_agents: Option<String>,
    /// List the providers of this OCF agent on this node.
    #[arg(long, value_name = "AGENT")]
    pub(super) list_ocf_alternatives: Option<String>,
    /// Show the metadata of an agent (ocf:heartbeat:IPaddr2).
    #[arg(long, value_name = "STANDARD:PROVIDER:AGENT")]
    pub(super) show_metadata: Option<String>,
    /// Show a resource's definition, with the content of its template.
    #[arg(short = 'q', long)]
    pub(super) query_xml: bool,
    /// The same in the format of versions before 2.0: scripts filter out the lines that start with a lowercase letter.
    #[arg(short = 'x', hide = true)]
    pub(super) query_old: bool,
    /// Show a resource's definition exactly as in the configuration.
    #[arg(short = 'w', long)]
    pub(super) query_xml_raw: bool,
    /// Show where a resource runs.
    #[arg(short = 'W', long)]
    pub(super) locate: bool,
    /// Show a resource's constraints, and those of all resources it is colocated with.
    #[arg(short = 'A', long)]
    pub(super) stack: bool,
    /// Show a resource's constraints.
    #[arg(short = 'a', long)]
    pub(super) constraints: bool,
    /// Show why resources run or do not run.
    #[arg(short = 'Y', long)]
    pub(super) why: bool,

    /// Let the agent validate the parameters of a resource; LEVEL sets how thoroughly.
    #[arg(long, value_name = "LEVEL", num_args = 0..=1, require_equals = true,
          default_missing_value = "0")]
    pub(super) validate: Option<u8>,
    /// Clear failures, so that the resource is probed again.
    #[arg(short = 'C', long)]
    pub(super) cleanup: bool,
    /// Clear the whole history, failed or not.
    #[arg(short = 'R', long)]
    pub(super) refresh: bool,
    /// Report a resource as failed on --node, so that the cluster recovers it.
    #[arg(short = 'F', long)]
    pub(super) fail: bool,
    /// Set a parameter to --parameter-value (or, with --meta, --utilization or --element, one of those attributes).
    #[arg(short = 'p', long, value_name = "NAME")]
    pub(super) set_parameter: Option<String>,
    /// Show a parameter.
    #[arg(short = 'g', long, value_name = "NAME")]
    pub(super) get_parameter: Option<String>,
    /// Delete a parameter.
    #[arg(short = 'd', long, value_name = "NAME")]
    pub(super) delete_parameter: Option<String>,
    /// Show an attribute of the definition (same as --element --get-parameter).
    #[arg(short = 'G', long, value_name = "NAME", hide = true)]
    pub(super) get_property: Option<String>,
    /// Set an attribute of the definition (same as --element --set-parameter).
    #[arg(short = 'S', long, value_name = "NAME", hide = true)]
    pub(super) set_property: Option<String>,
    /// Show the digests by which changes of a resource's parameters are detected on --node.
    #[arg(long)]
    pub(super) digests: bool,
    /// Move the resource to --node, or away from where it runs now.
    #[arg(short = 'M', long = "move")]
    pub(super) move_it: bool,
    /// Ban the resource from --node, or from where it runs now.
    #[arg(short = 'B', long)]
    pub(super) ban: bool,
    /// Remove the constraints that --move and --ban have created for a resource (only for --node, if given; with
    /// --force also a move to another node; with --expired for all resources, if none is given).
    #[arg(short = 'U', long)]
    pub(super) clear: bool,
    /// Delete a resource (with --resource-type).
    #[arg(short = 'D', long)]
    pub(super) delete: bool,
    /// Stop a resource and what depends on it, then start all of it again.
    #[arg(long)]
    pub(super) restart: bool,
    /// Wait until the cluster has nothing left to do.
    #[arg(long)]
    pub(super) wait: bool,
    /// Demote the resource on this node, bypassing the cluster.
    #[arg(long)]
    pub(super) force_demote: bool,
    /// Stop the resource on this node, bypassing the cluster.
    #[arg(long)]
    pub(super) force_stop: bool,
    /// Start the resource on this node, bypassing the cluster.
    #[arg(long)]
    pub(super) force_start: bool,
    /// Promote the resource on this node, bypassing the cluster.
    #[arg(long)]
    pub(super) force_promote: bool,
    /// Monitor the resource on this node, bypassing the cluster; LEVEL sets how thoroughly.
    #[arg(long, value_name = "LEVEL", num_args = 0..=1, require_equals = true,
          default_missing_value = "0")]
    pub(super) force_check: Option<u8>,

    /// The resource.
    #[arg(short = 'r', long, value_name = "ID")]
    pub(super) resource: Option<String>,
    /// The node.
    #[arg(short = 'N', long, visible_aliases = ["host"], alias = "host-uname", short_alias = 'H', value_name = "NAME")]
    pub(super) node: Option<String>,
    /// With --validate: the standard of the agent, instead of a resource.
    #[arg(long, value_name = "CLASS")]
    pub(super) class: Option<String>,
    /// With --validate: the name of the agent.
    #[arg(long, value_name = "AGENT")]
    pub(super) agent: Option<String>,
    /// With --validate: the provider of the agent.
    #[arg(long, value_name = "PROVIDER")]
    pub(super) provider: Option<String>,
    /// With --validate: a parameter.
    #[arg(long = "option", value_name = "NAME=VALUE")]
    pub(super) options: Vec<String>,
    /// With --clear: remove only expired constraints.
    #[arg(short = 'e', long)]
    pub(super) expired: bool,
    /// How long --move and --ban remain in effect (PT1H, P1D).
    #[arg(short = 'u', long, value_name = "DURATION")]
    pub(super) lifetime: Option<String>,
    /// Apply the command only to the promoted role.
    #[arg(short = 'P', long, visible_alias = "master")]
    pub(super) promoted: bool,
    /// With --set-parameter: also set it for resources that are colocated with this one, recursively.
    #[arg(long)]
    pub(super) recursive: bool,
    /// With --cleanup: only failures of this operation.
    #[arg(short = 'n', long, value_name = "NAME")]
    pub(super) operation: Option<String>,
    /// With --operation: only failures of the operation with this interval.
    #[arg(short = 'I', long, value_name = "TIME")]
    pub(super) interval: Option<String>,
    /// With --delete: the type: primitive, group, clone or bundle.
    #[arg(short = 't', long, value_name = "KIND")]
    pub(super) resource_type: Option<String>,
    /// With --set-parameter: the value.
    #[arg(short = 'v', long, value_name = "VALUE", allow_hyphen_values = true)]
    pub(super) parameter_value: Option<String>,
    /// Use the attribute set with this id.
    #[arg(short = 's', long, value_name = "ID")]
    pub(super) set_name: Option<String>,
    /// Use the attribute with this id.
    #[arg(short = 'i', long, value_name = "ID")]
    pub(super) nvpair: Option<String>,
    /// Use meta-attributes: options that tell the cluster how to treat the resource.
    #[arg(short = 'm', long, group = "kind")]
    pub(super) meta: bool,
    /// Use utilization attributes: the capacity the resource needs.
    #[arg(short = 'z', long, group = "kind")]
    pub(super) utilization: bool,
    /// Use attributes of the definition itself.
    #[arg(long, group = "kind")]
    pub(super) element: bool,
    /// How long the command may take.
    #[arg(short = 'T', long, value_name = "TIME")]
    pub(super) timeout: Option<String>,
    /// With --list-options: include advanced and deprecated options.
    #[arg(long)]
    pub(super) all: bool,
    /// Read the configuration from this file, as with the variable CIB_file.
    #[arg(long, value_name = "FILE", hide = true)]
    pub(super) xml_file: Option<PathBuf>,
    /// Proceed despite warnings.
    #[arg(short = 'f', long)]
    pub(super) force: bool,
    /// Print only the essential part.
    #[arg(short = 'Q', long)]
    pub(super) quiet: bool,
    /// With --digests, --validate and --force-…: parameters that override the configured ones.
    #[arg(value_name = "NAME=VALUE")]
    pub(super) overrides: Vec<String>,
    #[command(flatten)]
    pub(super) common: CommonArguments,
}

//! Access to the configuration: a file (`CIB_file`), a shadow (`CIB_shadow`) or the running cluster.

use crate::{
    Failure,
    daemon::{Daemon, DaemonError, origin},
    exit, memory, names,
    nodes::{self, Node},
};
use bzip2::read::MultiBzDecoder;
use cib::{
    Element,
    acl::{self, Subject},
    edit::{self, Action, EditError, Operation},
    limits,
    schema::{self, Problem, Severity},
    store,
};
use flate2::read::MultiGzDecoder;
use protocol::request::{CibChange, Request};
use std::{
    env, fs,
    io::{self, Read as _, Seek as _, Write as _},
    num::NonZero,
    path::{Path, PathBuf},
    sync::Once,
    thread,
    time::Duration,
};

/// The configuration a tool works on.
#[derive(Debug)]
pub enum Source {
    /// A document in a file.
    File(PathBuf),
    /// The running cluster.
    Live(Box<Daemon>),
}

impl Source {
    /// Returns the source that the environment selects.
    ///
    /// # Errors
    /// No daemon answers (and no file is set).
    pub fn from_environment() -> Result<Self, Failure> {
        if let Some(file) = file_from_environment() {
            return Ok(Self::File(file));
        }
        Self::cluster_at_hand()
    }

    /// Returns this file, or the source that the environment selects.
    ///
    /// # Errors
    /// The same as for [`Self::from_environment`].
    pub fn of(file: Option<&PathBuf>) -> Result<Self, Failure> {
        file.map_or_else(Self::from_environment, |file| Ok(Self::File(file.clone())))
    }

    /// Returns the source that the environment selects, ignoring a shadow.
    ///
    /// # Errors
    /// The same as for [`Self::from_environment`].
    pub fn behind_shadow() -> Result<Self, Failure> {
        match env::var_os("CIB_file").filter(|v| !v.is_empty()) {
            Some(file) => Ok(Self::File(file.into())),
            None => Self::cluster_at_hand(),
        }
    }

    fn cluster_at_hand() -> Result<Self, Failure> {
        refuse_another_cluster()?;
        Ok(Self::Live(Box::new(Daemon::connect().map_err(of_daemon)?)))
    }

    /// Returns the whole document.
    ///
    /// # Errors
    /// The document cannot be read.
    pub fn document(&mut self) -> Result<Element, Failure> {
        self.document_to_upgrade().inspect(warn_of_heartbeat)
    }

    /// Like [`Self::document`], without the advice to upgrade it.
    ///
    /// # Errors
    /// The document cannot be read.
    pub fn document_to_upgrade(&mut self) -> Result<Element, Failure> {
        match self {
            Self::File(file) => visible(&read_document(file)?),
            Self::Live(daemon) => daemon.document().map_err(of_daemon),
        }
    }

    /// Like [`Self::document`], but rejects a file that is not a valid configuration: scripts rely on that exit code.
    ///
    /// # Errors
    /// The document cannot be read or is invalid.
    pub fn valid_document(&mut self) -> Result<Element, Failure> {
        let document = self.document()?;
        let Self::File(file) = self else {
            return Ok(document);
        };
        // A handwritten document may lack the name of its schema.
        let mut problems = match document.attr("validate-with") {
            None if document.name() == "cib" => Vec::new(),
            _ => schema::check(&document),
        };
        problems.retain(|p| p.severity == Severity::Error);
        match problems.first() {
            None => Ok(document),
            Some(first) => {
                let file = file.display();
                let text = format!(
                    "{file} is not a valid configuration: {first}\n  to see all errors: crm_verify -x {file}"
                );
                Err(Failure::new(exit::CONFIG, text))
            }
        }
    }

    /// Applies an edit: to a file, after checking the schema, or through the cluster.
    ///
    /// # Errors
    /// A condition of the edit is not met, or the document would be invalid.
    pub fn change(
        &mut self,
        operation: &Operation,
        action: &str,
        limit: Option<Duration>,
    ) -> Result<(), ChangeError> {
        if let Some(text) = operation.element.as_ref().and_then(Element::unwritable) {
            return Err(ChangeError::Other(Failure::new(exit::CONFIG, text)));
        }
        let without_status;
        let operation = match self.of_status(operation)? {
            None => operation,
            Some(rest) if rest.element.as_ref().is_some_and(Element::is_empty) => return Ok(()),
            Some(rest) => {
                without_status = rest;
                &without_status
            }
        };
        match self {
            Self::File(file) => change_file(file, operation),
            Self::Live(daemon) => {
                let change = CibChange {
                    action: action.to_owned(),
                    section: operation.section.clone(),
                    xpath: operation.xpath.clone(),
                    xml: operation
                        .element
                        .as_ref()
                        .map(Element::to_xml_compact)
                        .unwrap_or_default(),
                    allow_create: operation.allow_create,
                    origin: origin(),
                };
                let request = Request::Cib(change);
                match daemon.request(&request, limit).map_err(of_daemon) {
                    Ok(_) => Ok(()),
                    Err(failure) => Err(match &operation.element {
                        Some(element) if failure.code == exit::EXISTS => {
                            ChangeError::Exists(element.clone())
                        }
                        _ => ChangeError::Other(failure),
                    }),
                }
            }
        }
    }
}

impl Source {
    /// Handles a patch that also sets transient attributes of nodes (crmsh: `node standby NODE reboot`). A running
    /// cluster does not keep them in the configuration, so they are set by name; the rest of the patch is returned.
    fn of_status(&mut self, operation: &Operation) -> Result<Option<Operation>, Failure> {
        let is_status = |change: &Element| {
            let path = change.attr("path").unwrap_or_default();
            path == "/cib/status" || path.starts_with("/cib/status/")
        };
        let (Self::Live(_), Action::Patch, Some(patch)) =
            (&*self, operation.action, &operation.element)
        else {
            return Ok(None);
        };
        if !patch.children().any(is_status) {
            return Ok(None);
        }
        let old = self.document()?;
        let new = cib::patch::apply_unversioned(&old, patch)
            .map_err(|error| Failure::new(exit::ERROR, error.to_string()))?;
        for node in nodes::all(&new) {
            let before = nodes::transient_attributes(&old, &node);
            let after = nodes::transient_attributes(&new, &node);
            for (name, value) in after.iter().filter(|pair| !before.contains(pair)) {
                self.set_transient(&node, name, Some(value))?;
            }
            let is_gone = |name: &str| !after.iter().any(|(kept, _)| kept == name);
            for (name, _) in before.iter().filter(|(name, _)| is_gone(name)) {
                self.set_transient(&node, name, None)?;
            }
        }
        let mut rest = operation.clone();
        if let Some(patch) = &mut rest.element {
            patch.retain_children(|change| !is_status(change));
        }
        Ok(Some(rest))
    }

    /// Applies an edit that needs no special treatment when it is refused.
    ///
    /// # Errors
    /// The exit code and the reason.
    pub fn apply(&mut self, operation: &Operation) -> Result<(), Failure> {
        let result = self.change(operation, &operation.action.to_string(), None);
        result.map_err(|error| match error {
            ChangeError::Exists(element) => {
                let id = element.id().unwrap_or_default();
                let text = format!("<{} id=\"{id}\"> already exists", element.name());
                Failure::new(exit::EXISTS, text)
            }
            ChangeError::Invalid(problems) => {
                let mut text = "the configuration would be invalid".to_owned();
                for problem in &problems {
                    text.push_str(&format!("\n  {problem}"));
                }
                Failure::new(exit::CONFIG, text)
            }
            ChangeError::Other(failure) => failure,
        })
    }

    /// Sets or deletes a transient attribute of a node.
    ///
    /// # Errors
    /// The node is unknown, or the change was refused.
    pub fn set_transient(
        &mut self,
        node: &Node,
        name: &str,
        value: Option<&str>,
    ) -> Result<(), Failure> {
        match self {
            Self::File(file) => {
                let edit = transient_edit(&read_document(file)?, node, name, value);
                self.apply(&edit)
            }
            Self::Live(daemon) => {
                let request = Request::Attribute {
                    node: node.name.as_str().into(),
                    name: name.to_owned(),
                    value: value.map(str::to_owned),
                };
                daemon.request(&request, None).map(drop).map_err(of_daemon)
            }
        }
    }

    /// Like [`Self::set_transient`], but only after the value has been stable for `delay_ms`; in a file, immediately.
    ///
    /// # Errors
    /// See [`Self::set_transient`].
    pub fn set_dampened(
        &mut self,
        node: &Node,
        name: &str,
        value: Option<&str>,
        delay_ms: u64,
    ) -> Result<(), Failure> {
        let Self::Live(daemon) = self else {
            return self.set_transient(node, name, value);
        };
        let request = Request::DampenedAttribute {
            node: node.name.as_str().into(),
            name: name.to_owned(),
            value: value.map(str::to_owned),
            delay_ms,
        };
        daemon.request(&request, None).map(drop).map_err(of_daemon)
    }

    /// Returns the node with this name or number, or the caller's own if none is given.
    ///
    /// # Errors
    /// There is no such node.
    pub fn meant_node(&self, document: &Element, wanted: Option<&str>) -> Result<Node, Failure> {
        let name = wanted.map_or_else(|| self.own_node(), str::to_owned);
        nodes::find_by_any(document, &name)
            .ok_or_else(|| Failure::no_such(nodes::not_found(document, &name)))
    }

    /// Returns the node on whose behalf an agent calls, or else the local node.
    pub fn agents_node(&self) -> String {
        let named = env::var(NODE_VARIABLE).ok().filter(|name| !name.is_empty());
        named.unwrap_or_else(|| self.own_node())
    }

    /// Returns the name of the local node: from the daemons' configuration; with a file, the name passed to the calling
    /// agent, else the host's name.
    pub fn own_node(&self) -> String {
        match self {
            Self::Live(daemon) => daemon.config().node.name.clone(),
            Self::File(_) => env::var(NODE_VARIABLE).unwrap_or_else(|_| host_name()),
        }
    }

    /// Returns the daemon, for operations that need a running cluster.
    ///
    /// # Errors
    /// The source is a file.
    pub fn live(&mut self) -> Result<&mut Daemon, Failure> {
        match self {
            Self::Live(daemon) => Ok(daemon),
            Self::File(file) => {
                let text = format!(
                    "this needs a running cluster, but the configuration is the file {} \
                     (CIB_file, CIB_shadow)",
                    file.display()
                );
                Err(Failure::new(exit::DISCONNECTED, text))
            }
        }
    }

    /// Returns whether access control lists have hidden a part of the [document](Self::document) that was read last. What the
    /// scheduler makes of such a document is not what the cluster does.
    pub fn is_partial(&self) -> bool {
        match self {
            Self::Live(daemon) => daemon.is_partial,
            Self::File(_) if file_user().is_empty() => false,
            Self::File(file) => {
                read_document(file).is_ok_and(|all| visible(&all).ok() != Some(all))
            }
        }
    }

    /// Returns whether the configuration is a file.
    pub fn is_file(&self) -> bool {
        matches!(self, Self::File(_))
    }
}

/// The variable that tells an agent the name of its node.
const NODE_VARIABLE: &str = "OCF_RESKEY_CRM_meta_on_node";

/// Returns the name of this machine.
pub fn host_name() -> String {
    let name = nix::unistd::gethostname();
    name.map(|name| name.to_string_lossy().into_owned())
        .unwrap_or_default()
}

/// Returns the edit of the status section that sets or deletes a transient attribute.
fn transient_edit(document: &Element, node: &Node, name: &str, value: Option<&str>) -> Operation {
    let (kind, name) = protocol::request::set_and_name(name);
    let set_id = match kind {
        "utilization" => format!("{kind}-status-{}", node.id),
        _ => format!("status-{}", node.id),
    };
    let present = document
        .child("status")
        .into_iter()
        .flat_map(|s| s.children_named("node_state"))
        .filter(|s| s.id() == Some(&node.id) || s.attr("uname") == Some(&node.name))
        .flat_map(Element::descendants)
        .filter(|set| set.name() == kind)
        .flat_map(Element::children)
        .find(|e| e.name() == "nvpair" && e.attr("name") == Some(name));
    let id = present.and_then(Element::id).map_or_else(
        || format!("{set_id}-{}", names::sanitized(name)),
        str::to_owned,
    );
    let Some(value) = value else {
        let pair = Element::new("nvpair").with_attr("id", id);
        return Operation::new(Action::Delete, Some(pair)).in_section("status");
    };
    let pair = Element::nvpair(id, name, value);
    let set = Element::new(kind).with_attr("id", set_id).with_child(pair);
    let transient = Element::new("transient_attributes")
        .with_attr("id", &node.id)
        .with_child(set);
    let mut state = Element::new("node_state").with_attr("id", &node.id);
    if node.is_remote() {
        state.set_attr("remote_node", "true");
    }
    state.set_attr("uname", &node.name);
    let mut edit =
        Operation::new(Action::Modify, Some(state.with_child(transient))).in_section("status");
    edit.allow_create = true;
    edit
}

/// Why a change was not made.
#[derive(Debug)]
pub enum ChangeError {
    /// The element to be created already exists.
    Exists(Element),
    /// The document would be invalid.
    Invalid(Vec<Problem>),
    /// Anything else.
    Other(Failure),
}

impl From<Failure> for ChangeError {
    fn from(failure: Failure) -> Self {
        Self::Other(failure)
    }
}

/// Returns the file that `CIB_file` or `CIB_shadow` selects.
pub fn file_from_environment() -> Option<PathBuf> {
    let value = |name| env::var_os(name).filter(|v| !v.is_empty());
    if let Some(shadow) = value("CIB_shadow") {
        return Some(shadow_file(&shadow.to_string_lossy()));
    }
    value("CIB_file").map(PathBuf::from)
}

/// Variables that make Pacemaker's tools use a remote cluster or another user.
const ELSEWHERE: [&str; 5] = [
    "CIB_server",
    "CIB_port",
    "CIB_user",
    "CIB_passwd",
    "CIB_encrypted",
];

/// Returns whether `CIB_user` names hacluster, as pcsd has it. That user may do all that the caller may.
pub fn is_called_by_pcsd() -> bool {
    env::var_os("CIB_user").is_some_and(|user| user == "hacluster")
}

/// Refuses to run if another cluster is meant, so that the local one is not changed by mistake.
fn refuse_another_cluster() -> Result<(), Failure> {
    let is_set = |name: &&str| match *name {
        "CIB_user" if is_called_by_pcsd() => false,
        name => env::var_os(name).is_some_and(|v| !v.is_empty()),
    };
    let set: Vec<&str> = ELSEWHERE.into_iter().filter(is_set).collect();
    if set.is_empty() {
        return Ok(());
    }
    let text = format!(
        "{} selects a remote cluster or another user, but these tools only work on the cluster of \
         this node, as the calling user: unset it, or run the command on a node of that cluster \
         (ssh NODE …, sudo -u USER …)",
        set.join(", ")
    );
    Err(Failure::usage(text))
}

/// The directory in which other programs (crmsh) look for root's shadows.
const SHADOWS_OF_ROOT: &str = "/var/lib/pacemaker/cib";

/// Returns the file of the shadow with this name.
pub fn shadow_file(name: &str) -> PathBuf {
    let of_user = || {
        let home = env::var_os("HOME").filter(|_| !nix::unistd::geteuid().is_root())?;
        Some(PathBuf::from(home).join(".cib"))
    };
    let directory = env::var_os("CIB_shadow_dir")
        .map(PathBuf::from)
        .or_else(of_user)
        .unwrap_or_else(|| PathBuf::from(SHADOWS_OF_ROOT));
    directory.join(format!("shadow.{name}"))
}

/// Reads a document, which may be compressed with gzip or bzip2; "-" is standard input.
///
/// # Errors
/// The message has file, line, reason and what would be correct.
pub fn read_file(file: &Path) -> Result<Element, Failure> {
    if file.as_os_str() == "-" {
        return read_standard_input();
    }
    read(store::read_bytes(file), &file.display().to_string())
}

/// Like [`read_file`], for a file that stands for a whole document; see [`as_document`].
///
/// # Errors
/// The same as for [`read_file`].
pub fn read_document(file: &Path) -> Result<Element, Failure> {
    read_file(file).map(as_document)
}

/// Puts a bare `<configuration>`, as `systole config show` prints it, into a document. Anything else is returned as it is.
pub fn as_document(root: Element) -> Element {
    if root.name() != "configuration" {
        return root;
    }
    Element::new("cib")
        .with_attr("validate-with", cib::upgrade::TARGET.to_string())
        .with_attr("admin_epoch", "0")
        .with_attr("epoch", "0")
        .with_attr("num_updates", "0")
        .with_child(root)
        .with_child(Element::new("status"))
}

/// Makes a document of a file's bytes, unless it is beyond a limit.
fn read(bytes: io::Result<Vec<u8>>, name: &str) -> Result<Element, Failure> {
    let unreadable = |error: io::Error| {
        let code = match error.kind() {
            io::ErrorKind::NotFound => exit::NO_SUCH,
            io::ErrorKind::PermissionDenied => exit::INSUFFICIENT_PRIVILEGE,
            io::ErrorKind::InvalidData
            | io::ErrorKind::FileTooLarge
            | io::ErrorKind::OutOfMemory => exit::DATA,
            _ => exit::IO,
        };
        Failure::new(code, format!("cannot read {name}: {error}"))
    };
    let text = bytes.and_then(unpacked).and_then(decoded);
    let document = parse(&text.map_err(unreadable)?, name)?;
    if let Some(problem) = limits::check(&document).first() {
        return Err(Failure::new(exit::DATA, format!("{name}: {problem}")));
    }
    memory::require(bytes_to_schedule(&document)).map_err(unreadable)?;
    Ok(document)
}

/// Estimates the memory that checking and scheduling a configuration take, as measured for small clusters.
fn bytes_to_schedule(document: &Element) -> usize {
    const FOR_A_PRIMITIVE_KIB: usize = 16;
    let configuration = document.child("configuration").into_iter();
    let kibibytes = |element: &Element| match element.name() {
        "primitive" => FOR_A_PRIMITIVE_KIB,
        _ => 1,
    };
    let all = configuration.flat_map(Element::descendants).map(kibibytes);
    let instances = limits::instances::count(document).saturating_mul(FOR_A_PRIMITIVE_KIB);
    all.fold(instances, usize::saturating_add)
        .saturating_mul(1024)
}

/// Decompresses a file if necessary: Pacemaker compresses saved scheduler inputs (`pe-input-1.bz2`).
fn unpacked(bytes: Vec<u8>) -> io::Result<Vec<u8>> {
    match bytes.as_slice() {
        [b'B', b'Z', b'h', ..] => store::read_bytes_from(MultiBzDecoder::new(&*bytes)),
        [0x1f, 0x8b, ..] => store::read_bytes_from(MultiGzDecoder::new(&*bytes)),
        _ => Ok(bytes),
    }
}

fn decoded(bytes: Vec<u8>) -> io::Result<String> {
    memory::require(limits::memory_bytes(&bytes))?;
    Ok(cib::decode::into_text(bytes)?)
}

/// Says once that a document of Heartbeat 2 is taken as it is, although most of its options and constraints then mean nothing.
pub fn warn_of_heartbeat(document: &Element) {
    static SAID: Once = Once::new();
    if cib::upgrade::is_from_heartbeat(document) {
        SAID.call_once(|| {
            eprintln!(
                "warning: this configuration is from Heartbeat 2, and is not understood as it is; to convert a copy: \
                 CIB_file=COPY cibadmin --upgrade --force"
            );
        });
    }
}

/// The size in bytes from which a document is parsed by several threads.
const LARGE: usize = 4 * 1024 * 1024;
/// The most threads used; more would only wait for memory.
const READERS: usize = 8;

/// Parses a large document on all processors. `None`: it is small or cannot be split.
fn in_parts(text: &str) -> Option<Element> {
    if text.len() < LARGE || memory::is_address_space_limited() {
        return None;
    }
    let count = thread::available_parallelism().map_or(1, NonZero::get);
    let count = count.min(READERS);
    let parts = cib::parts::split(text, count)?;
    thread::scope(|scope| {
        let readers: Vec<_> = parts
            .iter()
            .map(|part| scope.spawn(|| part.read()))
            .collect();
        let pieces = readers.into_iter().map(|reader| reader.join().ok()?);
        cib::parts::join(pieces.collect::<Option<Vec<_>>>()?)
    })
}

/// Parses a document; `name` is its origin for messages.
///
/// # Errors
/// The message has line, reason and what would be correct.
pub fn parse(text: &str, name: &str) -> Result<Element, Failure> {
    if let Some(document) = in_parts(text) {
        return Ok(document);
    }
    Element::parse(text).map_err(|e| Failure::new(exit::CONFIG, format!("{name}: {e}")))
}

/// Reads a document from standard input.
///
/// # Errors
/// The same as for [`parse`].
pub fn read_standard_input() -> Result<Element, Failure> {
    read(store::read_bytes_from(io::stdin()), "standard input")
}

/// Returns the user whose access control lists apply to a file (`CIB_user`). A daemon gets the user from the kernel
/// instead.
fn file_user() -> String {
    env::var("CIB_user").unwrap_or_default()
}

fn visible(document: &Element) -> Result<Element, Failure> {
    let user = file_user();
    if !acl::binds(document, &user) {
        return Ok(document.clone());
    }
    let subject = Subject {
        user: &user,
        groups: &[],
    };
    acl::visible(document, &subject).ok_or_else(|| {
        let text = format!("the access control lists do not let user {user} see anything");
        Failure::new(exit::INSUFFICIENT_PRIVILEGE, text)
    })
}

fn check_rights(old: &Element, new: &Element) -> Result<(), Failure> {
    let user = file_user();
    if !acl::binds(old, &user) {
        return Ok(());
    }
    let subject = Subject {
        user: &user,
        groups: &[],
    };
    acl::check_change(old, new, &subject)
        .map_err(|denied| Failure::new(exit::INSUFFICIENT_PRIVILEGE, denied.to_string()))
}

fn change_file(file: &Path, operation: &Operation) -> Result<(), ChangeError> {
    let stored = read_file(file)?;
    let old = as_document(stored.clone());
    let new = edit::apply(&old, operation).map_err(of_edit)?;
    if new == old {
        return Ok(());
    }
    check_rights(&old, &new)?;
    let problems: Vec<_> = schema::check(&new)
        .into_iter()
        .filter(|p| p.severity == Severity::Error)
        .collect();
    if !problems.is_empty() {
        return Err(ChangeError::Invalid(problems));
    }
    // A file that is only a configuration stays one.
    let same_form = new.child(stored.name()).unwrap_or(&new);
    write_document(file, same_form).map_err(ChangeError::Other)
}

/// Writes a whole file or leaves it unchanged. An existing file is overwritten in place, because other programs may
/// hold it open to read the changes (pcs), or it may have hard links.
///
/// # Errors
/// The directory or the file cannot be written.
pub fn write_file(file: &Path, text: &str) -> Result<(), Failure> {
    write_with_mode(file, text, 0o666)
}

/// Like [`write_file`], for a document that may hold passwords. Only its owner can read a new file.
///
/// # Errors
/// The directory or the file cannot be written.
pub fn write_document(file: &Path, document: &Element) -> Result<(), Failure> {
    write_with_mode(file, &document.to_xml(), 0o600)
}

fn write_with_mode(file: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    let write = || match fs::OpenOptions::new().read(true).write(true).open(file) {
        Ok(mut open) => overwrite(&mut open, text),
        Err(error) if error.kind() == io::ErrorKind::NotFound => begin(file, text, mode),
        Err(error) => Err(error),
    };
    write().map_err(|error| {
        let text = format!("cannot write {}: {error}", file.display());
        Failure::new(exit::CANNOT_CREATE, text)
    })
}

/// Creates a file under its name only when it is complete.
fn begin(file: &Path, text: &str, mode: u32) -> io::Result<()> {
    let options = host::file::Options::content_synced(mode);
    host::file::replace(file, text.as_bytes(), options).map(drop)
}

/// Overwrites a file. If the disk is full, restores the previous content, for which there was space.
fn overwrite(file: &mut fs::File, text: &str) -> io::Result<()> {
    let mut before = Vec::new();
    file.read_to_end(&mut before)?;
    let mut put = |content: &[u8]| {
        file.rewind()?;
        file.write_all(content)?;
        file.set_len(u64::try_from(content.len()).unwrap_or(u64::MAX))?;
        file.sync_all()
    };
    put(text.as_bytes()).inspect_err(|_| {
        // Report the first error, not this one.
        let _ = put(&before);
    })
}

fn of_edit(error: EditError) -> ChangeError {
    let code = match &error {
        EditError::Exists { element, .. } => return ChangeError::Exists(element.clone()),
        EditError::Invalid(problems) => return ChangeError::Invalid(problems.clone()),
        EditError::NotFound { .. } => exit::NO_SUCH,
        EditError::OldVersion { .. } => exit::OLD,
        EditError::Patch(_) => exit::ERROR,
        EditError::Xml(_) | EditError::TooDeep => exit::CONFIG,
        EditError::UnknownSection(_) | EditError::UnknownAction(_) | EditError::NoElement(_) => {
            exit::USAGE
        }
        EditError::XPath(_) | EditError::DeleteRoot => exit::USAGE,
    };
    ChangeError::Other(Failure::new(code, error.to_string()))
}

/// Converts an error of the daemon, with its exit code.
pub fn of_daemon(error: DaemonError) -> Failure {
    Failure::new(error.exit_code(), error.to_string())
}

//! The output of the tools: text, or with `--output-as=xml` a `<pacemaker-result>`.

use crate::{Failure, exit};
use cib::Element;
use clap::ValueEnum;
use std::{
    borrow::Cow,
    ffi::OsString,
    fs::File,
    io::{IsTerminal as _, Write as _},
    path::{Path, PathBuf},
    process::ExitCode,
};

/// The API version of `<pacemaker-result>` that we write (that of Pacemaker 3.0.2).
const API_VERSION: &str = "2.42";

/// The value of `--output-as`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum Format {
    /// Text for people.
    Text,
    /// XML for programs.
    Xml,
    /// Nothing but the exit code and errors.
    None,
}

/// Output options that every tool has.
#[derive(Clone, Debug, clap::Args)]
pub struct OutputArguments {
    /// The output format.
    #[arg(long = "output-as", value_name = "FORMAT", default_value = "text")]
    format: Format,
    /// Write to this file ("-": standard output).
    #[arg(long = "output-to", value_name = "DEST")]
    to: Option<PathBuf>,
    /// Has no effect; scripts use it.
    #[arg(long, hide = true)]
    text_fancy: bool,
}

impl OutputArguments {
    /// Returns options for a tool that has further formats and parses the options itself.
    pub fn of(xml: bool, to: Option<PathBuf>) -> Self {
        let format = if xml { Format::Xml } else { Format::Text };
        Self {
            format,
            to,
            text_fancy: false,
        }
    }
}

/// Prints text at once. Unlike `print!`, this does not panic if nobody reads it any more, as in `crm_mon --include=list | head -1`:
/// the exit code is still that of the work.
pub fn print(text: &str) {
    let _ = print_if_read(&harmless(text, std::io::stdout().is_terminal()));
}

/// Prints a line on standard error. It may quote agents, devices and other users.
pub fn print_error(text: &str) {
    let _ = writeln!(std::io::stderr(), "{}", cib::text::for_terminal(text));
}

/// Returns output without control characters. A program that reads it gets every value that the configuration can hold
/// unchanged.
pub fn harmless(text: &str, is_terminal: bool) -> Cow<'_, str> {
    match is_terminal {
        true => cib::text::for_terminal(text),
        false => cib::text::for_xml(text),
    }
}

/// Like [`print()`], for text with control characters of our own; returns whether somebody still reads the output.
pub fn print_if_read(text: &str) -> bool {
    let mut out = std::io::stdout().lock();
    match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
        Ok(()) => true,
        Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => false,
        Err(error) if is_hang_up(&error) => false,
        Err(error) => {
            eprintln!("cannot write the output: {error}");
            std::process::exit(exit::IO.into());
        }
    }
}

/// Whether a write has failed because the terminal is gone, as after a lost ssh session.
fn is_hang_up(error: &std::io::Error) -> bool {
    use rustix::{
        fs::{FileType, fstat},
        io::Errno,
    };
    Errno::from_io_error(error) == Some(Errno::IO)
        && fstat(std::io::stdout())
            .is_ok_and(|out| FileType::from_raw_mode(out.st_mode) == FileType::CharacterDevice)
}

/// Creates the output for a command line that has not been parsed: XML if it asks for that, on standard output.
pub fn unparsed(tool: &'static str, args: &[OsString]) -> Output {
    Output::new(tool, args, &OutputArguments::of(asks_for_xml(args), None))
}

/// Returns an element that contains only text.
pub fn text_element(name: &str, text: &str) -> Element {
    Element::new(name).with_text(text)
}

/// Returns the general list of the XML output.
pub fn list(name: &str, items: impl IntoIterator<Item = Element>) -> Element {
    let list = Element::new("list").with_attr("name", name);
    let list = items.into_iter().fold(list, Element::with_child);
    let count = list.children().count();
    list.with_attr("count", count.to_string())
}

fn asks_for_xml(args: &[OsString]) -> bool {
    let follows = |(a, b): (&OsString, &OsString)| a == "--output-as" && b == "xml";
    args.iter().any(|a| a == "--output-as=xml") || args.iter().zip(args.iter().skip(1)).any(follows)
}

/// The output of a tool, collected until it ends.
#[derive(Debug)]
pub struct Output {
    tool: &'static str,
    request: String,
    format: Format,
    to: Option<PathBuf>,
    text: String,
    elements: Vec<Element>,
    errors: Vec<String>,
    old_root: bool,
    is_verbatim: bool,
}

impl Output {
    /// Creates the output of `tool`, called with `args` (without its name).
    pub fn new(tool: &'static str, args: &[OsString], options: &OutputArguments) -> Self {
        let to = options.to.clone().filter(|to| to.as_os_str() != "-");
        Self {
            tool,
            request: request(tool, args),
            format: options.format,
            to,
            text: String::new(),
            elements: Vec::new(),
            errors: Vec::new(),
            old_root: false,
            is_verbatim: false,
        }
    }

    /// Sets whether XML output has the tool's name as its root and no status, unless the tool fails (`crm_mon -X`).
    pub fn with_old_root(mut self, old_root: bool) -> Self {
        self.old_root = old_root;
        self
    }

    /// Lets control characters through: the tool's own colours, or a secret that must come out as it went in.
    pub fn verbatim(&mut self) {
        self.is_verbatim = true;
    }

    /// Returns whether the output is XML.
    pub fn is_xml(&self) -> bool {
        self.format == Format::Xml
    }

    /// Adds a line to text output; ignored in XML.
    pub fn line(&mut self, text: &str) {
        if self.format == Format::Text {
            self.text.push_str(text);
            self.text.push('\n');
        }
    }

    /// Adds a value as JSON to text output.
    ///
    /// # Errors
    /// It has no such form, which is a bug.
    pub fn json(&mut self, value: &impl serde::Serialize) -> Result<(), Failure> {
        let json = serde_json::to_string_pretty(value);
        self.line(&json.map_err(|e| Failure::new(exit::ERROR, format!("cannot write JSON: {e}")))?);
        Ok(())
    }

    /// Prints a line on standard error that programs should not parse; ignored in XML.
    pub fn line_to_error(&mut self, text: &str) {
        if self.format == Format::Text {
            print_error(text);
        }
    }

    /// Adds an element to XML output; ignored in text.
    pub fn element(&mut self, element: Element) {
        if self.is_xml() {
            self.elements.push(element);
        }
    }

    /// Adds a document: unchanged in text, as the character data of `<name>` in XML.
    pub fn document(&mut self, name: &str, xml: &str) {
        if self.is_xml() {
            self.elements.push(Element::new(name).with_text(xml));
        } else if self.format == Format::Text {
            self.text.push_str(xml);
        }
    }

    /// Reports a message: on standard error in text, among the errors in XML.
    pub fn message(&mut self, text: impl Into<String>) {
        let text = text.into();
        if self.is_xml() {
            self.errors.push(text);
        } else {
            print_error(&text);
        }
    }

    /// Writes all output and returns the exit code of `result`.
    pub fn finish(mut self, result: Result<u8, Failure>) -> ExitCode {
        let result = match (result, crate::daemon::excerpt_warning()) {
            (
                Ok(exit::NO_SUCH)
                | Err(Failure {
                    code: exit::NO_SUCH,
                    ..
                }),
                Some(why),
            ) => Err(Failure::new(
                exit::DISCONNECTED,
                format!("that is unknown: {why}"),
            )),
            (result, why) => {
                why.into_iter()
                    .for_each(|why| eprintln!("{}: {why}", self.tool));
                result
            }
        };
        let code = match result {
            Ok(code) => code,
            Err(failure) => {
                if !failure.text.is_empty() {
                    let tool = self.tool;
                    self.flush();
                    self.message(format!("{tool}: {}", failure.text));
                }
                failure.code
            }
        };
        let all = if self.is_xml() && self.old_root && code == exit::OK {
            self.old_document()
        } else if self.is_xml() {
            self.result_document(code)
        } else {
            std::mem::take(&mut self.text)
        };
        match self.write(&all) {
            Ok(()) => code.into(),
            // A closed pipe means that the reader has seen enough.
            Err(error) if error.kind() == std::io::ErrorKind::BrokenPipe => code.into(),
            Err(error) => {
                eprintln!("{}: cannot write the output: {error}", self.tool);
                exit::IO.into()
            }
        }
    }

    /// Writes the text so far, so that it precedes messages on standard error.
    fn flush(&mut self) {
        if !self.is_xml() && self.to.is_none() {
            let text = std::mem::take(&mut self.text);
            // An error is reported when the output is finished.
            let _ = self.write(&text);
        }
    }

    fn write(&self, text: &str) -> std::io::Result<()> {
        let text = match self.is_verbatim {
            true => text.into(),
            false => harmless(text, self.to.is_none() && std::io::stdout().is_terminal()),
        };
        match &self.to {
            Some(file) => File::create(file)?.write_all(text.as_bytes()),
            None => std::io::stdout().lock().write_all(text.as_bytes()),
        }
    }

    fn old_document(&self) -> String {
        let (tool, version) = (self.tool, crate::compatible::LIKE);
        let content: String = self.elements.iter().map(indented).collect();
        format!("<{tool} version=\"{version}\">\n{content}</{tool}>\n")
    }

    fn result_document(&mut self, code: u8) -> String {
        let mut text = String::from("<pacemaker-result");
        let frame = Element::new("pacemaker-result")
            .with_attr("api-version", API_VERSION)
            .with_attr("request", &self.request);
        let open = frame.to_xml_compact();
        text.push_str(
            open.trim_start_matches("<pacemaker-result")
                .trim_end_matches("/>"),
        );
        text.push_str(">\n");
        for element in &self.elements {
            text.push_str(&indented(element));
        }
        let mut status = Element::new("status")
            .with_attr("code", code.to_string())
            .with_attr("message", exit::description(code));
        if !self.errors.is_empty() {
            let mut errors = Element::new("errors");
            for error in std::mem::take(&mut self.errors) {
                errors.push(Element::new("error").with_text(error));
            }
            status.push(errors);
        }
        text.push_str(&indented(&status));
        text.push_str("</pacemaker-result>\n");
        text
    }
}

/// Returns an element indented by one level. A document in it becomes CDATA, which keeps it readable.
fn indented(element: &Element) -> String {
    let text = element.text();
    if text.trim_start().starts_with('<') && element.children().next().is_none() {
        let name = element.name();
        // Split a document that contains the end of a CDATA section.
        let safe = text.replace("]]>", "]]]]><![CDATA[>");
        return format!("  <{name}><![CDATA[{safe}]]></{name}>\n");
    }
    let xml = element.to_xml();
    xml.lines().map(|line| format!("  {line}\n")).collect()
}

/// Returns the command line, quoted so that it could be typed again. The tool has the path by which it was called.
fn request(tool: &str, args: &[OsString]) -> String {
    let quoted = args
        .iter()
        .map(|arg| format!(" {}", process::shell::typed(&arg.to_string_lossy())));
    let called = std::env::args_os().next().map(PathBuf::from);
    let called = called.filter(|program| program.ends_with(tool));
    let program = called.as_deref().and_then(Path::to_str).unwrap_or(tool);
    format!(
        "{}{}",
        process::shell::typed(program),
        quoted.collect::<String>()
    )
}

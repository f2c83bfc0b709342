//! XPath 1.0 queries on documents. Expressions come from users, so their length and nesting are limited.

use crate::{
    path::Path,
    tree::{Element, Node},
};
use std::{cell::Cell, cmp::Ordering};
use xpath_eval::{EvaluationContext, ExpandedName, NodeKind, Value};

/// Maximum length of an expression, in bytes.
pub(crate) const MAX_LENGTH: usize = 4096;
/// Maximum nesting of brackets.
const MAX_NESTING: usize = 32;
/// Maximum number of searches through the whole document (`//`) in one expression.
const MAX_SEARCHES: usize = 16;
/// The longest cheap expression, in bytes: in all, and without its quoted texts.
const CHEAP_LENGTH: usize = 1024;
const CHEAP_BARE_LENGTH: usize = 300;
/// Its number of searches.
const CHEAP_SEARCHES: usize = 3;
/// The steps that its evaluation may take for each node of the document.
const CHEAP_STEPS: usize = 200;
/// The words that may stand before a parenthesis in it. Other functions search the document, or take the square of a text's length.
const CHEAP_CALLS: [&str; 14] = [
    "",
    "and",
    "comment",
    "contains",
    "count",
    "last",
    "local-name",
    "name",
    "node",
    "not",
    "or",
    "position",
    "starts-with",
    "text",
];

/// Why an expression was rejected.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum XPathError {
    /// It is longer or more deeply nested than allowed.
    #[error("the XPath expression is {0}; write a simpler one")]
    TooComplex(String),
    /// It is not XPath.
    #[error(
        "'{expression}' is not an XPath expression: {reason} at character {position}; \
         an example: //primitive[@id='web']"
    )]
    Syntax {
        /// The expression.
        expression: String,
        /// What is wrong.
        reason: String,
        /// Position of the mistake, from 1.
        position: usize,
    },
    /// It could not be evaluated.
    #[error("the XPath expression '{expression}' cannot be evaluated: {reason}")]
    Evaluation {
        /// The expression.
        expression: String,
        /// The reason.
        reason: String,
    },
    /// The result is a number, a text or a boolean instead of nodes.
    #[error("the XPath expression '{0}' returns a value; use one that selects elements")]
    NoNodes(String),
}

/// Returns the paths of the selected elements in document order, without duplicates. An attribute, comment or text counts as the
/// element that contains it, and the document as its outermost element.
///
/// # Errors
/// The expression is too complex, invalid, or does not select nodes.
pub fn select(root: &Element, expression: &str) -> Result<Vec<Path>, XPathError> {
    evaluate(&Arena::new(root), expression)
}

fn evaluate(arena: &Arena<'_>, expression: &str) -> Result<Vec<Path>, XPathError> {
    check_limits(expression)?;
    let parsed = xpath_eval::parse(expression).map_err(|e| XPathError::Syntax {
        expression: expression.to_owned(),
        reason: e.message,
        position: e.position + 1,
    })?;
    let handle = Handle {
        arena,
        at: 0,
        attr: 0,
    };
    let context = EvaluationContext::new(handle);
    let value = xpath_eval::evaluate(&parsed, &context).map_err(|e| XPathError::Evaluation {
        expression: expression.to_owned(),
        reason: format!("{e:?}"),
    })?;
    let Value::NodeSet(nodes) = value else {
        return Err(XPathError::NoNodes(expression.to_owned()));
    };
    let mut found: Vec<usize> = nodes.into_iter().map(|n| arena.element_at(n.at)).collect();
    found.sort_unstable();
    found.dedup();
    Ok(found.into_iter().map(|at| arena.path(at)).collect())
}

/// Returns the selected elements.
///
/// # Errors
/// As for [`select`].
pub fn find<'a>(root: &'a Element, expression: &str) -> Result<Vec<&'a Element>, XPathError> {
    let paths = select(root, expression)?;
    Ok(paths
        .iter()
        .filter_map(|path| crate::path::get(root, path))
        .collect())
}

/// Returns the path of an element in Pacemaker's notation: `/cib/status/node_state[@id='1']`.
pub fn path_text(root: &Element, path: &[usize]) -> String {
    let mut text = String::new();
    let mut element = Some(root);
    let mut positions = path.iter();
    while let Some(e) = element {
        push_step(&mut text, e);
        element = positions
            .next()
            .and_then(|p| e.nodes().get(*p))
            .and_then(Node::as_element);
    }
    text
}

/// Appends one step to a path: the element's name, and its id if it has one.
pub(crate) fn push_step(text: &mut String, element: &Element) {
    text.push('/');
    text.push_str(element.name());
    if let Some(id) = element.id() {
        let quote = if id.contains('\'') { '"' } else { '\'' };
        text.push_str("[@id=");
        text.push(quote);
        text.push_str(id);
        text.push(quote);
        text.push(']');
    }
}

/// Checks that an expression costs about one pass over this document. Daemons require this of users who are not trusted.
///
/// # Errors
/// It may cost more.
pub fn check_cheap(root: &Element, expression: &str) -> Result<(), XPathError> {
    let arena = Arena::new(root);
    arena.steps.set(CHEAP_STEPS * arena.entries.len());
    if is_simple(expression) {
        // Its other mistakes are reported when it is used.
        let _ = evaluate(&arena, expression);
        if arena.spend(1) {
            return Ok(());
        }
    }
    Err(XPathError::TooComplex(
        "too costly for a user with limited rights: use no axes, no '..', no paths or conditions inside conditions, \
         and only simple functions"
            .to_owned(),
    ))
}

/// Whether an expression only descends, and its conditions look at the element and its children. This bounds the work that the
/// evaluator does without asking the document, which cannot be counted.
fn is_simple(expression: &str) -> bool {
    let (mut bare, mut quote, mut depth, mut is_flat) = (String::new(), None, 0_i32, true);
    for c in expression.chars() {
        match (quote, c) {
            (Some(open), _) => quote = quote.filter(|_| open != c),
            (None, '\'' | '"') => quote = Some(c),
            (None, _) => {
                depth += i32::from(c == '[') - i32::from(c == ']');
                is_flat &= (depth == 0 && !"=<>".contains(c)) || (depth == 1 && c != '/');
                bare.push(c);
            }
        }
    }
    let is_cheap_call = |(at, _)| {
        let mut words = bare[..at]
            .trim_end()
            .rsplit(|c: char| !c.is_alphanumeric() && c != '-');
        words.next().is_some_and(|word| CHEAP_CALLS.contains(&word))
    };
    let climbs = bare.contains("::") || bare.contains("..");
    let is_short = expression.len() <= CHEAP_LENGTH
        && bare.len() <= CHEAP_BARE_LENGTH
        && bare.matches("//").count() <= CHEAP_SEARCHES;
    is_flat && is_short && !climbs && bare.match_indices('(').all(is_cheap_call)
}

/// Checks the limits. The evaluator is recursive, and the cost of several searches multiplies.
fn check_limits(expression: &str) -> Result<(), XPathError> {
    if expression.len() > MAX_LENGTH {
        let reason = format!("longer than {MAX_LENGTH} bytes");
        return Err(XPathError::TooComplex(reason));
    }
    let mut quote = None;
    let (mut depth, mut minuses, mut searches) = (0_usize, 0_usize, 0_usize);
    let mut last = b' ';
    for byte in expression.bytes() {
        match (quote, byte) {
            (Some(open), _) if open == byte => quote = None,
            (Some(_), _) => {}
            (None, b'\'' | b'"') => quote = Some(byte),
            (None, b'(' | b'[') => depth += 1,
            (None, b')' | b']') => depth = depth.saturating_sub(1),
            (None, b'/') if last == b'/' => searches += 1,
            _ => {}
        }
        match byte {
            b'-' => minuses += 1,
            b' ' | b'\t' | b'\n' | b'\r' => {}
            _ => minuses = 0,
        }
        last = byte;
        if depth > MAX_NESTING || minuses > MAX_NESTING {
            let reason = format!("nested deeper than {MAX_NESTING} levels");
            return Err(XPathError::TooComplex(reason));
        }
        if searches > MAX_SEARCHES {
            let reason = format!("searching everything ('//') more than {MAX_SEARCHES} times");
            return Err(XPathError::TooComplex(reason));
        }
    }
    Ok(())
}

/// All nodes of a document in document order. The first is the document itself.
struct Arena<'a> {
    entries: Vec<Entry<'a>>,
    /// The steps that are left. Without any, the document appears empty, so that the evaluation ends.
    steps: Cell<usize>,
}

struct Entry<'a> {
    node: Kind<'a>,
    parent: usize,
    /// Index among the parent's nodes.
    position: usize,
    /// Index after its last descendant.
    end: usize,
}

#[derive(Clone, Copy)]
enum Kind<'a> {
    Document,
    Element(&'a Element),
    Comment(&'a str),
    Text(&'a str),
}

impl<'a> Arena<'a> {
    fn new(root: &'a Element) -> Self {
        let mut arena = Self {
            entries: vec![Entry {
                node: Kind::Document,
                parent: 0,
                position: 0,
                end: 0,
            }],
            steps: Cell::new(usize::MAX),
        };
        arena.add_element(root, 0, 0);
        arena.entries[0].end = arena.entries.len();
        arena
    }

    /// Counts steps, and returns whether there were enough left.
    fn spend(&self, steps: usize) -> bool {
        let left = self.steps.get().checked_sub(steps);
        self.steps.set(left.unwrap_or(0));
        left.is_some()
    }

    fn add(&mut self, node: Kind<'a>, parent: usize, position: usize) -> usize {
        let at = self.entries.len();
        self.entries.push(Entry {
            node,
            parent,
            position,
            end: at + 1,
        });
        at
    }

    fn add_element(&mut self, element: &'a Element, parent: usize, position: usize) {
        let at = self.add(Kind::Element(element), parent, position);
        for (position, node) in element.nodes().iter().enumerate() {
            match node {
                Node::Element(child) => self.add_element(child, at, position),
                Node::Comment(text) => {
                    self.add(Kind::Comment(text), at, position);
                }
                Node::Text(text) => {
                    self.add(Kind::Text(text), at, position);
                }
            }
        }
        self.entries[at].end = self.entries.len();
    }

    /// Returns the element that an entry counts as.
    fn element_at(&self, at: usize) -> usize {
        match self.entries[at].node {
            Kind::Element(_) => at,
            Kind::Document => 1,
            Kind::Comment(_) | Kind::Text(_) => self.entries[at].parent,
        }
    }

    fn path(&self, mut at: usize) -> Path {
        let mut path = Path::new();
        while at > 1 {
            path.push(self.entries[at].position);
            at = self.entries[at].parent;
        }
        path.reverse();
        path
    }
}

/// A node for the evaluator: an entry, or one of its attributes (counted from 1).
#[derive(Clone, Copy)]
struct Handle<'a> {
    arena: &'a Arena<'a>,
    at: usize,
    attr: usize,
}

impl PartialEq for Handle<'_> {
    fn eq(&self, other: &Self) -> bool {
        (self.at, self.attr) == (other.at, other.attr)
    }
}

impl Eq for Handle<'_> {}

impl<'a> Handle<'a> {
    fn entry(self) -> &'a Entry<'a> {
        &self.arena.entries[self.at]
    }

    fn sibling(self, at: usize, attr: usize) -> Self {
        Self { at, attr, ..self }
    }

    fn attribute(self) -> Option<(&'a str, &'a str)> {
        match self.entry().node {
            Kind::Element(element) if self.attr > 0 => element.attrs().nth(self.attr - 1),
            _ => None,
        }
    }

    fn text_below(self) -> String {
        let below = self.arena.entries.get(self.at..self.entry().end);
        let below = below.filter(|below| self.arena.spend(below.len()));
        let texts = below.unwrap_or_default().iter().map(|e| match e.node {
            Kind::Text(text) => text,
            _ => "",
        });
        texts.collect()
    }

    fn name(self) -> Option<&'a str> {
        match (self.attribute(), self.entry().node) {
            (Some((name, _)), _) => Some(name),
            (None, Kind::Element(element)) => Some(element.name()),
            _ => None,
        }
    }
}

impl<'a> xpath_eval::Node<'a> for Handle<'a> {
    fn kind(self) -> NodeKind {
        match self.entry().node {
            _ if self.attr > 0 => NodeKind::Attribute,
            Kind::Document => NodeKind::Root,
            Kind::Element(_) => NodeKind::Element,
            Kind::Comment(_) => NodeKind::Comment,
            Kind::Text(_) => NodeKind::Text,
        }
    }

    fn parent(self) -> Option<Self> {
        match (self.attr, self.at) {
            (0, 0) => None,
            (0, _) => Some(self.sibling(self.entry().parent, 0)),
            _ => Some(self.sibling(self.at, 0)),
        }
    }

    fn children(self) -> impl Iterator<Item = Self> + 'a {
        let end = if self.attr > 0 { 0 } else { self.entry().end };
        let mut next = self.at + 1;
        std::iter::from_fn(move || {
            let child = self.sibling(next, 0);
            (next < end && self.arena.spend(1)).then(|| {
                next = child.entry().end;
                child
            })
        })
    }

    fn attributes(self) -> impl Iterator<Item = Self> + 'a {
        let count = match self.entry().node {
            Kind::Element(element) if self.attr == 0 => element.attrs().len(),
            _ => 0,
        };
        let count = if self.arena.spend(count) { count } else { 0 };
        (1..=count).map(move |attr| self.sibling(self.at, attr))
    }

    fn namespaces(self) -> impl Iterator<Item = Self> + 'a {
        std::iter::empty()
    }

    fn expanded_name(self) -> Option<ExpandedName> {
        Some(ExpandedName {
            namespace_uri: None,
            local_name: self.name()?.to_owned(),
        })
    }

    fn string_value(self) -> String {
        match (self.attribute(), self.entry().node) {
            (Some((_, value)), _) => value.to_owned(),
            (None, Kind::Comment(text) | Kind::Text(text)) => text.to_owned(),
            (None, Kind::Element(_) | Kind::Document) => self.text_below(),
        }
    }

    fn document_order(self, other: Self) -> Ordering {
        (self.at, self.attr).cmp(&(other.at, other.attr))
    }

    fn has_expanded_name(self, namespace_uri: Option<&str>, local_name: &str) -> bool {
        namespace_uri.is_none() && self.name() == Some(local_name)
    }

    fn with_string_value<R>(self, f: impl FnOnce(&str) -> R) -> R {
        match self.attribute() {
            Some((_, value)) => f(value),
            None => f(&self.string_value()),
        }
    }

    fn is_id_attribute(self) -> bool {
        self.attribute().is_some_and(|(name, _)| name == "id")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn doc() -> Element {
        Element::parse(
            "<cib><configuration><resources><primitive id='a' type='x'/><group id='g'>\
             <!-- note --><primitive id='b'/></group></resources></configuration>\
             <status><node_state id='1'><t>te<u>xt</u></t></node_state></status></cib>",
        )
        .unwrap()
    }

    fn ids(expression: &str) -> Vec<String> {
        let doc = doc();
        let found = find(&doc, expression).unwrap();
        found
            .iter()
            .map(|e| e.id().unwrap_or(e.name()).to_owned())
            .collect()
    }

    #[test]
    fn selects() {
        assert_eq!(ids("//primitive"), ["a", "b"]);
        assert_eq!(ids("//primitive[@id='b']"), ["b"]);
        assert_eq!(ids("/cib/configuration/resources/*"), ["a", "g"]);
        assert_eq!(ids("//group/primitive[1] | //primitive[@type]"), ["a", "b"]);
        assert_eq!(ids("//primitive/@id"), ["a", "b"]);
        assert_eq!(ids("//comment()"), ["g"]);
        assert_eq!(ids("/"), ["cib"]);
        assert_eq!(ids("id('b')/.."), ["g"]);
        assert_eq!(ids("/cib/status//*[.='text']"), ["1", "t"]);
        assert_eq!(ids("//comment()[.=' note ']"), ["g"]);
        assert_eq!(ids("//nothing"), Vec::<String>::new());
    }

    #[test]
    fn usual_expressions_are_cheap() {
        for usual in [
            "//primitive[@id='b' and not(starts-with(@type, '(x'))] | /cib/status",
            "(//group)[last()]/*[name() = 'primitive']",
        ] {
            assert_eq!(check_cheap(&doc(), usual), Ok(()), "{usual}");
        }
    }

    #[test]
    fn an_expression_that_looks_simple_runs_out_of_steps() {
        let wide = |child: Element| (0..20).fold(child, |e, _| e.with_child(Element::new("a")));
        let deep = (0..250).fold(Element::new("a"), |e, _| {
            wide(Element::new("a").with_child(e))
        });
        assert!(check_cheap(&deep, "//a").is_ok());
        assert!(check_cheap(&deep, "//a//a//a").is_err());
    }

    #[test]
    fn names_places() {
        let doc = doc();
        let paths = select(&doc, "//primitive[@id='b']").unwrap();
        assert_eq!(
            path_text(&doc, &paths[0]),
            "/cib/configuration/resources/group[@id='g']/primitive[@id='b']"
        );
    }

    #[test]
    fn refuses() {
        let doc = doc();
        let error = |text: &str| select(&doc, text).unwrap_err().to_string();
        assert!(
            error("//a[").contains("is not an XPath expression"),
            "{}",
            error("//a[")
        );
        assert!(error("1+1").contains("returns a value"));
        assert!(error("nope()").contains("cannot be evaluated"));
        assert!(error(&"(".repeat(100)).contains("nested deeper"));
        assert!(error(&"- ".repeat(100)).contains("nested deeper"));
        assert!(error(&"//*".repeat(100)).contains("searching everything"));
        assert!(error(&"a".repeat(5000)).contains("longer than"));
        assert!(select(&doc, &format!("//a[@id='{}']", "(".repeat(100))).is_ok());
    }
}

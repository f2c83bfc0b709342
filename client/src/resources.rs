//! Finds resources in the configuration.

use crate::Failure;
use cib::{Element, suggest};

/// The elements that define resources.
const KINDS: [&str; 5] = ["primitive", "group", "clone", "bundle", "master"];

/// A resource's definition and the elements that enclose it, innermost first.
#[derive(Clone, Debug)]
pub struct Definition<'d> {
    /// The resource itself.
    pub element: &'d Element,
    /// The enclosing elements.
    pub parents: Vec<&'d Element>,
}

impl<'d> Definition<'d> {
    /// Returns the resource with this id; an instance (`r:0`) is found by its base name.
    pub fn find(document: &'d Element, id: &str) -> Option<Self> {
        let resources = document.child("configuration")?.child("resources")?;
        let base = id.rsplit_once(':').filter(|(_, number)| is_number(number));
        within(resources, id).or_else(|| within(resources, base?.0))
    }

    /// Like [`Self::find`].
    ///
    /// # Errors
    /// There is no such resource.
    pub fn named(document: &'d Element, id: &str) -> Result<Self, Failure> {
        Self::find(document, id).ok_or_else(|| not_found(document, id))
    }

    /// Returns the id.
    pub fn id(&self) -> &'d str {
        self.element.id().unwrap_or_default()
    }

    /// Returns the class, provider or type of its agent, from the resource or its template.
    pub fn attr(&self, document: &'d Element, name: &str) -> Option<&'d str> {
        let template = || {
            let id = self.element.attr("template")?;
            let resources = document.child("configuration")?.child("resources")?;
            resources.find_id(id)?.attr(name)
        };
        self.element.attr(name).or_else(template)
    }

    /// Returns the element that directly contains it.
    pub fn parent(&self) -> Option<&'d Element> {
        self.parents.first().copied()
    }

    /// Returns the outermost resource that contains it, or itself.
    pub fn top(&self) -> &'d Element {
        self.parents.last().copied().unwrap_or(self.element)
    }

    /// Returns the resources directly in it.
    pub fn children(&self) -> impl Iterator<Item = &'d Element> {
        self.element.children().filter(|e| is_resource(e))
    }
}

/// Returns the error for a resource that does not exist.
pub fn not_found(document: &Element, id: &str) -> Failure {
    Failure::no_such(format!(
        "Resource '{id}' not found{}\nError performing operation: No such object",
        meant(document, id)
    ))
}

/// Returns a suggestion of which resource was probably meant, to be appended to a message.
pub fn meant(document: &Element, id: &str) -> String {
    let known = document.descendants().filter(|e| is_resource(e));
    let meant = suggest(id, known.filter_map(Element::id));
    meant.map_or_else(String::new, |meant| format!("; {meant}"))
}

/// Returns whether an element is a resource.
pub fn is_resource(element: &Element) -> bool {
    KINDS.contains(&element.name())
}

/// Returns whether it is a clone, under any of its element names.
pub fn is_clone(element: &Element) -> bool {
    matches!(element.name(), "clone" | "master")
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|b| b.is_ascii_digit())
}

fn within<'d>(element: &'d Element, id: &str) -> Option<Definition<'d>> {
    for child in element.children() {
        let named = is_resource(child) || child.name() == "template";
        if named && child.id() == Some(id) {
            return Some(Definition {
                element: child,
                parents: Vec::new(),
            });
        }
        if let Some(mut found) = within(child, id) {
            found.parents.push(child);
            return Some(found);
        }
    }
    None
}

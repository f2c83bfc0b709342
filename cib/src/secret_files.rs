//! The list of files with secrets that the coordinator gives to a remote node, in the status section of the node's briefing.

use crate::Element;

/// The name of the list's element.
const LIST: &str = "secret_files";

/// A parameter that refers to a file with a secret. A remote node fetches the file before the resource is probed or started there.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SecretFile<'e> {
    /// The id of the resource.
    pub resource: &'e str,
    /// The name of the parameter.
    pub name: &'e str,
    /// The reference that `cibsecret` has made, or a text with the file's path.
    pub value: &'e str,
}

impl<'e> SecretFile<'e> {
    /// Describes a parameter.
    #[must_use]
    pub fn new(resource: &'e str, name: &'e str, value: &'e str) -> Self {
        Self {
            resource,
            name,
            value,
        }
    }

    /// Makes the element that says that a node may have these files, and no others.
    pub fn complete_list(files: impl Iterator<Item = Self>) -> Element {
        let mut list = Element::new(LIST).with_attr("complete", "true");
        for file in files {
            let entry = Element::new("secret_file").with_attr("resource", file.resource);
            list.push(
                entry
                    .with_attr("name", file.name)
                    .with_attr("value", file.value),
            );
        }
        list
    }

    /// Returns a document's list. Only the document of a remote node has one, from feature level 7.
    #[must_use]
    pub fn list_in(document: &Element) -> Option<&Element> {
        document.child("status")?.child(LIST)
    }

    /// Whether a document says that its list is complete.
    #[must_use]
    pub fn are_all_in(document: &Element) -> bool {
        Self::list_in(document).is_some_and(|list| list.attr("complete") == Some("true"))
    }

    /// Returns the files in a document's list.
    pub fn listed_in(document: &'e Element) -> impl Iterator<Item = Self> {
        let entries = Self::list_in(document)
            .into_iter()
            .flat_map(Element::children);
        entries.filter_map(|it| {
            Some(Self::new(
                it.attr("resource")?,
                it.attr("name")?,
                it.attr("value")?,
            ))
        })
    }
}

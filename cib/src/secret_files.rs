//! Writes and reads the list of the secret files (files that hold a password, for example) that a remote node may fetch. The coordinator
//! puts the list into the status section of the CIB that it sends to that node.

use crate::Element;

/// The name of the XML element, inside `<status>`, that lists the secret files that a remote node may fetch.
const LIST: &str = "secret_files";

/// A resource parameter whose value refers to a file that holds a secret. A remote node fetches that file before it probes or starts the resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SecretFileParameter<'e> {
    /// The id of the resource.
    pub resource: &'e str,
    /// The name of the parameter.
    pub name: &'e str,
    /// The parameter's value. It is either the placeholder that `cibsecret` puts in place of a secret, or a text that contains the secret
    /// file's path.
    pub value: &'e str,
}

impl<'e> SecretFileParameter<'e> {
    /// Creates the list entry for the parameter `name` of `resource`, whose `value` refers to a secret file.
    #[must_use]
    pub fn new(resource: &'e str, name: &'e str, value: &'e str) -> Self {
        Self {
            resource,
            name,
            value,
        }
    }

    /// Builds the `<secret_files>` element for a remote node. The element is marked as complete, which means that the node may have these
    /// secret files and no others.
    pub fn build_complete_list_element(files: impl Iterator<Item = Self>) -> Element {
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

    /// Returns the `<secret_files>` element of a CIB. Only the CIB that is sent to a remote node has one, and only from feature level 7 on.
    #[must_use]
    pub fn find_list_element(document: &Element) -> Option<&Element> {
        document.child("status")?.child(LIST)
    }

    /// Returns whether a CIB has a `<secret_files>` element that is marked as complete, so that the remote node may have no other secret files.
    #[must_use]
    pub fn cib_has_complete_list(document: &Element) -> bool {
        Self::find_list_element(document).is_some_and(|list| list.attr("complete") == Some("true"))
    }

    /// Returns the entries of a CIB's `<secret_files>` element. There are none if the element is missing.
    pub fn read_all_from_cib(document: &'e Element) -> impl Iterator<Item = Self> {
        let entries = Self::find_list_element(document)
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

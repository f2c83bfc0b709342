//! Makes a service as `systole service add` does, for a command that has no cluster yet.

use super::{
    settings::{self, META, PARAMETERS},
    template,
    wish::{Template, Wish},
};
use crate::configuration::{self as config, ADDRESS_AGENT};
use cib::Element;
use client::Failure;

/// A service of the template `address` if it has only addresses, and of the template `agents` otherwise.
pub(crate) struct Assembly<'a> {
    pub(crate) name: &'a str,
    pub(crate) pieces: Vec<Piece>,
    pub(crate) is_clone: bool,
    pub(crate) meta: Vec<(&'static str, String)>,
}

/// A part of a service.
pub(crate) struct Piece {
    /// The end of its id. Addresses are called `address`, `address-2` and so on.
    pub(crate) role: String,
    pub(crate) agent: String,
    pub(crate) parameters: Vec<(&'static str, String)>,
    /// Options of its operations, each as action, name and value.
    pub(crate) operations: Vec<[String; 3]>,
}

impl Assembly<'_> {
    /// Returns the `<configuration>` to add to a cluster of these nodes.
    ///
    /// # Errors
    /// The pieces do not make a service.
    pub(crate) fn configuration(&self, nodes: &[&str]) -> Result<Element, Failure> {
        let (template, wish) = self.wish();
        let nodes = nodes
            .iter()
            .map(|name| config::element("node", name).with_attr("uname", name));
        let nodes = nodes.fold(Element::new("nodes"), Element::with_child);
        let document =
            Element::new("cib").with_child(Element::new("configuration").with_child(nodes));
        let mut new = template::make(self.name, template, &wish, &document)?;
        for (name, value) in &self.meta {
            settings::put(&mut new, self.name, META, name, Some(value))?;
        }
        for piece in &self.pieces {
            let id = self.id_of(piece);
            for (name, value) in &piece.parameters {
                settings::put(&mut new, &id, PARAMETERS, name, Some(value))?;
            }
            for option in &piece.operations {
                settings::put_in_operation(&mut new, &id, option)?;
            }
        }
        Ok(new)
    }

    /// The id of a piece's primitive.
    pub(crate) fn id_of(&self, piece: &Piece) -> String {
        match self.pieces.len() == 1 && !self.is_clone {
            true => self.name.to_owned(),
            false => format!("{}-{}", self.name, piece.role),
        }
    }

    fn wish(&self) -> (Template, Wish) {
        let mut wish = Wish::default();
        (wish.clone, wish.is_converted) = (self.is_clone, true);
        let pieces = || self.pieces.iter();
        if !self.is_clone && pieces().all(|piece| piece.agent == ADDRESS_AGENT) {
            let parameters = pieces().flat_map(|piece| &piece.parameters);
            let addresses = parameters.filter(|(name, _)| *name == "ip");
            wish.address = addresses.map(|(_, ip)| ip.clone()).collect();
            return (Template::Address, wish);
        }
        let words = pieces().flat_map(|piece| [&*piece.agent, "as", &piece.role]);
        wish.agent = words.map(str::to_owned).collect();
        (Template::Agents, wish)
    }
}

//! Takes one fence device, or all of a type, out of service for a while. The others stay in use. The end is stored in the
//! device's configuration, so it returns to service automatically, whatever is restarted meanwhile.

use cib::{
    Element, dates,
    edit::{Action, Operation},
};
use client::{Failure, source::Source, time};
use stonithd_core::{OUT_REASON, OUT_UNTIL};

/// Selects fence devices.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Which<'a> {
    /// The device with this id.
    Device(&'a str),
    /// All devices of this type.
    Kind(&'a str),
}

impl Which<'_> {
    fn is_meant(&self, device: &Element) -> bool {
        device.attr("class") == Some("stonith")
            && match self {
                Self::Device(id) => device.id() == Some(*id),
                Self::Kind(kind) => device.attr("type") == Some(*kind),
            }
    }

    /// Finds the devices in the configuration.
    fn find(&self, document: &Element) -> Result<Vec<Element>, Failure> {
        let resources = document.child("configuration").into_iter();
        let resources = resources.filter_map(|c| c.child("resources"));
        let primitives = resources.flat_map(Element::descendants);
        let found = primitives.filter(|e| e.name() == "primitive" && self.is_meant(e));
        let found: Vec<Element> = found.cloned().collect();
        match found.is_empty() {
            false => Ok(found),
            true => Err(Failure::no_such(match self {
                Self::Device(id) => format!("there is no fence device '{id}'"),
                Self::Kind(kind) => format!("there is no fence device of type '{kind}'"),
            })),
        }
    }
}

/// Takes the devices out of service for `for_ms`. Returns their names and the end.
///
/// # Errors
/// There is no such device, or the change is refused.
pub(super) fn begin(
    source: &mut Source,
    which: &Which<'_>,
    for_ms: u64,
    reason: &str,
) -> Result<(Vec<String>, String), Failure> {
    let for_s = i64::try_from(for_ms.div_ceil(1_000)).unwrap_or(i64::MAX);
    let until = dates::show(time::now_s().saturating_add(for_s));
    let names = change(source, which, |device| {
        set(device, OUT_UNTIL, Some(&until));
        set(device, OUT_REASON, Some(reason));
    })?;
    Ok((names, until))
}

/// Puts the devices back into service. Returns their names.
///
/// # Errors
/// As for [`begin`].
pub(super) fn end(source: &mut Source, which: &Which<'_>) -> Result<Vec<String>, Failure> {
    change(source, which, |device| {
        set(device, OUT_UNTIL, None);
        set(device, OUT_REASON, None);
    })
}

fn change(
    source: &mut Source,
    which: &Which<'_>,
    edit: impl Fn(&mut Element),
) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    for mut device in which.find(&source.document()?)? {
        edit(&mut device);
        names.extend(device.id().map(str::to_owned));
        source.apply(&Operation::new(Action::Replace, Some(device)).in_section("resources"))?;
    }
    Ok(names)
}

/// Sets or replaces a meta attribute of a device. `None` removes it.
pub(super) fn set(device: &mut Element, name: &str, value: Option<&str>) {
    let sets = device.children_mut();
    for set in sets.filter(|set| set.name() == "meta_attributes") {
        set.retain_children(|pair| pair.attr("name") != Some(name));
    }
    let Some(value) = value else {
        device.retain_children(|set| set.name() != "meta_attributes" || !set.is_empty());
        return;
    };
    let id = device.id().unwrap_or_default().to_owned();
    let is_new = device.child("meta_attributes").is_none();
    let set = device.child_or_insert("meta_attributes");
    if is_new {
        set.set_attr("id", format!("{id}-meta"));
    }
    set.push(Element::nvpair(format!("{id}-meta-{name}"), name, value));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_device_had_it_has_again() {
        for meta in [
            "",
            r#"<meta_attributes id="m"><nvpair id="p" name="priority" value="3"/></meta_attributes>"#,
        ] {
            let text =
                format!(r#"<primitive id="bmc" class="stonith" type="ipmi">{meta}</primitive>"#);
            let before = Element::parse(&text).unwrap();
            let mut device = before.clone();
            set(&mut device, OUT_UNTIL, Some("2026-01-01"));
            set(&mut device, OUT_UNTIL, Some("2027-01-01"));
            let text = device.to_xml_compact();
            assert!(text.contains("2027") && !text.contains("2026"), "{text}");
            set(&mut device, OUT_UNTIL, None);
            assert_eq!(device, before);
        }
    }
}

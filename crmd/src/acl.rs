//! Checks what the configuration's access control lists (`enable-acl`) let a local program see and request. They apply
//! to everybody but root, user hacluster and this daemon's own user. They are checked at every call, because the lists
//! and group memberships can change.
//!
//! Changes of the configuration are checked by the coordinator, on the document that it changes ([`Request::CibFor`]). Everything
//! else is checked here, against this node's copy.

use cib::{Element, acl};
use protocol::request::{Request, User, set_and_name};
use tonic::Status;
use transport::local::{self, Caller};

/// A user to whom the lists apply.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bound(User);

/// Looks up a caller. One that the system does not know has its number as a name, and so no rights under the lists.
pub(crate) async fn user(caller: Caller) -> User {
    let names = local::names(caller).await;
    let (name, groups) = names.unwrap_or_else(|_| (caller.uid.to_string(), Vec::new()));
    User { name, groups }
}

impl Bound {
    /// Returns the caller if the lists in this document apply to it.
    ///
    /// # Errors
    /// The lists may apply, but this node does not know them yet, or the system cannot say who the caller is.
    pub(crate) async fn find(caller: Caller, document: &Element) -> Result<Option<Self>, Status> {
        if local::is_free(&caller) {
            return Ok(None);
        }
        let unknown = || Status::unavailable("this node does not have the configuration yet");
        if !acl::is_enforced(document).ok_or_else(unknown)? {
            return Ok(None);
        }
        let (name, groups) = local::names(caller).await?;
        Ok(acl::binds(document, &name).then_some(Self(User { name, groups })))
    }

    /// Returns the user as the lists see them.
    pub(crate) fn subject(&self) -> acl::Subject<'_> {
        self.0.subject()
    }

    /// Returns the part of a document that this user may see.
    ///
    /// # Errors
    /// The user may see nothing.
    pub(crate) fn visible(&self, document: &Element) -> Result<Element, Status> {
        acl::visible(document, &self.0.subject()).ok_or_else(|| {
            let user = &self.0.name;
            Status::permission_denied(format!(
                "the access control lists do not let user {user} see anything"
            ))
        })
    }

    /// Checks whether this user may make this request.
    ///
    /// # Errors
    /// The reason why not.
    pub(crate) fn check(&self, document: &Element, request: &Request) -> Result<(), String> {
        match request {
            Request::Attribute { node, name, .. }
            | Request::DampenedAttribute { node, name, .. } => {
                let new = with_attribute(document, node, name);
                let new = new.ok_or_else(|| format!("{node} has no attributes now"))?;
                acl::check_change(document, &new, &self.0.subject()).map_err(|e| e.to_string())
            }
            Request::CibFor(..)
            | Request::FenceHistory { .. }
            | Request::FencingPauses
            | Request::WaitIdle => Ok(()),
            _ if is_question(request) => {
                match acl::everywhere(document, &self.subject()).is_readable() {
                    true => Ok(()),
                    false => Err(format!(
                        "user {} is subject to access control lists: only a user who may read everything may see this",
                        self.0.name
                    )),
                }
            }
            // Such a user could also delete the history of a resource from the status section, or switch the lists off.
            Request::Cleanup { .. }
                if acl::everywhere(document, &self.subject()) == acl::Access::Write =>
            {
                Ok(())
            }
            _ => Err(format!(
                "user {} is subject to access control lists: only root and hacluster may do this while enable-acl is on",
                self.0.name
            )),
        }
    }
}

/// Whether a request only asks for what may name any resource. Tools ask these along the way, so a refusal is not worth a line in the history.
pub(crate) fn is_question(request: &Request) -> bool {
    matches!(
        request,
        Request::History
            | Request::PrivateAttributes
            | Request::DampenedAttributes
            | Request::LeftOff
    )
}

/// Returns the document with a changed node attribute: whoever may write that change may set the attribute.
fn with_attribute(document: &Element, node: &str, name: &str) -> Option<Element> {
    let mut new = document.clone();
    let mut states = new.child_or_insert("status").children_mut();
    let state = states.find(|s| {
        s.attr("uname")
            .is_some_and(|own| own.eq_ignore_ascii_case(node))
    })?;
    drop(states);
    let id = state.id().unwrap_or_default().to_owned();
    let attributes = state.child_or_insert("transient_attributes");
    let (kind, name) = set_and_name(name);
    let set = attributes.child_or_insert(kind);
    let is_it = |pair: &Element| pair.attr("name") == Some(name);
    // It must differ from the present value, whatever that is.
    let present = set
        .children()
        .find(|pair| is_it(pair))
        .and_then(|pair| pair.attr("value"));
    let pair = Element::new("nvpair")
        .with_attr("id", format!("status-{id}-{name}"))
        .with_attr("name", name)
        .with_attr("value", format!("not {}", present.unwrap_or_default()));
    set.retain_children(|pair| !is_it(pair));
    set.push(pair);
    Some(new)
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::request::CibChange;

    const DOCUMENT: &str = r#"<cib epoch="1"><configuration>
        <crm_config><cluster_property_set id="o"><nvpair id="o-acl" name="enable-acl" value="true"/></cluster_property_set></crm_config>
        <resources><primitive id="web" class="ocf" provider="x" type="y"/></resources>
        <acls>
          <acl_role id="looks"><acl_permission id="looks-all" kind="read" xpath="/cib"/></acl_role>
          <acl_role id="tunes"><acl_permission id="tunes-one" kind="write" xpath="//nvpair[@name='tuned']"/></acl_role>
          <acl_target id="guest"><role id="looks"/></acl_target>
          <acl_group id="tuners"><role id="tunes"/></acl_group>
        </acls></configuration>
        <status><node_state id="1" uname="a"><transient_attributes id="1"><instance_attributes id="status-1">
          <nvpair id="status-1-tuned" name="tuned" value="1"/></instance_attributes></transient_attributes></node_state></status></cib>"#;

    fn change(action: &str, xml: &str) -> Request {
        Request::Cib(CibChange {
            action: action.into(),
            section: Some("resources".into()),
            xpath: None,
            xml: xml.into(),
            allow_create: false,
            origin: "test".into(),
        })
    }

    fn attribute(node: &str, name: &str) -> Request {
        Request::Attribute {
            node: node.into(),
            name: name.into(),
            value: Some("2".into()),
        }
    }

    #[test]
    fn who_may_only_look_becomes_nothing_more() {
        let document = Element::parse(DOCUMENT).unwrap();
        let guest = Bound(User {
            name: "guest".into(),
            groups: vec!["tuners".into()],
        });
        assert!(guest.visible(&document).unwrap().find_id("web").is_some());
        let agent = r#"<primitive id="evil" class="ocf" provider="x" type="y"/>"#;
        for request in [
            change("create", agent),
            attribute("a", "other"),
            // The daemon ignores the case of names.
            attribute("A", "other"),
            attribute("b", "other"),
            Request::Leave,
            Request::MakeToken {
                digest: String::new(),
                valid_s: 1,
            },
            Request::ConfirmDown {
                target: "a".into(),
                origin: String::new(),
            },
        ] {
            let answer = guest.check(&document, &request);
            assert!(answer.is_err(), "{request:?}: {answer:?}");
        }
        assert!(guest.check(&document, &attribute("a", "tuned")).is_ok());
        assert!(guest.check(&document, &Request::WaitIdle).is_ok());
    }

    #[test]
    fn the_history_is_for_those_who_read_everything_and_a_clean_up_for_those_who_write_everything()
    {
        let rights = |kind: &str, further: &str| {
            let permissions = format!(r#"kind="{kind}" xpath="/cib"/>{further}"#);
            let document =
                Element::parse(&DOCUMENT.replace(r#"kind="read" xpath="/cib"/>"#, &permissions))
                    .unwrap();
            let (name, groups) = ("guest".into(), Vec::new());
            let cleanup = Request::Cleanup {
                resource: None,
                node: None,
                failed_only: true,
            };
            let guest = Bound(User { name, groups });
            [Request::History, cleanup].map(|it| guest.check(&document, &it).is_ok())
        };
        assert_eq!(rights("write", ""), [true, true]);
        assert_eq!(rights("read", ""), [true, false]);
        let further =
            |kind| format!(r#"<acl_permission id="p" kind="{kind}" reference="deleted"/>"#);
        assert_eq!(rights("write", &further("read")), [true, false]);
        // The history may tell of a resource that no longer exists.
        assert_eq!(rights("write", &further("deny")), [false, false]);
    }
}

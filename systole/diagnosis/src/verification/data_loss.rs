//! Finds configurations in which an ordinary failure erases acknowledged writes from every copy.

use super::{advice::problem, lapsed_waiver, retries, wrappers};
use crate::redis::{self, Server, WAIT_FOR_LAST_PRIMARY};
use cib::{
    Element,
    agents::{Agent, Capability},
    options::resource::MOVE_AFTER_FAILURES,
    schema::Problem,
};
use scheduler::{base_name, view::View};
use std::iter::once;

/// Returns each risk with its remedy.
pub fn find(document: &Element) -> Vec<Problem> {
    let mut found = of_copies(document);
    found.extend(lapsed_waiver::find(document, client::time::now_s()));
    found
}

/// Returns the risks of replicated services.
pub(crate) fn of_copies(document: &Element) -> Vec<Problem> {
    let servers = redis::servers(document, client::time::now_s());
    let mut found = Vec::new();
    for server in &servers {
        found.extend(restart(server).into_iter().chain(old_copy(server)));
    }
    found.extend(retries::find(document, client::time::now_s()));
    found.extend(wrappers::find(document, client::time::now_s()));
    found
}

/// Returns the constraint of a move. If it could get an instance with old data promoted, it is made to apply only while the agent
/// gives that instance a promotion score.
pub(crate) fn safe_move(document: &Element, mut constraint: Element) -> Element {
    let Some(id) = scored_primitive(document, &constraint) else {
        return constraint;
    };
    let resource = constraint.attr("rsc").unwrap_or_default().to_owned();
    let part = |name: &str, id: &str| {
        Element::new(name).with_attr("id", format!("cli-prefer-{id}-{resource}"))
    };
    let expression = |id: &str, attribute: &str, operation: &str| {
        part("expression", id)
            .with_attr("attribute", attribute)
            .with_attr("operation", operation)
    };
    if let Some(node) = constraint.attr("node") {
        let rule = part("rule", "rule")
            .with_attr("score", "INFINITY")
            .with_attr("boolean-op", "and")
            .with_child(expression("expr", "#uname", "eq").with_attr("value", node));
        constraint.remove_attr("node");
        constraint.remove_attr("score");
        constraint.push(rule);
    }
    let role = constraint.attr("role").unwrap_or_default().to_owned();
    let rule = constraint.child_or_insert("rule");
    rule.set_attr("role", role);
    rule.push(expression("scored", &format!("master-{id}"), "defined"));
    constraint
}

/// Returns the primitive whose primary a constraint places, if a copy without a promotion score must not be chosen. Even if its agent
/// refused the promotion, the present primary would be demoted in vain.
fn scored_primitive(document: &Element, constraint: &Element) -> Option<String> {
    let is_of_primary = matches!(constraint.attr("role"), Some("Promoted" | "Master"));
    let mut scores = once(constraint).chain(constraint.descendants());
    let attracts = scores.any(|it| {
        it.attr("score")
            .is_some_and(|s| !s.starts_with('-') && s != "0")
    });
    let resource = constraint
        .attr("rsc")
        .filter(|_| is_of_primary && attracts)?;
    let view = View::of_status(document, client::time::now_s());
    let parts = view.primitives(view.top_of(view.find(resource)?));
    let mut parts = parts.into_iter().filter_map(|at| view.resources.get(at));
    let needs_score = |agent| Agent::named(agent).has(Capability::NeedsPromotionScore);
    let server = parts.find(|part| part.in_promotable && needs_score(&part.agent))?;
    let id = base_name(&server.id);
    let score = format!("master-{id}");
    let is_safe = constraint
        .descendants()
        .any(|it| it.attr("attribute") == Some(&score));
    (!is_safe).then(|| id.to_owned())
}

/// Returns the node whose data a replicated server will start from, if its agent remembers one.
pub fn last_primary<'d>(document: &'d Element, primitive: &str) -> Option<&'d str> {
    let servers = redis::servers(document, client::time::now_s());
    let server = servers
        .iter()
        .find(|s| s.id == primitive && s.waits_for_last_primary)?;
    server.last_primary(document)
}

fn restart(server: &Server) -> Option<Problem> {
    let id = server.id;
    let text = format!(
        "{id} can lose its data: if the primary's process dies, it restarts with what it last saved, and the replicas copy that"
    );
    let remedy = format!(
        "let a replica take over: systole service set {id} --meta {}=1",
        MOVE_AFTER_FAILURES.name
    );
    server
        .restarts_in_place
        .then(|| problem(server.primitive, text, remedy))
}

fn old_copy(server: &Server) -> Option<Problem> {
    let id = server.id;
    let text = format!(
        "{id} can lose its data: once all instances have stopped, one with old data can be promoted, and the others copy that"
    );
    let remedy = format!(
        "make sure that Redis saves its data, because this restarts every instance: systole service set {id} {WAIT_FOR_LAST_PRIMARY}=true"
    );
    (!server.waits_for_last_primary).then(|| problem(server.primitive, text, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIVES_WAY: &str = "move-after-failures=1";
    const IN_PLACE: &str = "promotable=true move-after-failures=0";

    fn set(kind: &str, id: &str, pairs: &str) -> String {
        let pairs = pairs
            .split_whitespace()
            .filter_map(|pair| pair.split_once('='));
        let pairs: String = pairs
            .map(|(name, value)| {
                format!("<nvpair id='{id}-{name}' name='{name}' value='{value}'/>")
            })
            .collect();
        format!("<{kind}_attributes id='{id}'>{pairs}</{kind}_attributes>")
    }

    /// The last words of the remedies for a clone of Redis.
    fn remedies(defaults: &str, of_clone: &str, in_primitive: &str) -> Vec<String> {
        let (defaults, of_clone) = (set("meta", "d", defaults), set("meta", "c", of_clone));
        let text = format!(
            "<cib><configuration><nodes><node id='1' uname='alpha'/><node id='2' uname='beta'/></nodes><resources>\
             <clone id='cache'>{of_clone}<primitive id='server' class='ocf' provider='heartbeat' type='redis'>{in_primitive}\
             </primitive></clone></resources><rsc_defaults>{defaults}</rsc_defaults></configuration><status/></cib>"
        );
        let found = find(&Element::parse(&text).unwrap());
        let last_word = |p: &Problem| p.expected.rsplit(' ').next().unwrap().to_owned();
        found.iter().map(last_word).collect()
    }

    #[test]
    fn replicated_redis_is_safe_unless_a_setting_says_otherwise() {
        assert!(remedies("", "promotable=true", "").is_empty());
        // The cluster would understand this word, but the agent does not.
        let unknown = set("instance", "p", "wait_last_known_master=y");
        let both = [GIVES_WAY, "wait_last_known_master=true"];
        assert_eq!(remedies("", IN_PLACE, &unknown), both);
        assert!(remedies("", "", &unknown).is_empty(), "nothing replicates");
    }

    #[test]
    fn the_setting_that_applies_is_the_one_that_counts() {
        let later = "move-after-failures=3";
        assert_eq!(remedies(later, "promotable=true", ""), [GIVES_WAY]);
        assert!(remedies(later, "promotable=true", &set("meta", "m", GIVES_WAY)).is_empty());
        assert!(remedies("migration-threshold=1", IN_PLACE, "").is_empty());
        let fenced = "<operations><op id='o' name='monitor' interval='3s' role='Promoted' on-fail='fence'/></operations>";
        assert!(remedies("", IN_PLACE, fenced).is_empty());
    }

    #[test]
    fn only_a_move_of_the_primary_waits_for_a_score() {
        let example = include_str!("../../../../examples/redis/cluster.xml");
        let nodes = "<configuration><nodes><node id='1' uname='alpha'/></nodes>";
        let text = format!(
            "<cib>{}<status/></cib>",
            example.replace("<configuration>", nodes)
        );
        let document = Element::parse(&text).unwrap();
        assert_eq!(redis::servers(&document, 0).len(), 1);
        assert_eq!(find(&document), []);

        let location = |role: &str, score: &str| {
            let text = format!(
                "<rsc_location id='l' rsc='redis-clone' role='{role}' node='alpha' score='{score}'/>"
            );
            Element::parse(&text).unwrap()
        };
        let moved = location("Promoted", "INFINITY");
        let safe = safe_move(&document, moved).to_string();
        assert!(safe.contains(r#"attribute="master-redis""#), "{safe}");
        for harmless in [
            location("Started", "INFINITY"),
            location("Promoted", "-INFINITY"),
        ] {
            assert_eq!(safe_move(&document, harmless.clone()), harmless);
        }
    }
}

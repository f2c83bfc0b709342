//! Rules: whether a condition on node, time, agent or operation is true at a given time.

use std::{borrow::Cow, collections::BTreeMap};

use cib::{
    Element,
    dates::{Expression, Standing},
    value,
};

use crate::value::score;

/// What a rule can refer to.
#[derive(Clone, Copy, Default)]
pub(crate) struct Context<'c> {
    pub(crate) now_s: i64,
    /// Attributes of the node in question.
    pub(crate) node: Option<&'c BTreeMap<String, String>>,
    /// Parameters of the resource, for `value-source="param"`.
    pub(crate) params: Option<&'c BTreeMap<String, String>>,
    /// Meta-attributes of the resource, for `value-source="meta"`.
    pub(crate) meta: Option<&'c BTreeMap<String, String>>,
    /// Class, provider and type, for `rsc_expression`.
    pub(crate) agent: Option<(&'c str, Option<&'c str>, &'c str)>,
    /// Name and interval, for `op_expression`.
    pub(crate) op: Option<(&'c str, u32)>,
    /// The groups of the pattern that matched the resource (`%1`).
    pub(crate) captures: Option<&'c [String]>,
}

/// The time at which the outcome of a rule may next change.
#[derive(Default)]
pub(crate) struct Recheck {
    at_s: Option<i64>,
}

impl Recheck {
    /// Records a time after which the outcome may differ.
    pub(crate) fn note(&mut self, now_s: i64, at_s: i64) {
        if at_s > now_s && self.at_s.is_none_or(|known| at_s < known) {
            self.at_s = Some(at_s);
        }
    }

    /// Returns the earliest recorded time.
    pub(crate) fn at_s(&self) -> Option<i64> {
        self.at_s
    }
}

/// Whether all rules directly inside an element are true. An element without rules always applies.
pub(crate) fn block_applies(block: &Element, ctx: &Context, recheck: &mut Recheck) -> bool {
    let mut rules = block.children_named("rule").peekable();
    rules.peek().is_none() || rules.all(|rule| holds(rule, ctx, recheck))
}

/// Whether a rule is true.
pub(crate) fn holds(rule: &Element, ctx: &Context, recheck: &mut Recheck) -> bool {
    let any = any_is_enough(rule);
    for part in rule.children() {
        let Some(passes) = condition(part, ctx, recheck) else {
            continue;
        };
        if passes == any {
            // The remaining parts cannot change the outcome, nor can the times at which they change.
            return any;
        }
    }
    !any
}

/// Whether one true part is enough for a rule (`boolean-op="or"`).
pub(crate) fn any_is_enough(rule: &Element) -> bool {
    rule.attr("boolean-op")
        .is_some_and(|op| op.eq_ignore_ascii_case("or"))
}

fn condition(part: &Element, ctx: &Context, recheck: &mut Recheck) -> Option<bool> {
    Some(match part.name() {
        "rule" => holds(part, ctx, recheck),
        "expression" => expression(part, ctx),
        "date_expression" => date_expression(part, ctx.now_s, recheck),
        "rsc_expression" => rsc_expression(part, ctx),
        "op_expression" => op_expression(part, ctx),
        _ => return None,
    })
}

fn rsc_expression(part: &Element, ctx: &Context) -> bool {
    let Some((class, provider, kind)) = ctx.agent else {
        return false;
    };
    part.attr("class").is_none_or(|v| v == class)
        && part.attr("provider").is_none_or(|v| Some(v) == provider)
        && part.attr("type").is_none_or(|v| v == kind)
}

fn op_expression(part: &Element, ctx: &Context) -> bool {
    let Some((name, interval_ms)) = ctx.op else {
        return false;
    };
    part.attr("name").is_none_or(|v| v == name)
        && part
            .attr("interval")
            .is_none_or(|v| score::parse_ms(v) == Some(i64::from(interval_ms)))
}

fn expression(part: &Element, ctx: &Context) -> bool {
    let Some(node) = ctx.node else {
        return false;
    };
    let Some(attribute) = part.attr("attribute") else {
        return false;
    };
    let attribute = substitute(attribute, ctx.captures);
    let actual = node.get(&*attribute).map(String::as_str);
    let operation = part.attr("operation").unwrap_or("");
    match operation {
        "defined" => return actual.is_some(),
        "not_defined" => return actual.is_none(),
        _ => {}
    }
    let literal = part.attr("value");
    let looked_up = match part.attr("value-source").unwrap_or("literal") {
        "param" => literal
            .and_then(|name| ctx.params?.get(name))
            .map(String::as_str),
        "meta" => literal
            .and_then(|name| ctx.meta?.get(name))
            .map(String::as_str),
        _ => literal,
    };
    compare(actual, looked_up, operation, part.attr("type"))
}

fn compare(
    actual: Option<&str>,
    wanted: Option<&str>,
    operation: &str,
    kind: Option<&str>,
) -> bool {
    let order = match (actual, wanted) {
        (Some(a), Some(b)) => Some(ordering(a, b, operation, kind)),
        _ => None,
    };
    match operation {
        "eq" => order.map_or(actual.is_none() && wanted.is_none(), |o| o.is_eq()),
        "ne" => order.map_or(actual.is_some() || wanted.is_some(), |o| o.is_ne()),
        "lt" => order.is_some_and(|o| o.is_lt()),
        "lte" => order.is_some_and(|o| o.is_le()),
        "gt" => order.is_some_and(|o| o.is_gt()),
        "gte" => order.is_some_and(|o| o.is_ge()),
        _ => false,
    }
}

/// Returns the bytes of a text, with ASCII letters in lower case.
fn lower(text: &str) -> impl Iterator<Item = u8> {
    text.bytes().map(|byte| byte.to_ascii_lowercase())
}

fn ordering(a: &str, b: &str, operation: &str, kind: Option<&str>) -> std::cmp::Ordering {
    let decimal = a.contains('.') || b.contains('.');
    let kind = kind.unwrap_or(match operation {
        "lt" | "lte" | "gt" | "gte" if decimal => "number",
        "lt" | "lte" | "gt" | "gte" => "integer",
        _ => "string",
    });
    let text = || match a.is_ascii() && b.is_ascii() {
        true => lower(a).cmp(lower(b)),
        false => a.to_lowercase().cmp(&b.to_lowercase()),
    };
    match kind {
        "integer" => match (integer(a), integer(b)) {
            (Some(x), Some(y)) => x.cmp(&y),
            _ => text(),
        },
        "number" => match (number(a), number(b)) {
            (Some(x), Some(y)) => x.partial_cmp(&y).unwrap_or(std::cmp::Ordering::Equal),
            _ => text(),
        },
        "version" => versions(a, b),
        _ => text(),
    }
}

fn integer(text: &str) -> Option<i64> {
    let text = text.trim();
    // A fraction is accepted for integers and ignored.
    value::integer(text)
}

fn number(text: &str) -> Option<f64> {
    text.trim().parse().ok()
}

/// Compares dotted version numbers.
pub(crate) fn versions(a: &str, b: &str) -> std::cmp::Ordering {
    let numbers = |t: &str| -> Vec<u64> { t.split('.').map(|p| p.parse().unwrap_or(0)).collect() };
    let (mut x, mut y) = (numbers(a), numbers(b));
    let len = x.len().max(y.len());
    x.resize(len, 0);
    y.resize(len, 0);
    x.cmp(&y)
}

/// Replaces `%0` to `%9` in an attribute name by the groups of the pattern that matched the resource.
pub(crate) fn substitute<'a>(attribute: &'a str, captures: Option<&[String]>) -> Cow<'a, str> {
    let Some(captures) = captures.filter(|_| attribute.contains('%')) else {
        return Cow::Borrowed(attribute);
    };
    let mut out = String::new();
    let mut chars = attribute.chars().peekable();
    while let Some(c) = chars.next() {
        match (c, chars.peek().and_then(|d| d.to_digit(10))) {
            ('%', Some(digit)) => {
                chars.next();
                out.push_str(captures.get(digit as usize).map_or("", String::as_str));
            }
            _ => out.push(c),
        }
    }
    Cow::Owned(out)
}

fn date_expression(part: &Element, now_s: i64, recheck: &mut Recheck) -> bool {
    let Some(expression) = Expression::read(part, now_s) else {
        return false;
    };
    if let Some(change_s) = expression.next_change_s(now_s) {
        recheck.note(now_s, change_s);
    }
    expression.standing(now_s) == Standing::InEffect
}

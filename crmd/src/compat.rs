//! The forms in which release 0.5.0 and earlier ones make the calls of [`crmd_core::v2::calls`]. Nothing else in crmd knows them.

use crmd_core::{
    level::Level,
    sides::{INVITATION_HEADER, Report, TOKEN_HEADER},
    v2::{
        FenceOrder,
        calls::{Answer, ToMember},
    },
};
use proto::{
    fencing::{FenceRequest, fencing_client::FencingClient},
    peer::Hello,
};
use tonic::{
    Request, Status,
    metadata::{BinaryMetadataValue, MetadataMap, MetadataValue},
    transport::Channel,
};

/// The header of a greeting, and of its answer or refusal, that holds a [`Report`] in JSON.
const REPORT_HEADER: &str = "systole-side-bin";

/// Whether a greeting is from a program that exchanges the reports about a takeover in headers.
pub(crate) fn uses_headers(greeting: &Hello) -> bool {
    greeting.feature_level < Level::SIX.number()
}

/// Returns the report among these headers. The programs before release 0.5.0 send none.
pub(crate) fn report_in(headers: &MetadataMap) -> Report {
    let json = headers
        .get_bin(REPORT_HEADER)
        .and_then(|it| it.to_bytes().ok());
    let report = json.and_then(|json| serde_json::from_slice(&json).ok());
    report.unwrap_or_default()
}

/// Puts a report among these headers.
pub(crate) fn add_report(headers: &mut MetadataMap, report: &Report) {
    if let Ok(json) = serde_json::to_vec(report) {
        headers.insert_bin(REPORT_HEADER, BinaryMetadataValue::from_bytes(&json));
    }
}

/// Returns the call that the headers of an empty greeting stand for, if any.
pub(crate) fn call_in(headers: &MetadataMap) -> Option<ToMember> {
    let text = |name: &str| headers.get(name)?.to_str().ok();
    let Some(invitation) = text(INVITATION_HEADER) else {
        return Some(ToMember::make_token(text(TOKEN_HEADER)?.to_owned()));
    };
    let (address, token) = invitation.split_once(' ').unwrap_or((invitation, ""));
    Some(ToMember::invite(address.to_owned(), token.to_owned()))
}

/// Gives an order to a fencing daemon that has not been restarted since an upgrade.
pub(crate) async fn execute(
    channel: Channel,
    order: FenceOrder,
    without: &[String],
    is_resumed: bool,
) -> Result<Answer, Status> {
    let mut request = Request::new(FenceRequest {
        intent: order.intent,
        target: order.target.to_string(),
        life_number: order.life_number,
        action: order.action,
        timeout_ms: order.timeout_ms,
        delay_ms: order.delay_ms,
        term: order.term,
        relayed: false,
        origin: order.origin,
        device: without.iter().flat_map(|id| ["!", id]).collect(),
        at_once: order.at_once,
    });
    if is_resumed {
        let headers = request.metadata_mut();
        headers.insert(proto::RESUMED_HEADER, MetadataValue::from_static("1"));
    }
    let reply = FencingClient::new(channel)
        .execute(request)
        .await?
        .into_inner();
    Ok(Answer::fenced(
        reply.done.then_some(reply.grade),
        reply.device,
        reply.by_node,
        reply.reason,
    ))
}

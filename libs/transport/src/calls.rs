//! Both ends of the service `Calls`, which carries calls and their answers as JSON.

use proto::calls::{Body, calls_client::CallsClient};
use serde::{Serialize, de::DeserializeOwned};
use tonic::{Code, Response, Status, transport::Channel};

/// Makes a call. Returns `None` if the daemon is of a version that does not know it, and has therefore done nothing.
///
/// # Errors
/// The call was refused, or has failed.
pub async fn call<A: DeserializeOwned>(
    channel: Channel,
    call: &impl Serialize,
) -> Result<Option<A>, Status> {
    let answer = match CallsClient::new(channel).call(body(call)?).await {
        Err(status) if status.code() == Code::Unimplemented => return Ok(None),
        other => other?.into_inner(),
    };
    let answer = serde_json::from_slice(&answer.json);
    answer.map_err(|error| Status::internal(format!("cannot read the answer: {error}")))
}

/// Reads a call.
///
/// # Errors
/// It is of a later version.
pub fn read<C: DeserializeOwned>(body: &Body) -> Result<C, Status> {
    serde_json::from_slice(&body.json).map_err(|_| unknown())
}

/// The refusal of a call that this version does not know.
#[must_use]
pub fn unknown() -> Status {
    Status::unimplemented("this version of Systole does not know that call")
}

/// Writes an answer.
///
/// # Errors
/// It has no form in JSON.
pub fn answer(answer: &impl Serialize) -> Result<Response<Body>, Status> {
    body(answer).map(Response::new)
}

fn body(value: &impl Serialize) -> Result<Body, Status> {
    let json = serde_json::to_vec(value).map_err(|error| Status::internal(error.to_string()))?;
    Ok(Body { json })
}

//! A client for a node's crmd, over its local socket, from outside the node.

use crate::{
    error::{LabError, said},
    layout::Layout,
};
use proto::local::{CallRequest, QueryRequest, StateRequest, local_client::LocalClient};
use protocol::{
    request::{CibChange, Request, Response},
    view::NodeView,
};
use std::{future::Future, path::PathBuf, time::Duration};
use tonic::transport::Channel;

/// Time limit for connecting to the socket.
pub(crate) const CONNECT_MS: u64 = 2_000;

/// A client for one node. Calls block; each has a deadline.
pub(crate) struct Client {
    node: String,
    socket: PathBuf,
    runtime: tokio::runtime::Runtime,
}

impl Client {
    /// Creates a client for a node of a lab.
    pub(crate) fn new(layout: &Layout, node: &str) -> Result<Self, LabError> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        let runtime = runtime.map_err(|source| LabError::Io {
            what: "start a runtime".into(),
            source,
        })?;
        Ok(Self {
            node: node.to_owned(),
            socket: layout.crmd_socket(node),
            runtime,
        })
    }

    fn ask<T, F>(
        &self,
        limit: Duration,
        deed: impl FnOnce(LocalClient<Channel>) -> F,
    ) -> Result<T, LabError>
    where
        F: Future<Output = Result<T, tonic::Status>>,
    {
        let answer = self.runtime.block_on(async {
            let channel = transport::local::connect(&self.socket, CONNECT_MS).await;
            let channel = channel.map_err(|e| LabError::Message(format!("{}: {e}", self.node)))?;
            // With thousands of resources, the document is larger than tonic accepts by default.
            let client = LocalClient::new(channel).max_decoding_message_size(usize::MAX);
            let asked = tokio::time::timeout(limit, deed(client)).await;
            let answered = asked.map_err(|_| LabError::TooLate {
                what: format!("crmd of {} did not answer", self.node),
                limit_ms: limit.as_millis() as u64,
            })?;
            answered.map_err(|status| {
                LabError::Message(format!("crmd of {}: {}", self.node, status.message()))
            })
        })?;
        Ok(answer)
    }

    /// Returns what the node knows about itself and the others.
    pub(crate) fn state(&self, limit: Duration) -> Result<NodeView, LabError> {
        let reply = self.ask(limit, |mut c| async move { c.state(StateRequest {}).await })?;
        from_json(&reply.into_inner().state)
    }

    /// Returns the whole CIB.
    pub(crate) fn cib(&self, limit: Duration) -> Result<cib::Element, LabError> {
        let query = QueryRequest {
            xpath: String::new(),
        };
        let reply = self.ask(limit, |mut c| async move { c.query(query).await })?;
        cib::Element::parse(&reply.into_inner().xml)
            .map_err(|e| LabError::Message(format!("CIB of {}: {e}", self.node)))
    }

    /// Sends a request and waits until it has taken effect.
    pub(crate) fn call(&self, request: &Request, limit: Duration) -> Result<Response, LabError> {
        let request = serde_json::to_vec(request).map_err(|e| LabError::Message(e.to_string()))?;
        let call = CallRequest {
            request,
            timeout_ms: limit.as_millis() as u64,
            ..CallRequest::default()
        };
        let grace = limit + Duration::from_secs(1);
        let reply = self.ask(grace, |mut c| async move { c.call(call).await })?;
        match from_json(&reply.into_inner().response)? {
            Response::Refused(refusal) => said(format!(
                "{} rejected the request: {}",
                self.node, refusal.text
            )),
            response => Ok(response),
        }
    }

    /// Changes a section or adds to it.
    pub(crate) fn modify(&self, section: &str, xml: &str, limit: Duration) -> Result<(), LabError> {
        let change = CibChange {
            action: "modify".into(),
            section: Some(section.into()),
            xpath: None,
            xml: xml.into(),
            allow_create: true,
            origin: "root/lab".into(),
        };
        self.call(&Request::Cib(change), limit).map(drop)
    }

    /// Applies a `<diff>` to the configuration.
    pub(crate) fn patch(&self, patch: &cib::Element, limit: Duration) -> Result<(), LabError> {
        let change = CibChange {
            action: "patch".into(),
            section: None,
            xpath: None,
            xml: patch.to_xml_compact(),
            allow_create: false,
            origin: "lab".into(),
        };
        self.call(&Request::Cib(change), limit).map(drop)
    }

    /// Makes one change of the configuration.
    pub(crate) fn change(
        &self,
        action: &str,
        section: &str,
        xml: &str,
        limit: Duration,
    ) -> Result<(), LabError> {
        let change = CibChange {
            action: action.into(),
            section: Some(section.into()),
            xpath: None,
            xml: xml.into(),
            allow_create: false,
            origin: "lab".into(),
        };
        self.call(&Request::Cib(change), limit).map(drop)
    }
}

/// Parses a daemon's answer.
pub(crate) fn from_json<T: for<'a> serde::Deserialize<'a>>(bytes: &[u8]) -> Result<T, LabError> {
    serde_json::from_slice(bytes).map_err(|e| LabError::Message(format!("unexpected answer: {e}")))
}

//! Talks to this node's crmd. The daemon goes on with what it knows while crmd is away.

use crate::Result;
use proto::local::{CallRequest, MembersRequest, StateRequest, local_client::LocalClient};
use protocol::{
    lockspaces::{Report, View},
    request::{Request, Response},
    view::NodeView,
};
use std::{path::PathBuf, time::Duration};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};
use tonic::transport::Channel;
use transport::{config::Config, members::Members};

/// The pause before another attempt to reach crmd.
const PAUSE: Duration = Duration::from_millis(200);

/// How long a single question may take.
const LIMIT: Duration = Duration::from_secs(10);

#[derive(Clone, Debug)]
pub(crate) struct Crmd(PathBuf);

impl Crmd {
    pub(crate) fn of(config: &Config) -> Self {
        Self(config.paths.crmd_socket())
    }

    async fn connect(&self) -> Result<LocalClient<Channel>> {
        let channel = transport::local::connect(&self.0, LIMIT.as_secs() * 1_000).await?;
        Ok(LocalClient::new(channel))
    }

    /// Returns the present view, after passing on a report if there is one.
    pub(crate) async fn view(&self, report: Option<Report>) -> Result<View> {
        let asking = async { exchange(&mut self.connect().await?, report, None).await };
        timeout(LIMIT, asking)
            .await
            .or(Err("crmd does not answer"))?
    }

    pub(crate) async fn state(&self) -> Result<NodeView> {
        let asking = async { Result::Ok(self.connect().await?.state(StateRequest {}).await?) };
        let answer = timeout(LIMIT, asking)
            .await
            .or(Err("crmd does not answer"))??;
        Ok(serde_json::from_slice(&answer.into_inner().state)?)
    }

    /// Passes every report to crmd, and every view back, for ever.
    pub(crate) async fn keep_in_touch(
        self,
        mut reports: watch::Receiver<Report>,
        views: watch::Sender<Option<View>>,
    ) {
        loop {
            if let Err(error) = self.converse(&mut reports, &views).await {
                tracing::debug!("no view of the lockspaces from crmd: {error}");
            }
            sleep(PAUSE).await;
        }
    }

    async fn converse(
        &self,
        reports: &mut watch::Receiver<Report>,
        views: &watch::Sender<Option<View>>,
    ) -> Result {
        let (mut client, mut seen) = (self.connect().await?, None);
        loop {
            let report = reports.borrow_and_update().clone();
            tokio::select! {
                view = exchange(&mut client, Some(report), seen.clone()) => {
                    seen = Some(view?);
                    views.send_replace(seen.clone());
                }
                changed = reports.changed() => changed?,
            }
        }
    }

    /// Follows the list of the members whose certificates are accepted, for ever.
    pub(crate) async fn follow_members(self, members: Members) {
        loop {
            if let Err(error) = self.watch_members(&members).await {
                tracing::debug!("no member list from crmd: {error}");
            }
            sleep(PAUSE).await;
        }
    }

    async fn watch_members(&self, members: &Members) -> Result {
        let mut lists = self
            .connect()
            .await?
            .members(MembersRequest {})
            .await?
            .into_inner();
        while let Some(reply) = lists.message().await? {
            members.learn(serde_json::from_slice(&reply.list)?);
        }
        Ok(())
    }
}

async fn exchange(
    client: &mut LocalClient<Channel>,
    report: Option<Report>,
    seen: Option<View>,
) -> Result<View> {
    let call = CallRequest {
        request: serde_json::to_vec(&Request::Lockspaces { report, seen })?,
        timeout_ms: 0,
        origin: "root/dlm_controld".to_owned(),
    };
    let answer = client
        .call(call)
        .await
        .map_err(|status| status.message().to_owned())?;
    match serde_json::from_slice(&answer.into_inner().response)? {
        Response::Lockspaces(view) => Ok(view),
        other => Err(format!("crmd has answered {other:?}").into()),
    }
}

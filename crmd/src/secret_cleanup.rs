//! Deletes the files with secrets that the cluster has sent to this remote node, and that it may not have: their resource has
//! been banned since, or they are old stored data.
//!
//! Must never delete a file that a resource here still needs, if only for its stop, nor one that a person has put there. So it
//! deletes nothing while no member answers.

use crate::{events::Event, local_server::Client, threads};
use cib::{Element, remote::SecretFileParameter};
use protocol::{
    disclosure::{Disclosure, refers_to},
    ids::NodeName,
};
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep, timeout},
};
use transport::{durable, log::Throttle};

/// The shortest pause between two looks, and the longest. A change of this node's document ends the pause early.
const AT_LEAST: Duration = Duration::from_secs(1);
const AT_MOST: Duration = Duration::from_secs(10);

/// How long the files that had to stay are left alone, unless they or the briefing change. Judging them takes a member's document.
const JUDGE_AGAIN: Duration = Duration::from_secs(60);

/// Runs as long as the daemon does.
pub(crate) async fn run(own: NodeName, dir: PathBuf, client: Client) {
    let (mut published, log) = (client.published.clone(), Throttle::default());
    let (mut judged, mut due) = (None, Instant::now());
    loop {
        let briefing = published.borrow_and_update().configuration;
        let files = unused(&client, files_in(&client, &dir).await).await;
        let state = Some((briefing, files.clone()));
        if !files.is_empty()
            && (judged != state || due <= Instant::now())
            && let Some(surplus) = judge(&own, &client, files).await
        {
            (judged, due) = (state, Instant::now() + JUDGE_AGAIN);
            // An order or a briefing may have come while the member was asked.
            for file in unused(&client, surplus).await {
                delete(&client, file, &log).await;
            }
        }
        sleep(AT_LEAST).await;
        if matches!(timeout(AT_MOST, published.changed()).await, Ok(Err(_))) {
            return;
        }
    }
}

async fn files_in(client: &Client, dir: &Path) -> BTreeSet<PathBuf> {
    let dir = dir.to_owned();
    let listing = client.work.compute(&threads::TOOLS, move || {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        let plain = entries.filter(|it| it.file_type().is_ok_and(|kind| kind.is_file()));
        plain.map(|it| it.path()).collect()
    });
    listing.await.unwrap_or_default()
}

/// Those of these files that neither the briefing refers to, nor a parameter that an agent here has been given.
async fn unused(client: &Client, mut files: BTreeSet<PathBuf>) -> BTreeSet<PathBuf> {
    let briefing = client.document();
    for pair in briefing.descendants() {
        if let Some((name, value)) = pair.attr("name").zip(pair.attr("value")) {
            files.retain(|file| !refers_to(name, value, file));
        }
    }
    if files.is_empty() {
        return files;
    }
    let (reply, answer) = oneshot::channel();
    // If the daemon is stopping, there is no answer.
    let _ = client.calls.send(Event::ParametersInUse { reply });
    let Ok(in_use) = answer.await else {
        return BTreeSet::new();
    };
    files.retain(|file| !in_use.iter().any(|it| refers_to(&it.0, &it.1, file)));
    files
}

/// Returns those of these unused files that have to go; `None` if no member answers.
async fn judge(
    own: &NodeName,
    client: &Client,
    files: BTreeSet<PathBuf>,
) -> Option<BTreeSet<PathBuf>> {
    let (whole, is_excerpt) = client.whole(client.document()).await;
    if is_excerpt {
        return None;
    }
    let (own, briefing) = (own.clone(), client.document());
    let now_s = jiff::Timestamp::now().as_second();
    let judging = move || surplus(&own, &whole, &briefing, files, now_s);
    client.work.compute(&threads::TOOLS, judging).await.ok()
}

/// Those of these unused files that the cluster has sent, and would not send today.
fn surplus(
    own: &str,
    whole: &Element,
    briefing: &Element,
    mut files: BTreeSet<PathBuf>,
    now_s: i64,
) -> BTreeSet<PathBuf> {
    let disclosure = Disclosure::of(whole, now_s);
    // The document has stars in place of most references, so only the briefing can name all the files.
    let knows_references = SecretFileParameter::cib_has_complete_list(briefing);
    files.retain(|file| {
        let name = file
            .file_name()
            .and_then(|it| it.to_str())
            .unwrap_or_default();
        let was_sent = match cib::secrets::is_file(name) {
            true => knows_references,
            false => is_of_device(whole, name),
        };
        was_sent && !disclosure.permits_file(own, file)
    });
    files
}

/// Whether a file is named as `systole fence setup` names those of a configured device: its id, a dot, and what it holds.
fn is_of_device(whole: &Element, name: &str) -> bool {
    let resources = whole
        .child("configuration")
        .and_then(|it| it.child("resources"));
    let all = resources.into_iter().flat_map(Element::descendants);
    let mut devices = all.filter(|it| it.attr("class") == Some("stonith"));
    let id = name.rsplit_once('.').map(|(id, _)| id);
    id.is_some() && devices.any(|device| device.id() == id)
}

async fn delete(client: &Client, file: PathBuf, log: &Throttle) {
    let shown = file.display().to_string();
    let deleting = client
        .work
        .compute(&threads::TOOLS, move || durable::remove(&file));
    match deleting.await {
        Ok(Ok(_)) => tracing::info!(
            "deleted {shown}, because nothing that may run on this remote node needs that secret"
        ),
        Ok(Err(error)) => log.warn(&format!(
            "{error}; this remote node does not need that secret: delete the file"
        )),
        Err(_) => {}
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cib::secrets::Secret;

    #[test]
    fn only_what_the_cluster_has_sent_goes_and_references_wait_for_a_full_briefing() {
        let whole = format!(
            r#"<cib><configuration><resources>{}<primitive id="bmc" class="stonith" type="ipmi"/>
            <primitive id="db" class="ocf" provider="p" type="t"><instance_attributes id="set">
            <nvpair id="pair" name="password" value="****"/></instance_attributes></primitive></resources></configuration></cib>"#,
            cib::remote::connection("x").to_xml()
        );
        let reference = Secret::seal("password", "sesame", "salt").0.file();
        let gone = |briefing: &str| {
            let files = ["bmc.password", "db.password", "bmc", &reference].map(PathBuf::from);
            let [whole, briefing] = [&*whole, briefing].map(|it| Element::parse(it).unwrap());
            Vec::from_iter(surplus("x", &whole, &briefing, files.into(), 0))
        };
        assert_eq!(
            gone(r#"<cib><status><lrm_resource id="db"/></status></cib>"#),
            [Path::new("bmc.password")]
        );
        let list = SecretFileParameter::build_complete_list_element(std::iter::empty());
        assert_eq!(
            gone(&format!("<cib><status>{}</status></cib>", list.to_xml())),
            ["bmc.password", &reference].map(Path::new)
        );
    }
}

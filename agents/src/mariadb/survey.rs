//! Describes the MariaDB of this node for the command that creates a service. It changes nothing.

use super::{
    USUAL_DATADIR,
    directory::{Content, Directory},
    options::Options,
    rules::tables::Table,
    server::Server,
    settings::Settings,
    sql::Session,
    tables,
};
use crate::programs::in_seconds;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The MariaDB of one node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Survey {
    /// Why the agent cannot run on this node, with the remedy.
    pub refusal: Option<String>,
    /// The server's release, such as `10.11.19`.
    pub version: Option<String>,
    /// The data directory.
    pub datadir: String,
    /// The data directory has more than a new installation has.
    pub has_data: bool,
    /// If the agent has run the data directory before: the serial of the last record that the copy has seen, and that record's primary.
    pub last_record: Option<(u64, String)>,
    /// A server runs on the data directory.
    pub is_running: bool,
    /// The `server_id` of a server that answers.
    pub server_id: Option<u32>,
    /// The `server_id` of its primary, if the server is a replica. It is 0 if the replica has not connected.
    pub source_id: Option<u32>,
    /// The host and the port of that primary.
    pub source: Option<String>,
    /// The tables that are not InnoDB, each with its engine.
    pub unsafe_tables: Vec<String>,
    /// The statements that convert those tables.
    pub conversions: Vec<String>,
    /// The parameters accept that writes to those tables can be lost.
    pub accepts_loss: bool,
}

impl Survey {
    fn note_tables(&mut self, tables: &[Table]) {
        self.unsafe_tables = tables.iter().map(Table::label).collect();
        self.conversions = tables.iter().map(Table::conversion).collect();
    }
}

/// Looks at the server that the agent would run with these parameters. Without a `datadir`, the server's option files name it.
#[must_use]
pub fn survey(parameters: &BTreeMap<String, String>) -> Survey {
    let mut survey = Survey::default();
    survey.refusal = fill(&mut survey, parameters).err();
    survey
}

fn fill(survey: &mut Survey, parameters: &BTreeMap<String, String>) -> Result<(), String> {
    let given = |name: &str| {
        parameters
            .get(name)
            .map(|it| it.trim())
            .filter(|it| !it.is_empty())
    };
    let with_datadir = |datadir: &str| {
        let settings = Settings::from_parameters(|name| {
            if name == "datadir" {
                Some(datadir)
            } else {
                given(name)
            }
        });
        settings.map_err(|failure| failure.text)
    };
    survey.datadir = given("datadir").unwrap_or(USUAL_DATADIR).to_owned();
    let settings = with_datadir(&survey.datadir)?;
    survey.version = Some(settings.release()?);
    let options = Options::read(&settings)?;
    let datadir = given("datadir")
        .or(options.value("datadir"))
        .unwrap_or(USUAL_DATADIR);
    let settings = with_datadir(datadir)?;
    survey.datadir = datadir.trim_end_matches('/').to_owned();
    survey.has_data = Directory::of(&settings).content()? == Content::Data;
    let last = Directory::of(&settings).notes().and_then(|it| it.record());
    survey.last_record = last.map(|it| (it.serial, it.primary));
    let server = Server::find(&settings, None);
    survey.is_running = server.is_some();
    settings.check_node(false)?;
    survey.accepts_loss = settings.accepts_loss;
    let tables = tables::find(&settings)?;
    let Some(server) = server else {
        survey.note_tables(&tables);
        return Ok(());
    };
    let socket = Some(server.socket()).filter(|it| it.is_absolute());
    let (socket, until) = (
        socket.unwrap_or_else(|| settings.socket(&options)),
        in_seconds(20),
    );
    let mut session = Session::local(&socket, &settings.admin_user, settings.admin_password.as_deref(), until).map_err(|why| {
        format!(
            "the agent cannot log in to MariaDB through {}: {}; set the parameters admin_user and admin_password",
            socket.display(),
            String::from(why)
        )
    })?;
    let own = session
        .rows("SELECT @@global.server_id AS id", until)?
        .pop();
    survey.server_id = own.map(|it| it.number("id"));
    if let Some(link) = session.rows("SHOW ALL SLAVES STATUS", until)?.pop() {
        survey.source_id = Some(link.number("Master_Server_Id"));
        survey.source = Some(format!(
            "{}:{}",
            link.text("Master_Host"),
            link.text("Master_Port")
        ));
    }
    let named = tables
        .iter()
        .map(|it| tables::with_real_names(&mut session, it));
    survey.note_tables(&named.collect::<Result<Vec<_>, _>>()?);
    Ok(())
}

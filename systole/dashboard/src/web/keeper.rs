//! The privileged process: it checks passwords, keeps the sessions, and runs commands as their users.
//!
//! Must never read from a visitor's connection, or take the other process's word for who somebody is.

use super::{
    accounts::{Account, Attempts},
    calls::{Call, Channel, Line, LogIn, Pass, User},
    listen::Visitor,
    proposals::{Proposal, Stage},
    sessions::{Session, Sessions},
};
use crate::commands::{self, Command};
use std::{
    io,
    os::unix::process::CommandExt as _,
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::{Duration, Instant},
};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    sync::Semaphore,
    time::timeout,
};
use transport::config::Web;

/// The most calls at the same time: more than all connections make.
const CALLS: usize = 2_048;

/// The most commands that run at the same time to make pages.
const COMMANDS: usize = 4;

/// The most moves, restarts and clean-ups at the same time. They can take minutes, so they leave the turns of the pages alone.
const ACTIONS: usize = 4;

/// The most pages that update themselves at the same time.
const LIVE_PAGES: usize = 16;

/// How often a live page is told that its node is still there, and its session is checked.
const PULSE: Duration = Duration::from_secs(3);

/// How long a visitor waits for the end of an action before its progress is shown.
const MOMENT: Duration = Duration::from_secs(2);

pub(super) struct Keeper {
    /// The daemons' configuration file, for the commands.
    config_file: PathBuf,
    sessions: Sessions,
    attempts: Attempts,
    calls: Arc<Semaphore>,
    commands: Semaphore,
    actions: Semaphore,
    live_pages: Semaphore,
}

impl Keeper {
    pub(super) fn new(settings: &Web, config_file: &Path) -> Arc<Self> {
        Arc::new(Self {
            config_file: config_file.to_owned(),
            sessions: Sessions::new(settings),
            attempts: Attempts::default(),
            calls: Arc::new(Semaphore::new(CALLS)),
            commands: Semaphore::new(COMMANDS),
            actions: Semaphore::new(ACTIONS),
            live_pages: Semaphore::new(LIVE_PAGES),
        })
    }

    /// Answers calls until the other process has gone.
    pub(super) async fn serve(self: Arc<Self>, channel: Channel) {
        while let Some(line) = channel.accept().await {
            if let Ok(turn) = self.calls.clone().try_acquire_owned() {
                let keeper = self.clone();
                tokio::spawn(async move {
                    // Errors are not logged: a visitor causes them by hanging up.
                    let _ = keeper.answer(line).await;
                    drop(turn);
                });
            }
        }
    }

    async fn answer(&self, mut line: Line) -> Option<()> {
        let sent = match line.call().await.ok()?? {
            // Never cancelled, so that hanging up neither makes room for the next guess nor keeps it out of the log.
            Call::LogIn {
                from,
                user,
                password,
            } => line.send(&self.log_in(from, &user, &password).await).await,
            Call::Visit { pass, by_person } => {
                let Session { account, token, .. } = self.session(&pass, by_person).await?;
                line.send(&User {
                    name: account.name,
                    token,
                })
                .await
            }
            Call::LogOut(pass) => {
                self.sessions.end(&self.session(&pass, false).await?.id);
                line.send(&()).await
            }
            Call::Run(pass, job) => {
                let (account, command) = (self.session(&pass, false).await?.account, job.command());
                tokio::select! {
                    output = self.run(&account, &command) => line.send(&output).await,
                    () = line.cancelled() => Ok(()),
                }
            }
            Call::Propose(pass, action) => {
                let (session, command) = (self.session(&pass, false).await?, action.prediction());
                let predicted = tokio::select! {
                    output = self.run(&session.account, &command) => output,
                    () = line.cancelled() => return None,
                };
                let with_ticket =
                    |text: String| (text.clone(), session.proposals.add(action, text));
                line.send(&predicted.map(with_ticket)).await
            }
            // Never cancelled, because the command may still have to bring a service back.
            Call::Agree(pass, ticket) => {
                let session = self.session(&pass, false).await?;
                let proposal = session.proposals.find(&ticket);
                let begun = proposal.as_ref().filter(|it| it.begin());
                let sent = line.send(&proposal.is_some()).await;
                if let Some(proposal) = begun {
                    let end = self.act(&session.account, proposal).await;
                    proposal.stage.send_replace(end);
                }
                sent
            }
            Call::Follow(pass, ticket) => {
                let proposal = self.session(&pass, false).await?.proposals.find(&ticket);
                if let Some(mut stage) = proposal.as_ref().map(|it| it.stage.subscribe()) {
                    let ends = stage.wait_for(|it| !matches!(it, Stage::Running(_)));
                    drop(timeout(MOMENT, ends).await);
                }
                let answer = proposal.map(|it| (it.action.clone(), it.stage.borrow().clone()));
                line.send(&answer).await
            }
            Call::Watch(pass) => return self.watch(&pass, line).await,
        };
        sent.ok()
    }

    async fn log_in(&self, from: Visitor, user: &str, password: &str) -> LogIn {
        if !self.attempts.begin(from, Instant::now()) {
            return LogIn::TooOften;
        }
        let Some(account) = Account::log_in(user, password).await else {
            // Any other name may be a password in the wrong field.
            let known = Account::find(user).await.map(|account| account.name);
            let name = known.unwrap_or_else(|| "somebody".to_owned());
            tracing::warn!("web page: refused a log-in of {name} from {}", from.0);
            return LogIn::Refused;
        };
        self.attempts.succeeded(from);
        tracing::info!("web page: {} logged in from {}", account.name, from.0);
        LogIn::Accepted(self.sessions.begin(account, from, Instant::now()))
    }

    /// Returns the session of somebody who is logged in, and still allowed to be.
    async fn session(&self, pass: &Pass, by_person: bool) -> Option<Session> {
        let session = self.sessions.find(&pass.id, Instant::now(), by_person)?;
        if Account::find(&session.account.name).await.as_ref() != Some(&session.account) {
            // For good: unlocking the account must not bring back a stolen session.
            self.sessions.end(&pass.id);
            return None;
        }
        // Browsers send the cookie to every port of this host, where anybody may be listening.
        (session.from == pass.from).then_some(session)
    }

    async fn run(&self, account: &Account, command: &Command) -> Result<String, String> {
        let _turn = self.commands.acquire().await;
        self.output(account, command, |_| {}).await
    }

    /// An action that waited for its turn could begin long after its visitor has given up.
    async fn act(&self, account: &Account, proposal: &Proposal) -> Stage {
        let Ok(_turn) = self.actions.try_acquire() else {
            let busy = "Nothing was changed: too many changes are under way. Try again later.";
            return Stage::Ended(Err(busy.to_owned()));
        };
        let predicted = self
            .output(account, &proposal.action.prediction(), |_| {})
            .await;
        if predicted.as_ref() != Ok(&proposal.prediction) {
            return Stage::Outdated;
        }
        let tell = |progress: &str| {
            drop(
                proposal
                    .stage
                    .send_replace(Stage::Running(progress.to_owned())),
            )
        };
        Stage::Ended(self.output(account, &proposal.action.command(), tell).await)
    }

    /// `tell` gets the error output whenever it has grown. Commands say there what they are waiting for.
    async fn output(
        &self,
        account: &Account,
        command: &Command,
        tell: impl Fn(&str),
    ) -> Result<String, String> {
        let mut process = self.process(account, command);
        let child = process
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn();
        let mut child = child.map_err(|error: io::Error| error.to_string())?;
        let (errors, mut said) = (child.stderr.take(), String::new());
        let listen = async {
            let mut lines = BufReader::new(errors?).split(b'\n');
            while let Some(line) = lines.next_segment().await.ok()? {
                said += &format!("{}\n", String::from_utf8_lossy(&line));
                tell(&said);
            }
            Some(())
        };
        let (done, _) = tokio::join!(child.wait_with_output(), listen);
        let done = done.map_err(|error| error.to_string())?;
        let printed = String::from_utf8_lossy_owned(done.stdout);
        match done.status.success() {
            true => Ok(printed),
            false => Err(printed + &said),
        }
    }

    /// The command ends with the session, or when the caller has gone.
    async fn watch(&self, pass: &Pass, mut line: Line) -> Option<()> {
        let account = self.session(pass, false).await?.account;
        let _turn = self.live_pages.try_acquire().ok()?;
        let mut process = self.process(&account, &commands::watch().flag("json"));
        let child = process.stdout(Stdio::piped()).stderr(Stdio::null()).spawn();
        let mut child = child.ok()?;
        let mut pictures = BufReader::new(child.stdout.take()?).lines();
        let mut picture: Option<String> = None;
        loop {
            line.send(&picture).await.ok()?;
            picture = tokio::select! {
                next = timeout(PULSE, pictures.next_line()) => match next {
                    Ok(read) => Some(read.ok()??),
                    Err(_) => None,
                },
                () = line.cancelled() => return None,
            };
            self.session(pass, false).await?;
        }
    }

    fn process(&self, account: &Account, command: &Command) -> tokio::process::Command {
        let mut process = command.process();
        process
            .uid(account.uid)
            .gid(account.gid)
            .current_dir("/")
            .env_clear();
        process.env(transport::config::PATH_VARIABLE, &self.config_file);
        process.envs(std::env::vars_os().filter(|(name, _)| name == "TZ" || name == "PATH"));
        let mut process = tokio::process::Command::from(process);
        process.kill_on_drop(true);
        process
    }
}

#[cfg(test)]
mod tests {
    use super::{super::calls::Job, *};
    use std::os::unix::net::UnixStream;

    #[tokio::test]
    async fn nothing_is_run_without_a_session_and_bad_calls_end_only_themselves() {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let [ours, theirs] = [ours, theirs].map(|end| Channel::new(end.into()).unwrap());
        let keeper = Keeper::new(&Web::default(), "/nonexistent".as_ref());
        let serving = tokio::spawn(keeper.serve(theirs));
        let from = Visitor([192, 0, 2, 1].into());
        let pass = || Pass {
            id: "guess".to_owned(),
            from,
        };
        let log_in = |password| Call::LogIn {
            from,
            user: "no such user".to_owned(),
            password,
        };
        let job = Job::Availability {
            month: String::new(),
        };
        for call in [
            Call::Visit {
                pass: pass(),
                by_person: true,
            },
            Call::Run(pass(), job),
            Call::Agree(pass(), String::new()),
            Call::Watch(pass()),
            Call::LogOut(pass()),
            log_in("x".repeat(1 << 20)),
        ] {
            let answer = ours.ask::<serde_json::Value>(&call).await;
            assert!(!matches!(answer, Ok(Some(_))), "{answer:?}");
        }
        let answer = ours.ask(&log_in("x".to_owned())).await;
        assert!(matches!(answer, Ok(Some(LogIn::Refused))));
        drop(ours);
        serving.await.unwrap();
    }
}

//! `systole web`: the processes that serve the web page. The page itself is in `dashboard`.

use clap::Parser;
use client::exit;
use std::{error::Error, ffi::OsString, path::PathBuf, process::ExitCode};
use transport::{
    config::{self, Config},
    lock,
};

/// The name of the process and of its lock file.
pub(crate) const NAME: &str = supervise::WEB;

/// Serves the web page, as the table `[web]` of the configuration file says. Started by `systole supervise`.
#[derive(Debug, Parser)]
#[command(name = "systole web", version)]
pub struct Arguments {
    /// Configuration file.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Be the unprivileged process, which the other one starts.
    #[arg(long, hide = true)]
    front: bool,
}

/// The program. It ends only by a signal, or if it cannot start.
pub fn main(args: Vec<OsString>) -> ExitCode {
    let arguments: Arguments = match client::arguments("systole web", args) {
        Ok(arguments) => arguments,
        Err(code) => return code,
    };
    // The log has a thread, which must not exist before that process has given up its rights.
    if !arguments.front {
        transport::log::to_stderr();
    }
    match serve(&arguments) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            transport::log::to_stderr();
            tracing::error!("cannot serve the web page: {error}");
            exit::CONFIG.into()
        }
    }
}

fn serve(arguments: &Arguments) -> Result<(), Box<dyn Error>> {
    let file = std::path::absolute(config::path(arguments.config.as_deref()))?;
    let config = Config::load(&file)?;
    let settings = config.web.as_ref();
    let settings = settings.ok_or_else(|| {
        format!(
            "it is switched off; add the line [web] to {}",
            file.display()
        )
    })?;
    if arguments.front {
        return dashboard::web::face_visitors(&config, settings);
    }
    let _alone = lock::acquire(&config.paths.lock_file(NAME))?;
    // Agents come before visitors. If the kernel refuses, they are equals.
    let _ = rustix::process::nice(5);
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    Ok(runtime.block_on(dashboard::web::serve(&config, settings, &file))?)
}

//! Tells the commands where and how a server keeps its data, from the same settings that the agent works with.

use super::settings::Settings;
use std::{collections::BTreeMap, path::PathBuf};

/// What a server of Redis on this node keeps on its disk.
#[derive(Clone, Debug)]
pub struct Persistence {
    /// Its main configuration file.
    pub config: PathBuf,
    /// The folder with its data.
    pub folder: PathBuf,
    /// That folder does not exist, and the agent would not create it.
    pub lacks_folder: bool,
    /// The files and folders that may hold data, whether or not the present settings have the server load them.
    pub files: Vec<PathBuf>,
    /// Under the agent, it appends every write to a file.
    pub is_logged: bool,
    /// It also does that when it is started from its configuration file alone.
    pub is_logged_by_file: bool,
    /// That file admits clients without a password.
    pub is_open: bool,
}

impl Persistence {
    /// Reads the configuration files of the resource that has these parameters.
    ///
    /// # Errors
    /// The server's user cannot read one of the files, or they include each other. The text names the file.
    pub fn of(parameters: &BTreeMap<String, String>) -> Result<Self, String> {
        let settings = Settings::on_this_node(|name| parameters.get(name).map(String::as_str));
        if let Some(gap) = settings.directives.gap() {
            return Err(gap.to_owned());
        }
        Ok(Self {
            is_logged: settings.is_logged(),
            is_logged_by_file: settings.asks_for_log(),
            is_open: settings.directives.is_open(),
            lacks_folder: settings.data != settings.folder && !settings.data.is_dir(),
            config: settings.config,
            folder: settings.data,
            files: vec![settings.snapshot, settings.single_log, settings.log_folder],
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{fs, path::Path};

    /// Both files are in the folder in which the server is started.
    fn read(main: &str, included: &str) -> Result<Persistence, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = |name| folder.path().join(name).display().to_string();
        fs::write(path("main"), main).unwrap();
        fs::write(path("more.conf"), included).unwrap();
        let parameters = [
            ("config", path("main")),
            ("rundir", path("")),
            ("user", "nobody at all".to_owned()),
        ];
        Persistence::of(&parameters.map(|(name, it)| (name.to_owned(), it)).into())
    }

    #[test]
    fn the_last_directive_counts_wherever_it_is() {
        let safety =
            |main, included| read(main, included).map(|it| (it.is_logged, it.is_logged_by_file));
        let safe = "\u{feff}  APPENDONLY \"Yes\"\r\nsave\t\"\" \r\n";
        assert_eq!(
            safety("appendonly no\ninclude *.conf", safe),
            Ok((true, true))
        );
        assert_eq!(
            safety("include more.conf\nappendonly no", safe),
            Ok((false, false))
        );
        assert_eq!(safety("# appendonly yes", ""), Ok((true, false)));
    }

    #[test]
    fn the_data_is_where_the_included_files_put_it() {
        let found = read("include *.conf", "dir /no\ndir such\ndbfilename 'a b'").unwrap();
        assert!(found.lacks_folder && !read("", "").unwrap().lacks_folder);
        let names = ["a b", "appendonly.aof", "appendonlydir"];
        assert_eq!(found.files, names.map(|it| Path::new("/no/such").join(it)));
    }

    #[test]
    fn settings_that_are_not_all_known_are_an_error() {
        assert!(read("include lost", "").unwrap_err().contains("/lost: "));
        let device = read("include /dev/zero", "").unwrap_err();
        assert_eq!(device, "cannot read /dev/zero: it is not a regular file");
        let large = read(&"include more.conf\n".repeat(17), &"#".repeat(1 << 20)).unwrap_err();
        assert!(large.ends_with("the limit of 16 MiB"), "{large}");
        assert!(
            read("include *", "include *")
                .unwrap_err()
                .contains("form a loop")
        );
    }
}

//! Reads and writes the connection strings of libpq. No error here may repeat a part of one, because any part may be a password.

use std::{iter::Peekable, str::Chars};

/// The options that anybody may read, from PostgreSQL 13 on.
const PUBLIC: &str = "application_name authtype channel_binding client_encoding connect_timeout dbname fallback_application_name \
    gssdelegation gssencmode gsslib host hostaddr keepalives keepalives_count keepalives_idle keepalives_interval krbsrvname \
    load_balance_hosts max_protocol_version min_protocol_version oauth_ca_file oauth_client_id oauth_issuer oauth_scope options passfile \
    port replication require_auth requirepeer requiressl service servicefile ssl_max_protocol_version ssl_min_protocol_version sslcert \
    sslcertmode sslcompression sslcrl sslcrldir sslkey sslkeylogfile sslmode sslnegotiation sslrootcert sslsni target_session_attrs \
    tcp_user_timeout tty user";
const PASSWORD: &str = "password";
/// The secrets that libpq takes neither from the environment nor from a password file.
const KEYS: [&str; 4] = [
    "sslpassword",
    "oauth_client_secret",
    "scram_client_key",
    "scram_server_key",
];

/// The name of the only service in [`Options::service_file`].
pub(crate) const SERVICE: &str = "systole";

type Pairs = Vec<(String, String)>;

/// The user's options for the connection to the primary, sorted by how they may be passed on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Options {
    public: Pairs,
    pub(crate) password: Option<String>,
    /// The password from the password file, if libpq would not find it there by itself.
    pub(crate) filed_password: Option<String>,
    keys: Pairs,
}

impl Options {
    /// Reads `NAME=VALUE` pairs as libpq does.
    pub(crate) fn read(text: &str) -> Result<Self, String> {
        let (mut options, mut rest) = (Self::default(), text.chars().peekable());
        for number in 1.. {
            skip_spaces(&mut rest);
            if rest.peek().is_none() {
                break;
            }
            let added = pair(&mut rest).and_then(|(name, value)| options.add(name, value));
            added.map_err(|why| format!("option {number} of primary_conninfo_opt {why}"))?;
        }
        let has_service = options.public.iter().any(|(name, _)| name == "service");
        match options.keys.first().filter(|_| has_service) {
            Some((key, _)) => Err(format!(
                "primary_conninfo_opt has both service and {key}: move {key} into the service's file"
            )),
            None => Ok(options),
        }
    }

    fn add(&mut self, name: String, value: String) -> Result<(), &'static str> {
        if value.contains(['\n', '\r']) {
            return Err("has a line break in its value");
        }
        match name.as_str() {
            PASSWORD => self.password = Some(value).filter(|value| !value.is_empty()),
            name if KEYS.contains(&name) => self.keys.push((name.to_owned(), value)),
            _ if PUBLIC.split(' ').any(|known| known == name) => self.public.push((name, value)),
            _ => return Err("is not an option of PostgreSQL's connections"),
        }
        Ok(())
    }

    /// The value of an option that is no secret.
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        let found = self.public.iter().rfind(|(it, _)| it == name);
        found.map(|(_, value)| &**value)
    }

    /// The password that the agent has to pass on.
    pub(crate) fn any_password(&self) -> Option<&str> {
        self.password.as_deref().or(self.filed_password.as_deref())
    }

    /// The options that may be on a command line.
    pub(crate) fn public(&self) -> String {
        written(self.public.iter().map(|(name, value)| (&**name, &**value)))
    }

    /// The secrets other than the password, as a part of a connection string.
    pub(crate) fn keys(&self) -> String {
        written(self.keys.iter().map(|(name, value)| (&**name, &**value)))
    }

    /// The same secrets as a connection service file, if there are any.
    pub(crate) fn service_file(&self) -> Option<String> {
        // In such a file, the first value counts.
        let lines = self.keys.iter().rev();
        let lines = String::from_iter(lines.map(|(name, value)| format!("{name}={value}\n")));
        (!lines.is_empty()).then(|| format!("[{SERVICE}]\n{lines}"))
    }

    /// The password as a password file, if there is one.
    pub(crate) fn password_file(&self) -> Option<String> {
        let password = self.any_password()?.replace('\\', "\\\\");
        Some(format!("*:*:*:*:{}\n", password.replace(':', "\\:")))
    }
}

/// Returns a standby's password from the text of a password file, if the line that counts names the port.
pub(crate) fn password_for_port(text: &str, host: &str, port: u16, user: &str) -> Option<String> {
    let port = port.to_string();
    ["replication", "postgres"]
        .into_iter()
        .find_map(|database| {
            let fits = |line: &Vec<String>| {
                let mut fields = line.iter().zip([host, &port, database, user]);
                line.len() > 4 && fields.all(|(field, wanted)| field == "*" || field == wanted)
            };
            let mut line = text.lines().map(fields).find(fits)?;
            (line[1] == port).then(|| line.swap_remove(4))
        })
}

/// Splits a line of a password file.
fn fields(line: &str) -> Vec<String> {
    let (mut all, mut field, mut rest) = (Vec::new(), String::new(), line.chars());
    while let Some(c) = rest.next() {
        match c {
            ':' => all.push(std::mem::take(&mut field)),
            '\\' => field.push(rest.next().unwrap_or(c)),
            _ => field.push(c),
        }
    }
    all.push(field);
    all
}

/// Returns a connection string with these names and values.
pub(crate) fn written<'p>(pairs: impl IntoIterator<Item = (&'p str, &'p str)>) -> String {
    let quoted = pairs.into_iter().map(|(name, value)| {
        let value = value.replace('\\', "\\\\").replace('\'', "\\'");
        format!("{name}='{value}'")
    });
    Vec::from_iter(quoted).join(" ")
}

pub(super) fn pair(rest: &mut Peekable<Chars>) -> Result<(String, String), &'static str> {
    let name = std::iter::from_fn(|| rest.next_if(|c| *c != '=' && !is_space(*c))).collect();
    skip_spaces(rest);
    rest.next_if_eq(&'=')
        .ok_or("is not of the form NAME=VALUE; a value with a space needs single quotes")?;
    skip_spaces(rest);
    let (is_quoted, mut value) = (rest.next_if_eq(&'\'').is_some(), String::new());
    loop {
        match rest.next() {
            None if is_quoted => return Err("lacks its closing quote"),
            Some('\\') => value.extend(rest.next()),
            Some('\'') if is_quoted => return Ok((name, value)),
            Some(c) if is_quoted || !is_space(c) => value.push(c),
            _ => return Ok((name, value)),
        }
    }
}

pub(super) fn skip_spaces(rest: &mut Peekable<Chars>) {
    while rest.next_if(|c| is_space(*c)).is_some() {}
}

fn is_space(c: char) -> bool {
    c.is_ascii_whitespace() || c == '\x0b'
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_written_on_one_line_and_read_back_the_same() {
        let text = "sslmode=prefer\n  options = '-c a=\\'b\\\\'\r\nsslcert=a\\ b sslkey=''";
        let options = Options::read(text).unwrap();
        let expected = r"sslmode='prefer' options='-c a=\'b\\' sslcert='a b' sslkey=''";
        assert_eq!(options.public(), expected);
        assert_eq!(Options::read(expected), Ok(options));
    }

    #[test]
    fn secrets_are_kept_apart() {
        let options = Options::read(r"password='a: \\b' sslpassword=c\ d port=1").unwrap();
        assert_eq!(options.public(), "port='1'");
        assert_eq!(options.password_file().unwrap(), "*:*:*:*:a\\: \\\\b\n");
        assert_eq!(options.keys(), "sslpassword='c d'");
        let file = options.service_file().unwrap();
        assert_eq!(file, "[systole]\nsslpassword=c d\n");
    }

    #[test]
    fn a_password_is_looked_up_only_if_its_line_names_the_port() {
        let of = |text| password_for_port(text, "fd00::1", 5432, "rep");
        let text = "#*:5432:*:*:no\n*:5433:*:*:no\n*:5432:*:app:no\nfd00\\:\\:1:5432:replication:rep:a\\:b\\\\\n*:*:*:*:no";
        assert_eq!(of(text).unwrap(), r"a:b\");
        assert_eq!(of("*:*:*:rep:found by libpq\n*:5432:*:*:no"), None);
    }

    #[test]
    fn a_refusal_repeats_nothing_that_may_be_a_password() {
        let mistakes = [
            "password=two canary",
            "password=two canary=3",
            "password='canary",
            "password='canary\nbird'",
            "pasword=canary",
            "postgresql://me:canary@host/?sslmode=require",
            "service=own sslpassword=canary",
        ];
        for text in mistakes {
            let refusal = Options::read(text).unwrap_err();
            assert!(!refusal.contains("canary"), "{refusal}");
        }
    }
}

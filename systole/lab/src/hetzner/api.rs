//! Hetzner's two web services over plain HTTP, with the paths, answers and error codes of their documentation
//! (robot.hetzner.com/doc/webservice, docs.hetzner.cloud). What the machines do is up to a [`Provider`].
//!
//! The tests of stonithd include this file too, so it must use nothing else of the lab.

use serde_json::{Value, json};
use std::{
    io::{self, BufRead, BufReader, Read, Write},
    net::TcpStream,
};

/// The longest request, in bytes.
const MAX_REQUEST_BYTES: u64 = 64 * 1024;

/// The status of HTTP, and the body.
pub(crate) type Answer = (u16, Value);

/// A request to either service.
#[derive(Debug, Default)]
pub(crate) struct Request {
    pub(crate) method: String,
    pub(crate) path: String,
    /// The header `Authorization`.
    pub(crate) login: String,
    /// The header `Content-Type`.
    content_type: String,
    pub(crate) body: String,
}

/// The machines and addresses of an account. An error is the answer that the caller gets.
pub(crate) trait Provider {
    /// Returns the numbers and names of the servers in the cloud.
    fn servers(&mut self) -> Result<Vec<(u64, String)>, Answer>;
    /// Returns the status of one of those servers, such as `running` or `off`.
    fn status(&mut self, server: u64) -> Result<String, Answer>;
    /// Begins `poweroff`, `poweron` or `reset` on one of those servers, and returns the number of that action.
    fn begin(&mut self, server: u64, action: &str) -> Result<u64, Answer>;
    /// Returns whether an action has succeeded, or `None` while it is running.
    fn outcome(&mut self, action: u64) -> Option<bool>;
    /// Returns the kinds of reset that a dedicated server has, and its `operating_status`; `None` if there is no such server.
    fn buttons(&mut self, server: u64) -> Option<(&'static [&'static str], &'static str)>;
    /// Carries out one of those kinds of reset.
    fn press(&mut self, server: u64, kind: &str) -> Result<(), Answer>;
    /// Returns `None` if the address is no failover address.
    fn route(&mut self, address: &str) -> Option<Route>;
    /// Begins to send a failover address from one server to another.
    fn switch(&mut self, address: &str, from: &str, to: &str) -> Result<(), Answer>;
    /// Returns the public IPv4 address and the IPv6 subnet of a server in the cloud.
    fn addresses(&mut self, server: u64) -> (Option<String>, Option<String>);
    /// Returns the floating addresses of the cloud.
    fn floating(&mut self) -> Vec<Floating>;
    /// Begins to assign one of those to a server, and returns the number of that action.
    fn assign(&mut self, floating: &Floating, server: u64) -> Result<u64, Answer>;
}

/// A floating address of the cloud.
#[derive(Clone, Debug)]
pub(crate) struct Floating {
    pub(crate) id: u64,
    /// An IPv4 address, or an IPv6 subnet with `/64`.
    pub(crate) ip: String,
    pub(crate) server: Option<u64>,
}

/// Where a failover address leads.
pub(crate) struct Route {
    /// The addresses of the servers that it can lead to.
    pub(crate) servers: Vec<String>,
    /// The one that it leads to now.
    pub(crate) active: String,
    /// Whether a switch is under way.
    pub(crate) is_locked: bool,
}

/// Reads one request from a connection and writes its answer.
pub(crate) fn converse(
    mut stream: TcpStream,
    answer: impl FnOnce(&Request) -> Answer,
) -> io::Result<()> {
    let (status, body) = answer(&read(&stream)?);
    let body = body.to_string();
    let head = format!(
        "HTTP/1.1 {status} -\r\ncontent-type: application/json\r\ncontent-length: {}\r\nconnection: close\r\n\r\n",
        body.len()
    );
    stream.write_all((head + &body).as_bytes())
}

/// Returns an answer with which the cloud refuses a request.
pub(crate) fn cloud_error(status: u16, code: &str, message: &str) -> Answer {
    let error = json!({"code": code, "message": message, "details": null});
    (status, json!({ "error": error }))
}

/// Returns an answer with which Robot refuses a request.
pub(crate) fn error(status: u16, code: &str, message: &str) -> Answer {
    let error = json!({"status": status, "code": code, "message": message});
    (status, json!({ "error": error }))
}

impl Request {
    /// Whether it is for the cloud, and not for Robot.
    pub(crate) fn is_for_cloud(&self) -> bool {
        self.path.starts_with("/v1/")
    }

    /// Whether it would change something.
    pub(crate) fn is_order(&self) -> bool {
        self.method == "POST"
    }

    /// Returns the answer to a login that is not accepted.
    pub(crate) fn unauthorized(&self) -> Answer {
        match self.is_for_cloud() {
            true => cloud_error(401, "unauthorized", "unable to authenticate"),
            false => error(401, "UNAUTHORIZED", "Unauthorized"),
        }
    }

    /// Carries it out. Its login must have been checked.
    pub(crate) fn answer(&self, provider: &mut impl Provider) -> Answer {
        let words: Vec<&str> = self.path.split(['/', '?']).skip(1).collect();
        let form = self.is_order().then_some(self.body.as_str());
        let answer = match (words.as_slice(), form) {
            (["v1", "servers", query], None) if query.contains('=') => servers(provider, query),
            (["v1", "servers", number], None) => find(provider, number)
                .and_then(|found| server(provider, &found))
                .map(|server| (200, json!({ "server": server }))),
            (
                [
                    "v1",
                    "servers",
                    number,
                    "actions",
                    name @ ("poweroff" | "poweron" | "reset"),
                ],
                Some(_),
            ) => find(provider, number)
                .and_then(|(number, _)| provider.begin(number, name))
                .map(|number| (201, action(provider, number))),
            (["v1", "floating_ips", query], None) if query.contains('=') => {
                page("floating_ips", &provider.floating(), query, |it| {
                    Ok(floating(it))
                })
            }
            (["v1", "floating_ips", number, "actions", "assign"], Some(_)) => {
                assign(provider, parsed(number), self)
            }
            (["v1", "actions", number], None) => Ok((200, action(provider, parsed(number)))),
            (["reset", number], _) => reset(provider, parsed(number), form),
            (["failover", address], _) => failover(provider, address, form),
            _ if self.is_for_cloud() => Err(cloud_error(404, "not_found", "not found")),
            _ => Err(error(404, "NOT_FOUND", "Not found")),
        };
        answer.unwrap_or_else(|refusal| refusal)
    }
}

fn read(stream: &TcpStream) -> io::Result<Request> {
    let mut reader = BufReader::new(stream.take(MAX_REQUEST_BYTES));
    let mut line = String::new();
    reader.read_line(&mut line)?;
    let mut words = line.split_whitespace().map(str::to_owned);
    let mut request = Request {
        method: words.next().ok_or(io::ErrorKind::UnexpectedEof)?,
        path: words.next().unwrap_or_default(),
        ..Request::default()
    };
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        let Some((name, value)) = line.trim_end().split_once(": ") else {
            break;
        };
        match name.to_ascii_lowercase().as_str() {
            "authorization" => value.clone_into(&mut request.login),
            "content-type" => value.clone_into(&mut request.content_type),
            "content-length" => length = parsed(value),
            _ => {}
        }
    }
    reader.take(length).read_to_string(&mut request.body)?;
    Ok(request)
}

/// Anything but a number becomes 0, which no server or action has.
fn parsed(number: &str) -> u64 {
    number.parse().unwrap_or_default()
}

fn find(provider: &mut impl Provider, number: &str) -> Result<(u64, String), Answer> {
    let mut servers = provider.servers()?.into_iter();
    let found = servers.find(|(known, _)| *known == parsed(number));
    found.ok_or_else(|| cloud_error(404, "not_found", "server not found"))
}

fn server(provider: &mut impl Provider, (number, name): &(u64, String)) -> Result<Value, Answer> {
    let (ipv4, ipv6) = provider.addresses(*number);
    let [ipv4, ipv6] = [ipv4, ipv6].map(|ip| ip.map(|ip| json!({ "ip": ip })));
    Ok(json!({
        "id": number, "name": name, "status": provider.status(*number)?, "locked": false,
        "public_net": {"ipv4": ipv4, "ipv6": ipv6}
    }))
}

fn servers(provider: &mut impl Provider, query: &str) -> Result<Answer, Answer> {
    let mut found = provider.servers()?;
    found.retain(|(_, own)| value(query, "name=").is_none_or(|name| name == own));
    page("servers", &found, query, |it| server(provider, it))
}

fn floating(Floating { id, ip, server }: &Floating) -> Value {
    let kind = if ip.contains(':') { "ipv6" } else { "ipv4" };
    json!({"id": id, "ip": ip, "type": kind, "server": server, "blocked": false})
}

fn assign(provider: &mut impl Provider, id: u64, request: &Request) -> Result<Answer, Answer> {
    let floating = provider.floating().into_iter().find(|it| it.id == id);
    let floating = floating.ok_or_else(|| cloud_error(404, "not_found", "address not found"))?;
    let order = serde_json::from_str::<Value>(&request.body).ok();
    let order = order.filter(|_| request.content_type == "application/json");
    let order = order.ok_or_else(|| cloud_error(400, "json_error", "invalid JSON"))?;
    let (server, _) = find(provider, &order["server"].to_string())?;
    let number = provider.assign(&floating, server)?;
    Ok((201, action(provider, number)))
}

fn value<'q>(query: &'q str, name: &str) -> Option<&'q str> {
    query.split('&').find_map(|pair| pair.strip_prefix(name))
}

/// Returns the part of a list that the query asks for.
fn page<T>(
    list: &str,
    all: &[T],
    query: &str,
    show: impl FnMut(&T) -> Result<Value, Answer>,
) -> Result<Answer, Answer> {
    let number = |name: &str| value(query, name).and_then(|n| n.parse::<usize>().ok());
    let page = number("page=").unwrap_or(1).max(1);
    let size = number("per_page=").unwrap_or(25).clamp(1, 50);
    let shown = all.chunks(size).nth(page - 1).unwrap_or_default();
    let shown: Result<Vec<Value>, Answer> = shown.iter().map(show).collect();
    let next = (page < all.len().div_ceil(size)).then(|| page + 1);
    let pagination =
        json!({"page": page, "per_page": size, "next_page": next, "total_entries": all.len()});
    Ok((
        200,
        json!({list: shown?, "meta": {"pagination": pagination}}),
    ))
}

fn action(provider: &mut impl Provider, number: u64) -> Value {
    let (status, error) = match provider.outcome(number) {
        None => ("running", Value::Null),
        Some(true) => ("success", Value::Null),
        Some(false) => (
            "error",
            json!({"code": "action_failed", "message": "Action failed"}),
        ),
    };
    json!({"action": {"id": number, "status": status, "progress": 0, "error": error}})
}

fn reset(provider: &mut impl Provider, number: u64, form: Option<&str>) -> Result<Answer, Answer> {
    let buttons = provider.buttons(number);
    let (kinds, status) =
        buttons.ok_or_else(|| error(404, "SERVER_NOT_FOUND", "Server not found"))?;
    let reset = match form {
        None => json!({"server_number": number, "type": kinds, "operating_status": status}),
        Some(form) => {
            let kind = form
                .strip_prefix("type=")
                .filter(|kind| kinds.contains(kind));
            let kind = kind.ok_or_else(invalid_input)?;
            provider.press(number, kind)?;
            json!({ "type": kind })
        }
    };
    Ok((200, json!({ "reset": reset })))
}

fn failover(
    provider: &mut impl Provider,
    address: &str,
    form: Option<&str>,
) -> Result<Answer, Answer> {
    let not_found = || error(404, "NOT_FOUND", "No failover IP found");
    let mut route = provider.route(address).ok_or_else(not_found)?;
    if let Some(form) = form {
        let to = form
            .strip_prefix("active_server_ip=")
            .ok_or_else(invalid_input)?;
        if route.is_locked {
            return Err(error(409, "FAILOVER_LOCKED", "another request is active"));
        }
        if to == route.active {
            return Err(error(409, "FAILOVER_ALREADY_ROUTED", "already routed"));
        }
        if !route.servers.iter().any(|server| server == to) {
            return Err(error(
                404,
                "FAILOVER_NEW_SERVER_NOT_FOUND",
                "no such server",
            ));
        }
        provider.switch(address, &route.active, to)?;
        route = provider.route(address).ok_or_else(not_found)?;
    }
    Ok((
        200,
        json!({"failover": {"ip": address, "active_server_ip": route.active}}),
    ))
}

fn invalid_input() -> Answer {
    error(400, "INVALID_INPUT", "invalid input")
}

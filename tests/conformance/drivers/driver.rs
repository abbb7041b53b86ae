//! The Rust driver: see ../README.md.

use std::{
    collections::HashMap,
    pin::Pin,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::{Duration, SystemTime, UNIX_EPOCH},
};

use anyhow::{Result, bail};
use data_encoding::HEXLOWER;
use dtt_core::{
    DeliveryScope, Error, Event, Events, JoinOptions, KeptHistory, Member, Node, Protocol, Removal, Request,
    RequestAnyOptions, Role, RotationHandle, SecretSchedule, SetOptions, Testnet, Ticket, Topic, TopicId, TopicState,
    Value, options::Options,
};
use tokio::sync::oneshot;

/// What the scenario has named.
struct Named<T>(Mutex<HashMap<String, T>>);

impl<T> Default for Named<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> Named<T> {
    fn put(&self, name: &str, value: T) {
        self.0.lock().expect("no task panics").insert(name.to_owned(), value);
    }

    fn take(&self, name: &str) -> Option<T> {
        self.0.lock().expect("no task panics").remove(name)
    }

    fn get(&self, name: &str) -> T
    where
        T: Clone,
    {
        self.0.lock().expect("no task panics")[name].clone()
    }
}

struct Driver {
    testnet: Testnet,
    nodes: Named<Node>,
    topics: Named<Topic>,
    queues: Named<Arc<tokio::sync::Mutex<Events>>>,
    verdicts: Named<oneshot::Sender<Verdict>>,
    calls: AtomicU64,
}

/// How a handler ends.
enum Verdict {
    Answer(Vec<u8>),
    Refuse(String),
    Fail(String),
    Busy,
}

fn bytes(hex: &str) -> Result<Vec<u8>> {
    Ok(HEXLOWER.decode(hex.as_bytes())?)
}

fn tell_member(id: &str, kind: &str, member: &Member) {
    let since = member.since.map_or(0, unix_ms);
    println!("{id} item {kind} {} {} {} {since}", member.id, member.nick, String::from_utf8_lossy(&member.status));
}

fn tell_state(id: &str, event: &Event) {
    match event {
        Event::NeighborUp(peer) => println!("{id} item up {peer}"),
        Event::NeighborDown(peer) => println!("{id} item down {peer}"),
        Event::StateChanged(state) => println!("{id} item state {}", *state == TopicState::Joined),
        Event::HistoryEnd => println!("{id} item history_end"),
        Event::KeyInUse => println!("{id} item key_in_use"),
        _ => {}
    }
}

fn unix_ms(time: SystemTime) -> u128 {
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis()
}

fn text(hex: &str) -> Result<String> {
    Ok(String::from_utf8(bytes(hex)?)?)
}

fn tell_value(id: &str, value: &Value) {
    let content = value.content.as_ref().map_or("deleted".to_owned(), |content| HEXLOWER.encode(content));
    let sent_at = unix_ms(value.sent_at);
    println!(
        "{id} item {} {content} {} {sent_at} {}",
        HEXLOWER.encode(value.key.as_bytes()),
        value.author,
        value.replayed
    );
}

fn report(removal: Removal) -> String {
    let unanswered: String = removal.unanswered.iter().map(|keeper| format!(",{keeper}")).collect();
    format!("{},{}{unanswered}", removal.kept, removal.is_pending)
}

fn tell(id: &str, event: &Event) {
    match event {
        Event::Received(message) => {
            let origin = message.origin.expect("the topic is private");
            let cursor = message.cursor.map(|cursor| cursor.to_string()).unwrap_or_default();
            let content = HEXLOWER.encode(&message.content);
            let sent_at = unix_ms(origin.sent_at);
            let sent = format!("{} {sent_at} {}", origin.session, message.delivered_from);
            let is_neighbors_only = message.scope == DeliveryScope::Neighbors;
            let flags = [origin.signed, message.replayed, message.late, message.is_direct(), is_neighbors_only];
            let flags = flags.map(|flag| flag.to_string()).join(" ");
            println!("{id} item message {} {} {cursor} {content} {sent} {flags}", origin.author, origin.number);
        }
        Event::Lagged(count) => println!("{id} item lagged {}", count.unwrap_or(0)),
        Event::Missed { author, session, first, count } => {
            println!("{id} item missed {count} {author} {first} {session}");
        }
        _ => {}
    }
}

async fn read(id: &str, events: &mut Events, mut left: u64) {
    while left > 0
        && let Some(event) = events.next().await
    {
        tell(id, &event);
        if matches!(event, Event::Received(_)) {
            left -= 1;
        }
    }
}

async fn save(id: &str, events: &mut Events, topic: &Topic, folder: &str, mut left: u64) -> Result<()> {
    while left > 0
        && let Some(event) = events.next().await
    {
        let Event::Received(message) = event else { continue };
        left -= 1;
        let Some(file) = topic.save_piece(&message, folder).await? else {
            println!("{id} item none");
            continue;
        };
        let path = file.path.unwrap_or_default();
        println!("{id} item piece {} {} {} {}", HEXLOWER.encode(&file.note), file.size, file.saved, path.display());
    }
    Ok(())
}

/// A handler fails by leaving the loop, as `?` does.
async fn consume(id: &str, topic: &Topic, failing: &[u8]) -> Result<()> {
    let mut events = topic.subscribe();
    while let Some(event) = events.next().await {
        let Event::Received(message) = &event else { continue };
        if message.content == failing {
            tell(id, &event);
            break;
        }
        if message.cursor.is_some() {
            topic.commit(message.cursor).await?;
        }
        tell(id, &event);
    }
    Ok(())
}

impl Driver {
    async fn execute(self: Arc<Self>, id: &str, words: &[&str]) -> Result<String> {
        let topic = |name: &str| self.topics.get(name);
        let queue = |name: &str, events| self.queues.put(name, Arc::new(tokio::sync::Mutex::new(events)));
        match *words {
            ["node" | "keyed", name, text, ref key @ ..] => {
                let mut options = match key {
                    [] => Options::of_node(&self.testnet.node_config())?,
                    _ => Testnet::options_for(self.testnet.bootstrap())?,
                };
                options.set_all(text)?;
                let config = options.to_node_builder();
                let config = match key {
                    [] => config,
                    [""] => config.secret_key(dtt_core::generate_secret_key()),
                    [key, ..] => config.secret_key(dtt_core::parse::secret_key(&bytes(key)?)?),
                };
                self.nodes.put(name, Node::spawn(config.build()).await?);
                return Ok(self.nodes.get(name).id().to_string());
            }
            ["path", node, peer] => {
                let path = self.nodes.get(node).path(peer.parse()?);
                return Ok(path
                    .map_or("none".to_owned(), |path| format!("{},{}", path.is_relayed, path.round_trip.as_millis())));
            }
            ["stop", node] => self.nodes.get(node).close().await?,
            ["close", name] => topic(name).close().await?,
            ["managed", owner] => return Ok(Ticket::managed(owner.parse()?).to_text().to_string()),
            ["invite", name, role, expires] => {
                let (role, expires) = (ROLES[role.parse::<usize>()?], Duration::from_millis(expires.parse()?));
                return Ok(topic(name).invite(role, expires).await?.to_text().to_string());
            }
            ["revoke", name, invitation] => topic(name).cancel_invitation(&invitation.parse()?).await?,
            ["grant", name, role, one, other] => {
                topic(name).grant(&[one.parse()?, other.parse()?], ROLES[role.parse::<usize>()?]).await?
            }
            ["invite_named", name, role, expires, guest] => {
                let expires = Duration::from_millis(expires.parse()?);
                let invitation = topic(name).invite_named(ROLES[role.parse::<usize>()?], expires, guest).await?;
                return Ok(invitation.to_text().to_string());
            }
            ["grant_named", name, role, key, guest] => {
                topic(name).grant_named(&[key.parse()?], ROLES[role.parse::<usize>()?], guest).await?
            }
            ["names", name] => {
                for (key, name) in topic(name).access()?.names {
                    println!("{id} item {key} {name}");
                }
            }
            ["invitations", name] => {
                for it in topic(name).invitations().await? {
                    let guest = it.name.unwrap_or_default();
                    println!(
                        "{id} item {} {} {guest} {} {}",
                        it.handle,
                        it.role as u8,
                        it.issuer,
                        it.expires_in.as_millis()
                    );
                }
            }
            ["revoke_handle", name, handle] => topic(name).cancel_invitation_by_handle(handle).await?,
            ["remove_with", name, key, history, limit] => {
                let history = [KeptHistory::Reachable, KeptHistory::OwnerOnly][history.parse::<usize>()?];
                let limit = Duration::from_millis(limit.parse()?);
                return Ok(report(topic(name).remove_with(key.parse()?, history, limit).await?));
            }
            ["collect", name, key, keeper] => {
                let keepers = if keeper.is_empty() { Vec::new() } else { vec![keeper.parse()?] };
                return Ok(report(topic(name).collect_history(key.parse()?, &keepers).await?));
            }
            ["join_access", name, node, ticket, folder, source] => {
                let mut options = JoinOptions::default();
                if !folder.is_empty() {
                    options = options.access_dir(folder.into());
                }
                if !source.is_empty() {
                    options = options.access_source(source.parse()?);
                }
                self.topics.put(name, self.nodes.get(node).join_ticket(&ticket.parse()?, options).await?);
            }
            ["join_name", new, node, name, secret] => {
                self.topics.put(new, self.nodes.get(node).join(name, secret, JoinOptions::default()).await?)
            }
            ["derive", name, secret] => return Ok(Ticket::from_secret(name, secret.as_bytes())?.to_text().to_string()),
            ["public", name] => return Ok(Ticket::public_topic(name)?.to_text().to_string()),
            ["create_topic", name, node] => {
                self.topics.put(name, self.nodes.get(node).create_topic(JoinOptions::default()).await?)
            }
            ["join_with", name, node, ticket, max_payload, limit, from, secret] => {
                let schedule = SecretSchedule::new();
                let begins = schedule.change(UNIX_EPOCH + Duration::from_millis(from.parse()?), secret.as_bytes())?;
                let mut changes = Options::new();
                changes.set("delivery.max_payload", max_payload)?;
                let mut options = JoinOptions::default().options(changes).rotation(RotationHandle::new(schedule));
                if !limit.is_empty() {
                    options = options.timeout(Duration::from_millis(limit.parse()?));
                }
                self.topics.put(name, self.nodes.get(node).join_ticket(&ticket.parse()?, options).await?);
                return Ok(unix_ms(begins).to_string());
            }
            ["join_id", name, node, topic_id, secret] => {
                let topic_id = TopicId::from_hash(bytes(topic_id)?.as_slice().try_into()?);
                self.topics.put(name, self.nodes.get(node).join_id(topic_id, secret, JoinOptions::default()).await?)
            }
            ["dial", name, node] => topic(name).join_peers([self.nodes.get(node).addr()]).await?,
            ["is_closed", node] => return Ok(self.nodes.get(node).is_closed().to_string()),
            ["end", _] => return Ok("impossible".to_owned()),
            ["testnet", port] => drop(Testnet::with_port(2, port.parse()?)?),
            ["observe", name] => {
                let queue = self.queues.get(name);
                let mut events = queue.lock().await;
                while let Some(event) = events.next().await {
                    tell_state(id, &event);
                }
            }
            ["drain", name] => {
                let queue = self.queues.get(name);
                let mut events = queue.lock().await;
                while let Some(event) = events.try_next() {
                    tell_state(id, &event);
                }
            }
            ["unsubscribe", name] => self.queues.get(name).lock().await.close(),
            ["first", name, filter] => {
                let watch = topic(name).watch(&text(filter)?)?;
                if let Some(value) = watch.try_next() {
                    tell_value(id, &value);
                }
                watch.close();
                while watch.next().await.is_some() {}
            }
            ["serve", name] => {
                if let Some(request) = topic(name).requests()?.next().await {
                    request.answer(request.content.clone())?;
                }
            }
            ["any_with", name, content, limit, nick, wait] => {
                let mut options = RequestAnyOptions::default().nick(nick);
                if !wait.is_empty() {
                    options = options.wait(Duration::from_millis(wait.parse()?));
                }
                let limit = Duration::from_millis(limit.parse()?);
                let response = topic(name).request_any_with(bytes(content)?, limit, options).await?;
                return Ok(format!("{},{}", response.member, HEXLOWER.encode(&response.content)));
            }
            ["to_neighbors", name, content] => topic(name).broadcast_neighbors(bytes(content)?).await?,
            ["holders", name, content] => {
                let sent = topic(name).post(bytes(content)?).await?;
                topic(name).confirm(sent, 0, Duration::from_secs(1200)).await?;
                for member in topic(name).holders(sent).await? {
                    tell_member(id, "joined", &member);
                }
            }
            ["flush", name] => topic(name).flush().await?,
            ["delete_log", name] => topic(name).delete_log().await?,
            ["cursor", name, count] => return Ok(topic(name).cursor_before(count.parse()?)?.to_string()),
            ["about", name] => {
                let topic = topic(name);
                let protocol = if topic.protocol() == Protocol::V2 { 2 } else { 1 };
                let is_joined = topic.is_joined() && topic.state() == Some(TopicState::Joined);
                let what = format!("{},{protocol},{},{is_joined}", topic.id(), topic.max_message_size());
                let lookups = topic.dht_health().await.lookups;
                let neighbors: String = topic.neighbors().iter().map(|peer| format!(",{peer}")).collect();
                return Ok(format!("{what},{},{lookups}{neighbors}", topic.stats().sent));
            }
            ["mode", node, change] => {
                let node = self.nodes.get(node);
                match change {
                    "network" => node.network_changed().await,
                    "pause" => node.pause().await,
                    "suspend" => node.suspend().await,
                    _ => node.resume().await,
                }
                let topics = node.stats().await.topics;
                return Ok(format!("{},{},{topics}", node.is_paused(), node.is_suspended()));
            }
            ["sync", node, limit] => {
                return Ok(self.nodes.get(node).sync(Duration::from_millis(limit.parse()?)).await?.to_string());
            }
            ["sync_report", node, limit] => {
                let report = self.nodes.get(node).sync_report(Duration::from_millis(limit.parse()?)).await?;
                return Ok(format!("{},{}", report.outcome.name(), report.keeper_answered));
            }
            ["stolen", name, key] => {
                topic(name).remove_with(key.parse()?, KeptHistory::OwnerOnly, Duration::ZERO).await?;
            }
            ["set", _, key, ..] if text(key).is_err() => return Ok("impossible".to_owned()),
            [verb @ ("set" | "delete"), name, key, stores, limit, ref contents @ ..] => {
                let options = SetOptions::default().timeout(Duration::from_millis(limit.parse()?));
                let options = stores.parse().map_or(options, |stores| options.stores(stores));
                if verb == "delete" {
                    topic(name).delete_with(&text(key)?, options).await?;
                }
                for content in contents {
                    topic(name).set_with(&text(key)?, bytes(content)?, options).await?;
                }
            }
            ["get", name, key] => topic(name).get(&text(key)?)?.iter().for_each(|value| tell_value(id, value)),
            ["values", name, filter, limit] => {
                let values = match limit.parse() {
                    Ok(limit) => topic(name).values(&text(filter)?, Duration::from_millis(limit)).await?,
                    Err(_) => topic(name).local_values(&text(filter)?)?,
                };
                values.values().for_each(|value| tell_value(id, value));
            }
            ["follow", name, filter] => {
                let watch = topic(name).watch(&text(filter)?)?;
                while let Some(value) = watch.next().await {
                    tell_value(id, &value);
                }
            }
            ["commit", name, cursor] => topic(name).commit(cursor.parse::<u64>()?).await?,
            ["unconfirmed", name, limit] => {
                for it in topic(name).unconfirmed(limit.parse()?).await? {
                    let first = format!("{} {} {}", it.id.author, it.id.session, it.id.number);
                    let note = HEXLOWER.encode(&it.note);
                    println!("{id} item {first} {note} {} {} {}", it.size, it.published, it.stored);
                }
            }
            ["send_file", name, path, note] => topic(name).send_file(path, bytes(note)?).await?,
            ["save", queue, name, folder, count] => {
                save(id, &mut *self.queues.get(queue).lock().await, &topic(name), folder, count.parse()?).await?
            }
            ["backup", name, path] => topic(name).backup(path).await?,
            ["remove", name, key] => topic(name).remove(key.parse()?).await?,
            ["access", name, after] => {
                let list = if after.is_empty() {
                    topic(name).access()?
                } else {
                    topic(name).access_after(after.parse()?).await?
                };
                let roles = list.members.iter().filter_map(|(id, _)| Some(format!(",{id}={}", list.role(*id)? as u8)));
                let keys: String = roles.chain(list.removed.iter().map(|id| format!(",{id}"))).collect();
                return Ok(format!("{},{},{}{keys}", list.version, list.owner, list.has_conflict));
            }
            ["inspect", ticket] => {
                let ticket: Ticket = ticket.parse()?;
                let owner = ticket.owner().map(|owner| owner.to_string()).unwrap_or_default();
                return Ok(format!("{},{owner},{}", ticket.name().unwrap_or_default(), ticket.is_invitation()));
            }
            ["create"] => return Ok(Ticket::random().to_text().to_string()),
            ["ticket", name] => return Ok(topic(name).ticket(true)?.to_text().to_string()),
            ["join", name, node, ticket, nick, status, handler] => {
                let options = JoinOptions::default().nick(nick).status(status);
                let options = if handler.is_empty() { options } else { options.on_request(self.handler(handler)) };
                let node = self.nodes.get(node);
                let ticket: Ticket = ticket.parse()?;
                let joined = if ticket.is_invitation() {
                    node.accept(&ticket, options).await?
                } else {
                    node.join_ticket(&ticket, options).await?
                };
                self.topics.put(name, joined);
            }
            ["joined", name] => topic(name).joined().await?,
            ["describe", name, nick, status] => {
                topic(name).set_nick(nick)?;
                topic(name).set_status(status.to_owned())?;
            }
            ["handle", name, handler] => topic(name).on_request(self.handler(handler))?,
            ["members", name] => {
                topic(name).members().await?.iter().for_each(|member| tell_member(id, "joined", member))
            }
            ["watch", name] => {
                let mut events = topic(name).member_changes()?;
                while let Some(event) = events.next().await {
                    match event {
                        Event::MemberJoined(member) => tell_member(id, "joined", &member),
                        Event::MemberChanged(member) => tell_member(id, "changed", &member),
                        Event::MemberLeft(member) => tell_member(id, "left", &member),
                        other => bail!("{other:?} is no change of a member"),
                    }
                }
            }
            ["broadcast", name, ref contents @ ..] => {
                for content in contents {
                    topic(name).broadcast(bytes(content)?).await?;
                }
            }
            ["confirm", name, content, stores, limit] => {
                let (stores, limit) = (stores.parse().unwrap_or(1), Duration::from_millis(limit.parse()?));
                let sent = topic(name).post(bytes(content)?).await?;
                topic(name).confirm(sent, stores, limit).await?;
            }
            ["subscribe", new, name, ""] => queue(new, topic(name).subscribe()),
            ["subscribe", new, name, cursor] => queue(new, topic(name).subscribe_after(cursor.parse()?)?),
            ["stored", new, name, cursor] => queue(new, topic(name).stored_after(cursor.parse()?)?),
            ["read", name, count] => read(id, &mut *self.queues.get(name).lock().await, count.parse()?).await,
            ["consume", _, "callback", _] => return Ok("impossible".to_owned()),
            ["consume", name, _, failing] => consume(id, &topic(name), &bytes(failing)?).await?,
            ["page", name, cursor, count] => {
                let mut page = topic(name).stored_before(cursor.parse().unwrap_or(u64::MAX), count.parse()?)?;
                read(id, &mut page, u64::MAX).await;
            }
            ["request", name, member, content, limit] => {
                let limit = Duration::from_millis(limit.parse()?);
                return Ok(HEXLOWER.encode(&topic(name).request(member.parse()?, bytes(content)?, limit).await?));
            }
            ["any", name, content, limit] => {
                let response = topic(name).request_any(bytes(content)?, Duration::from_millis(limit.parse()?)).await?;
                return Ok(format!("{},{}", response.member, HEXLOWER.encode(&response.content)));
            }
            ["busy", call] => self.decide(call, Verdict::Busy),
            ["answer", call, content] => self.decide(call, Verdict::Answer(bytes(content)?)),
            ["refuse", call, text] => self.decide(call, Verdict::Refuse(text.to_owned())),
            ["fail", call, text] => self.decide(call, Verdict::Fail(text.to_owned())),
            _ => bail!("unknown command {words:?}"),
        }
        Ok(String::new())
    }

    fn decide(&self, call: &str, verdict: Verdict) {
        // The handler may have been canceled.
        let _ = self.verdicts.take(call).map(|handler| handler.send(verdict));
    }

    fn handler(self: &Arc<Self>, kind: &str) -> impl Fn(Request) -> Pin<Box<dyn Future<Output = ()> + Send>> + use<> {
        let (driver, is_cancelable) = (self.clone(), kind == "cancelable");
        move |request| Box::pin(driver.clone().handle(request, is_cancelable))
    }

    async fn handle(self: Arc<Self>, request: Request, is_cancelable: bool) {
        let (call, (decide, verdict)) = (self.calls.fetch_add(1, Ordering::Relaxed).to_string(), oneshot::channel());
        self.verdicts.put(&call, decide);
        println!("0 asked {call} {} {}", request.author, HEXLOWER.encode(&request.content));
        let verdict = tokio::select! {
            Ok(verdict) = verdict => verdict,
            () = request.closed(), if is_cancelable => return println!("0 canceled {call}"),
        };
        println!("0 resumed {call}");
        let _ = match verdict {
            Verdict::Answer(content) => request.answer(content).or_else(|error| request.refuse(error.to_string())),
            Verdict::Refuse(reason) => request.refuse(reason),
            Verdict::Fail(text) => panic!("{text}"),
            Verdict::Busy => request.refuse_as_busy(),
        };
    }
}

fn main() -> Result<()> {
    let runtime = tokio::runtime::Runtime::new()?;
    let driver = Arc::new(Driver {
        testnet: Testnet::with_nodes(2)?,
        nodes: Named::default(),
        topics: Named::default(),
        queues: Named::default(),
        verdicts: Named::default(),
        calls: AtomicU64::default(),
    });
    let commands = Named::<tokio::task::AbortHandle>::default();
    for line in std::io::stdin().lines() {
        let line = line?;
        let Some((id, command)) = line.split_once(' ').map(|(id, rest)| (id.to_owned(), rest.to_owned())) else {
            bail!("{line:?} is no command");
        };
        if command == "cancel" {
            commands.take(&id).inspect(|command| command.abort());
            continue;
        }
        let (driver, own) = (driver.clone(), id.clone());
        let task = runtime.spawn(async move { driver.execute(&own, &command.split(' ').collect::<Vec<_>>()).await });
        commands.put(&id, task.abort_handle());
        runtime.spawn(async move {
            match task.await {
                Ok(Ok(value)) => println!("{id} ok {value}"),
                Ok(Err(error)) => {
                    let failure: Option<&Error> = error.downcast_ref();
                    let code = failure.map_or(0, |it| it.kind().code());
                    let is_written = failure.is_some_and(Error::is_written);
                    let is_log_locked = failure.is_some_and(Error::is_log_locked);
                    let refusal = failure.and_then(Error::refusal).map_or("", |it| it.name());
                    println!("{id} error {code} {is_written} {is_log_locked} {refusal} {error}")
                }
                Err(error) if error.is_cancelled() => println!("{id} canceled"),
                Err(error) => println!("{id} error 0 false false {error}"),
            }
        });
    }
    Ok(())
}

const ROLES: [Role; 3] = [Role::Reader, Role::Writer, Role::Admin];

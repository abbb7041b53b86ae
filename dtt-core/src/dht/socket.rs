//! The state machine of the DHT's client, with a socket and a clock.

use std::{
    collections::HashMap,
    io::{Error, ErrorKind, Result},
    net::{SocketAddr, UdpSocket as StdSocket},
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use futures_util::future::OptionFuture;
use tokio::{
    net::UdpSocket,
    sync::{
        Notify,
        mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel},
    },
};

use super::proto::{Kad, MAX_PACKET, Output};
use crate::base::{
    random,
    sync::Unpoisoned,
    time::{Instant, sleep, sleep_until},
};

/// Packets that are taken in before the clock is looked at.
const AT_ONCE: usize = 64;
/// A socket that fails so often in a row is given up: some systems take it from a process that they suspend.
const MAX_ERRORS: u32 = 20;
const AFTER_ERROR: Duration = Duration::from_millis(10);

/// One network's client. It works while a thread runs it.
#[derive(Debug)]
pub(crate) struct Client {
    inner: Mutex<Inner>,
    start: Instant,
    /// Told when the next deadline may have come nearer.
    changed: Notify,
}

#[derive(Debug)]
struct Inner {
    kad: Kad,
    socket: Option<StdSocket>,
    jobs: HashMap<u64, UnboundedSender<Output>>,
}

/// A search or a store in one network. It is given up when this is dropped.
#[derive(Debug)]
struct Job {
    client: Arc<Client>,
    number: u64,
}

/// The same search or store in both networks, as far as there are two.
#[derive(Debug)]
pub(crate) struct Jobs {
    jobs: Vec<Job>,
    outputs: UnboundedReceiver<Output>,
}

impl Client {
    pub(crate) fn new(request_timeout: Duration) -> Self {
        let kad = Kad::new(request_timeout, random::any());
        let inner = Mutex::new(Inner { kad, socket: None, jobs: HashMap::new() });
        Self { inner, start: Instant::now(), changed: Notify::new() }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().unpoisoned()
    }

    /// Does something with the state machine, and what follows from it.
    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut Kad, Duration) -> T) -> T {
        let mut inner = self.inner();
        let now = self.start.elapsed();
        let done = act(&mut inner.kad, now);
        inner.carry_out(now);
        done
    }

    fn begin(
        self: &Arc<Self>,
        tell: UnboundedSender<Output>,
        begin: impl Fn(&mut Kad, Duration) -> u64,
    ) -> Option<Job> {
        let mut inner = self.inner();
        inner.socket.as_ref()?;
        let now = self.start.elapsed();
        let number = begin(&mut inner.kad, now);
        inner.jobs.insert(number, tell);
        inner.carry_out(now);
        drop(inner);
        self.changed.notify_one();
        Some(Job { client: self.clone(), number })
    }

    /// Sends by this socket from now on. Whoever begins something sends at once, without a switch to the thread that reads.
    pub(crate) fn open(&self, socket: &StdSocket) -> Result<()> {
        socket.set_nonblocking(true)?;
        self.inner().socket = Some(socket.try_clone()?);
        Ok(())
    }

    /// Reads the socket and the clock, until the socket fails.
    pub(crate) async fn run(self: Arc<Self>, socket: StdSocket) {
        let Ok(socket) = UdpSocket::from_std(socket) else { return };
        let mut errors = 0;
        while errors < MAX_ERRORS {
            let deadline = self.with(|kad, now| kad.deadline(now)).map(|at| self.start + at);
            tokio::select! {
                biased;
                _ = socket.readable() => {
                    if self.take_in(|packet| socket.try_recv_from(packet)).is_ok() {
                        errors = 0;
                    } else {
                        errors += 1;
                        sleep(AFTER_ERROR).await;
                    }
                }
                () = self.changed.notified() => continue,
                Some(()) = OptionFuture::from(deadline.map(sleep_until)) => {}
            }
            if deadline.is_some_and(|deadline| deadline <= Instant::now()) {
                self.with(Kad::pass);
            }
        }
    }

    /// Takes in the packets that have come. Fails if the socket does.
    pub(crate) fn take_in(&self, mut receive: impl FnMut(&mut [u8]) -> Result<(usize, SocketAddr)>) -> Result<()> {
        let mut packet = [0; MAX_PACKET];
        for _ in 0..AT_ONCE {
            match receive(&mut packet) {
                Ok((size, from)) => self.with(|kad, now| kad.receive(from, &packet[..size], now)),
                Err(error) if error.kind() == ErrorKind::WouldBlock => break,
                Err(error) if is_of_one_packet(&error) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    /// Closes the socket and gives up what is under way. What is known stays.
    pub(crate) fn stop(&self) {
        let mut inner = self.inner();
        inner.socket = None;
        let jobs = std::mem::take(&mut inner.jobs);
        jobs.into_keys().for_each(|number| inner.kad.cancel(number, self.start.elapsed()));
        while inner.kad.next_output().is_some() {}
    }
}

/// Whether an error says nothing about the socket. Windows fails one read for each ICMP message about a node that has gone, and for
/// each packet that is larger than the buffer.
fn is_of_one_packet(error: &Error) -> bool {
    const WSAEMSGSIZE: i32 = 10040;
    const WSAENETRESET: i32 = 10052;
    matches!(error.kind(), ErrorKind::ConnectionReset | ErrorKind::ConnectionRefused | ErrorKind::HostUnreachable)
        || cfg!(windows) && matches!(error.raw_os_error(), Some(WSAEMSGSIZE | WSAENETRESET))
}

impl Inner {
    fn carry_out(&mut self, now: Duration) {
        while let Some(output) = self.kad.next_output() {
            let (number, is_last) = match &output {
                Output::Send(to, packet) => {
                    let sent = self.socket.as_ref().map(|socket| socket.send_to(packet, to));
                    // Another packet that cannot be sent is like one that is lost.
                    if let Some(Err(error)) = sent
                        && matches!(error.kind(), ErrorKind::NetworkUnreachable | ErrorKind::AddrNotAvailable)
                    {
                        self.kad.unreachable(*to, now);
                    }
                    continue;
                }
                Output::Begun(number) | Output::Waits(number, _) | Output::Found(number, _) => (*number, false),
                Output::Searched(number, _) | Output::Stored(number, _) | Output::NotStored(number, _) => {
                    (*number, true)
                }
            };
            let tell = if is_last { self.jobs.remove(&number) } else { self.jobs.get(&number).cloned() };
            if let Some(tell) = tell {
                // Whoever wanted to know may have gone.
                let _ = tell.send(output);
            }
        }
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let mut inner = self.client.inner();
        if inner.jobs.remove(&self.number).is_some() {
            let now = self.client.start.elapsed();
            inner.kad.cancel(self.number, now);
            inner.carry_out(now);
        }
    }
}

impl Jobs {
    /// Begins a search or a store in each network that is open.
    pub(crate) fn begin(clients: &[Arc<Client>], begin: impl Fn(&mut Kad, Duration) -> u64) -> Self {
        let (tell, outputs) = unbounded_channel();
        Self { jobs: clients.iter().filter_map(|client| client.begin(tell.clone(), &begin)).collect(), outputs }
    }

    /// What comes next from any of them. `None` when all have ended.
    pub(crate) async fn next(&mut self) -> Option<Output> {
        self.outputs.recv().await
    }

    /// Gives up those in whose networks nobody has ever answered.
    pub(crate) fn give_up_silent(&mut self) {
        self.jobs.retain(|job| !job.client.inner().kad.nodes().is_empty());
    }
}

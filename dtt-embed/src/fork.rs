//! Forks: threads do not survive one.
//!
//! In a child, locks stay as they were at the fork. A call that waits there for a lock, or for a thread of the engine, never
//! ends. So a process that uses the engine is watched, and calls in its children are refused.

use std::sync::atomic::{AtomicBool, Ordering};

use crate::error::{Error, Result};

/// Whether this process notices a fork.
static WATCHING: AtomicBool = AtomicBool::new(false);
/// Set in the child of a process that was watched.
static FORKED: AtomicBool = AtomicBool::new(false);

extern "C" fn in_the_child() {
    FORKED.store(true, Ordering::Relaxed);
    release_ports_and_locks();
}

/// How many descriptors a child checks for sockets of its parent's nodes. A process has few when it forks.
const DESCRIPTORS: i32 = 4096;

/// Lets go of the ports of the parent's nodes. The parent could not open its sockets anew as long as a child has them, and would be
/// deaf after the next change of its networks. Locks of files last as long as any process has their descriptors, so a child
/// would keep the logs of a parent that was killed. The descriptors stay taken, since objects of the parent name them.
fn release_ports_and_locks() {
    // SAFETY: a forked child may make these system calls. The addresses belong to this function, which takes no lock
    // and no memory.
    unsafe {
        let nothing = libc::open(c"/dev/null".as_ptr(), libc::O_RDWR);
        if nothing < 0 {
            return;
        }
        let sockets = (0..DESCRIPTORS).filter(|descriptor| is_node_socket(*descriptor));
        for descriptor in sockets.chain(dtt_core::locked_descriptors()) {
            libc::dup2(nothing, descriptor);
            libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC);
        }
        libc::close(nothing);
    }
}

/// Whether a descriptor is a UDP socket with a port of the engine.
fn is_node_socket(descriptor: i32) -> bool {
    // SAFETY: each address has its own size, and all zeros are a valid address.
    unsafe {
        let mut kind = 0i32;
        let mut size = size_of::<i32>() as libc::socklen_t;
        let at = (&raw mut kind).cast();
        if libc::getsockopt(descriptor, libc::SOL_SOCKET, libc::SO_TYPE, at, &mut size) != 0 || kind != libc::SOCK_DGRAM
        {
            return false;
        }

        let mut address: libc::sockaddr_in6 = std::mem::zeroed();
        let mut size = size_of::<libc::sockaddr_in6>() as libc::socklen_t;
        if libc::getsockname(descriptor, (&raw mut address).cast(), &mut size) != 0 {
            return false;
        }

        // The port has the same place in an IPv4 address.
        let is_ip = [libc::AF_INET, libc::AF_INET6].contains(&i32::from(address.sin6_family));
        is_ip && dtt_core::is_own_port(u16::from_be(address.sin6_port))
    }
}

/// Fails in a child of a process that was watched. It takes no lock.
pub fn check() -> Result {
    if FORKED.load(Ordering::Relaxed) { Err(Error::Forked) } else { Ok(()) }
}

/// Like [`check`]. It also makes this process notice forks from now on.
pub fn guard() -> Result {
    check()?;
    if !WATCHING.load(Ordering::Acquire) {
        // Two threads may register the handler twice, which does no harm. A lock could be held at the moment of a fork.
        // SAFETY: the handler does only what a forked child may do.
        match unsafe { libc::pthread_atfork(None, None, Some(in_the_child)) } {
            0 => WATCHING.store(true, Ordering::Release),
            error => return Err(Error::System(format!("pthread_atfork failed with {error}"))),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::{collections::HashSet, process::Command};

    use dtt_core::{Node, SecretKey, Testnet, Ticket, generate_secret_key};

    use super::*;

    /// Set for the process that the test starts: it runs the same program, and forks from a single thread.
    const FORKS: &str = "DTT_TEST_FORKS";

    #[test]
    fn two_children_make_different_secrets() {
        if std::env::var_os(FORKS).is_some() {
            return fork_two_workers();
        }
        let name = "fork::tests::two_children_make_different_secrets";
        let mut program = Command::new(std::env::current_exe().unwrap());
        let done = program.args([name, "--exact", "--nocapture", "--test-threads=1"]).env(FORKS, "1").output().unwrap();
        let told = String::from_utf8(done.stdout).unwrap();
        let made: Vec<_> = told.lines().filter_map(|line| line.strip_prefix("made ")).collect();
        assert_eq!((made.len(), made.iter().collect::<HashSet<_>>().len()), (6, 6), "{told}");
    }

    /// Does what a server does that forks its workers before they start nodes. The thread's random generator has
    /// begun, so each worker gets a copy.
    fn fork_two_workers() {
        SecretKey::generate();
        for _ in 0..2 {
            // SAFETY: no other thread of this process does anything.
            let child = unsafe { libc::fork() };
            if child == 0 {
                let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
                let config = Testnet::options_for(&["127.0.0.1:1".to_owned()]).unwrap().to_node_config();
                let node = runtime.block_on(Node::spawn(config)).unwrap();
                println!("\nmade {}", node.id());
                println!("made {}", generate_secret_key().public());
                println!("made {}", *Ticket::random().to_text());
                // SAFETY: it ends this process, and runs nothing of its parent's.
                unsafe { libc::_exit(0) };
            }
            let mut status = 0;
            // SAFETY: the status belongs to this function.
            assert_eq!((unsafe { libc::waitpid(child, &mut status, 0) }, status), (child, 0));
        }
    }

    #[test]
    fn a_child_does_not_keep_the_ports_of_its_parents_nodes() {
        guard().unwrap();
        let runtime = tokio::runtime::Runtime::new().unwrap();
        let config = Testnet::options_for(&["127.0.0.1:1".to_owned()]).unwrap().to_node_config();
        let node = runtime.block_on(Node::spawn(config)).unwrap();
        let address = *node.addr().ip_addrs().next().unwrap();
        // SAFETY: the child takes no lock and allocates nothing.
        let child = unsafe { libc::fork() };
        if child == 0 {
            // SAFETY: as above. Its parent ends it.
            loop {
                unsafe { libc::pause() };
            }
        }
        runtime.block_on(node.close()).unwrap();
        drop(node);
        let free = (0..100).any(|_| {
            std::thread::sleep(std::time::Duration::from_millis(50));
            std::net::UdpSocket::bind(address).is_ok()
        });
        // SAFETY: the child belongs to this test.
        unsafe {
            libc::kill(child, libc::SIGKILL);
            libc::waitpid(child, std::ptr::null_mut(), 0);
        }
        assert!(free, "the child has {address}");
    }

    #[test]
    fn a_child_of_a_watched_process_is_refused_and_the_parent_is_not() {
        guard().unwrap();
        // SAFETY: the child takes no lock and allocates nothing.
        let status = unsafe {
            let child = libc::fork();
            if child == 0 {
                libc::_exit(if check().is_err() && guard().is_err() { 7 } else { 1 });
            }
            assert!(child > 0);
            let mut status = 0;
            assert_eq!(libc::waitpid(child, &mut status, 0), child);
            status
        };
        assert!(libc::WIFEXITED(status) && libc::WEXITSTATUS(status) == 7, "{status}");
        assert_eq!((check(), guard()), (Ok(()), Ok(())));
    }
}

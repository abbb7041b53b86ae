//! Tickets: what one member gives to another in place of a name and a secret.

mod content;
mod text;

use std::{collections::BTreeSet, fmt, str::FromStr};

use iroh_base::{EndpointAddr, EndpointId, TransportAddr};
use zeroize::Zeroizing;

use super::Root;
use crate::base::{
    error::{Error, Result},
    ticket_error,
};

pub use crate::base::ticket_error::TicketError;

/// What lets a program into a topic: its root, and for convenience a name for people and nodes to begin with.
///
/// As text it is `dtt` and then lower-case base32, without padding. It has at least 66 characters. A checksum tells a
/// typing error from a ticket of another topic. A ticket may be pasted from a mail: upper case, spaces, line ends,
/// invisible characters, `>` before a line, quotes around the ticket, and lines that begin with `#` are accepted.
///
/// A ticket is as secret as the secret of its topic. So `Debug` shows nothing and there is no `Display`: a log cannot
/// hold one by accident. [`Ticket::to_text`] gives the text to whoever asks for it.
///
/// ```
/// use dtt_core::wire::v2::Ticket;
///
/// let ticket = Ticket::random().with_name("Book club")?;
/// let text = ticket.to_text();
/// let received: Ticket = text.parse()?;
/// assert_eq!(received, ticket);
/// assert_eq!(format!("{received:?}"), "Ticket");
/// # Ok::<(), dtt_core::Error>(())
/// ```
#[derive(Clone, PartialEq, Eq)]
pub struct Ticket {
    root: Root,
    name: Option<String>,
    nodes: Vec<EndpointAddr>,
    /// Those of the nodes that are marked as keepers.
    keepers: BTreeSet<EndpointId>,
    pub(crate) token: Option<Zeroizing<[u8; 32]>>,
}

const _: [(); ticket_error::MIN_CHARACTERS] = [(); Ticket::MIN_CHARACTERS];
const _: [(); ticket_error::MAX_CHARACTERS] = [(); Ticket::MAX_CHARACTERS];

impl Ticket {
    /// The longest name in bytes (UTF-8).
    pub const MAX_NAME_BYTES: usize = 255;
    /// How many nodes a ticket names at most.
    pub const MAX_NODES: usize = 8;
    /// How many addresses of one node a ticket has at most.
    pub const MAX_ADDRESSES: usize = 8;
    /// The longest text in characters.
    pub const MAX_CHARACTERS: usize = text::characters(content::MAX_BYTES);
    /// The shortest text in characters: a ticket with nothing but a root.
    pub const MIN_CHARACTERS: usize = text::characters(content::MIN_BYTES);

    /// The ticket of a topic whose root is known.
    pub fn new(root: Root) -> Self {
        Self { root, name: None, nodes: Vec::new(), keepers: BTreeSet::new(), token: None }
    }

    /// A ticket of a new topic, with a random root. Nobody can guess it, so this topic needs no secret.
    pub fn random() -> Self {
        Self::new(Root::random())
    }

    /// The ticket of a new managed topic. Only its owner, and the keys that the owner admits, can join with it.
    pub fn managed(owner: EndpointId) -> Self {
        let mut root = Root::random();
        root.1 = Some(owner);
        Self::new(root)
    }

    /// The owner, if the topic is managed.
    pub fn owner(&self) -> Option<EndpointId> {
        self.root.owner()
    }

    /// Whether it also admits one key to a managed topic.
    pub fn is_invitation(&self) -> bool {
        self.token.is_some()
    }

    #[cfg(feature = "net")]
    pub(crate) fn token(&self) -> Result<&[u8; 32]> {
        self.token.as_deref().ok_or_else(|| Error::argument("invitation", "it is only a ticket"))
    }

    /// The ticket of a topic with a name and a secret. The ticket has the name, too. This takes as long as
    /// [`Root::from_secret`]. Names that [`Ticket::with_name`] refuses need [`Ticket::new`].
    ///
    /// An empty secret is refused: see [`Ticket::public_topic`].
    pub fn from_secret(name: &str, secret: &[u8]) -> Result<Self> {
        let name = checked_name(name)?;
        let root = Root::from_secret(name.as_deref().unwrap_or_default().as_bytes(), secret)?;
        Ok(Self { name, ..Self::new(root) })
    }

    /// The ticket of the public topic with this name, which may have any bytes. A public topic has no secret, so
    /// **whoever knows or guesses its name can read and publish.** This takes as long as [`Root::from_secret`].
    ///
    /// The ticket has the name too, unless [`Ticket::with_name`] would refuse that name.
    pub fn public_topic(name: impl AsRef<[u8]>) -> Result<Self> {
        let name = name.as_ref();
        let shown = str::from_utf8(name).ok().filter(|name| Self::is_name(name));
        Ok(Self { name: shown.map(str::to_owned), ..Self::new(Root::public_topic(name)?) })
    }

    /// Gives the ticket a name for people to see: at most 255 bytes, without control characters. No bytes are no name.
    ///
    /// The name decides nothing. Whoever passes a ticket on can change it, so show it as their words.
    pub fn with_name(mut self, name: &str) -> Result<Self> {
        self.name = checked_name(name)?;
        Ok(self)
    }

    /// Whether a ticket can have this name, see [`Ticket::with_name`].
    pub fn is_name(name: &str) -> bool {
        checked_name(name).is_ok_and(|name| name.is_some())
    }

    /// Gives the ticket nodes to begin with, at most 8. They replace its earlier nodes, and none is marked as a keeper.
    ///
    /// Of each node, the ticket keeps up to 8 addresses, relays first. It leaves out further ones, and those that have
    /// no form in a ticket: custom transports, and relay URLs of more than 255 bytes.
    pub fn with_nodes(mut self, nodes: impl IntoIterator<Item = EndpointAddr>) -> Result<Self> {
        let nodes: Vec<_> = nodes.into_iter().map(content::reduced).collect();
        if nodes.len() > Self::MAX_NODES {
            return Err(Error::argument("nodes", format!("{} nodes, the limit is {}", nodes.len(), Self::MAX_NODES)));
        }
        self.nodes = nodes;
        self.keepers.clear();
        // Owner and token take the room of one of the longest addresses.
        if self.owner().is_some()
            && let Some(last) = self.nodes.get_mut(Self::MAX_NODES - 1)
            && last.addrs.len() == Self::MAX_ADDRESSES
        {
            last.addrs.pop_last();
        }
        Ok(self)
    }

    /// Marks those of the ticket's nodes as keepers whose ids are given. Other ids are ignored.
    ///
    /// A node that joins by such a ticket lets no member without a log stand in for a keeper. So mark only servers that stay. The mark
    /// takes the place of a node's eighth address.
    pub fn with_keepers(mut self, keepers: impl IntoIterator<Item = EndpointId>) -> Self {
        let given: BTreeSet<EndpointId> = keepers.into_iter().collect();
        self.keepers.clear();
        for node in self.nodes.iter_mut().filter(|node| given.contains(&node.id)) {
            self.keepers.insert(node.id);
            if node.addrs.len() == Self::MAX_ADDRESSES {
                node.addrs.pop_last();
            }
        }
        self
    }

    /// The topic's root.
    pub fn root(&self) -> &Root {
        &self.root
    }

    /// The name for people to see, if there is one. It is whatever the ticket's writer chose.
    pub fn name(&self) -> Option<&str> {
        self.name.as_deref()
    }

    /// The nodes to begin with.
    pub fn nodes(&self) -> &[EndpointAddr] {
        &self.nodes
    }

    /// The ids of the nodes that are marked as keepers, see [`Ticket::with_keepers`].
    pub fn keepers(&self) -> &BTreeSet<EndpointId> {
        &self.keepers
    }

    /// The ticket as text. It is a secret: show it to people who are to be members, and to nobody else.
    pub fn to_text(&self) -> Zeroizing<String> {
        text::encode(&content::encode(self))
    }
}

/// Reads a ticket. The error says what is wrong, and repeats no secret.
impl FromStr for Ticket {
    type Err = TicketError;

    fn from_str(text: &str) -> Result<Self, TicketError> {
        content::decode(&text::decode(text)?)
    }
}

/// Shows nothing.
impl fmt::Debug for Ticket {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Ticket")
    }
}

fn checked_name(name: &str) -> Result<Option<String>> {
    if name.len() > Ticket::MAX_NAME_BYTES {
        let problem = format!("{} bytes, the limit is {} bytes", name.len(), Ticket::MAX_NAME_BYTES);
        return Err(Error::argument("name", problem));
    }
    if let Some((at, control)) = name.char_indices().find(|(_, character)| character.is_control()) {
        return Err(Error::argument("name", format!("{control:?} at byte {at} is a control character")));
    }
    Ok((!name.is_empty()).then(|| name.to_owned()))
}

#[cfg(test)]
mod tests;

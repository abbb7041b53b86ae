/** A member of a topic. */
export interface Member {
  /** Its id. */
  id: string;
  /** Its name for people. Several members may have the same. */
  nick: string;
  /** What its program says of it. */
  status: Buffer;
  /** When it joined, by its own clock. `undefined` if the member has not told it yet. */
  since?: Date;
}

/** A message came in. */
export interface Received {
  type: 'received';
  content: Buffer;
  /** The node that wrote it. `undefined`, like the next three, on a topic of protocol version 1, whose messages do not say it. */
  author?: string;
  /**
   * The session in which the author sent it. Author, session and number together identify the message everywhere and forever. A session
   * begins when an author joins the topic, and a later session has a larger number.
   */
  session?: number;
  /** Its number among the author's messages of the session: 0, 1, 2 and so on. Messages to neighbors only have numbers of their own. */
  number?: number;
  /** When the author sent it, by the author's clock. */
  sentAt?: Date;
  /** Whether the author has signed it. If not, any member may have written it. */
  signed: boolean;
  /**
   * Whether it was sent before this node joined, and came because of `history`. From a topic's log: whether it was said while this node
   * was away.
   */
  replayed: boolean;
  /** Whether a later message of its author has come before it. That happens if nobody who had this one could be reached in time. */
  late?: boolean;
  /** Its place in the topic's log, for `after` of `Topic.events`. `undefined` if the event does not come from there. */
  cursor?: string;
  /** The node that handed it over. If `direct`, it is the author. */
  deliveredFrom: string;
  /** Whether it came straight from its author. */
  direct: boolean;
  /** Whether it was sent to its author's direct neighbors only. */
  neighborsOnly: boolean;
}

/** Something that happened on a topic. */
export type Event =
  | Received
  /** A node became our direct neighbor. */
  | { type: 'neighborUp'; peer: string }
  /** A direct neighbor is no longer one. */
  | { type: 'neighborDown'; peer: string }
  /**
   * Messages of an author's session are missing here, from the number `first` on: this node lacked them, and no other member had them.
   * `session` is 0 if a log of format 1 has noted the loss.
   */
  | { type: 'missed'; author: string; session?: number; first: number; count: number }
  /**
   * Events are missing here: this subscriber was too slow and its queue was full, or no member can name the messages that this node
   * may have missed. `missed` is their exact number, or `undefined` if nobody can count them.
   */
  | { type: 'lagged'; missed?: number }
  /** The topic looks for neighbors, has joined, or is alone again. */
  | { type: 'stateChanged'; state: 'lookingUp' | 'joined' | 'alone' }
  /** Another process uses this node's key. Both miss messages and neighbors. Each node needs a key of its own. */
  | { type: 'keyInUse' }
  /** The messages that `history` asks for have all come before this. */
  | { type: 'historyEnd' }
  | MemberChange;

/** A change among the members. These events come once the program has called `Topic.members` or `Topic.memberChanges`. */
export type MemberChange =
  /** A member is there, or has come. */
  | { type: 'memberJoined'; member: Member }
  /** A member has another name or status. */
  | { type: 'memberChanged'; member: Member }
  /** A member has left, or can no longer be reached. */
  | { type: 'memberLeft'; member: Member };

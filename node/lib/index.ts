/**
 * Programs find each other by a topic's name and a shared secret, and talk: no broker, no address list.
 *
 * @packageDocumentation
 */

import './bundled.js';
import { native } from './native.js';

export { DttError, type ErrorCode, HandlerBusyError } from './errors.js';
export type { Event, Member, MemberChange, Received } from './event-types.js';
export { Events } from './events.js';
export { setLogger } from './log.js';
export type {
  AccessList,
  Bytes,
  LogLine,
  MemberResponse,
  MessageId,
  NodeAddress,
  OpenInvitation,
  PeerPath,
  Removal,
  SavedFile,
  Slot,
  SlotRecord,
  SyncReport,
  Upload,
  Value,
} from './native.js';
export { type JoinOptions, Node, type StartOptions } from './node.js';
export type * from './options.js';
export { type PeekOptions, peek, topicId } from './peek.js';
export type { CancelableRequest, Request, RequestHandler } from './requests.js';
export { type RotationFunction, SecretSchedule } from './rotation.js';
export { SecretKey, Ticket } from './secrets.js';
export { parseOptions } from './settings.js';
export type * from './statistics.js';
export { Testnet } from './testnet.js';
export { type KeptHistory, type Role, Topic, type Waiting, type Writing } from './topic.js';

/** The version of this package. */
export const version: string = native.VERSION;

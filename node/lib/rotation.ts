import { checked, wellFormed } from './errors.js';
import { type Bytes, native, type Question, type Rotation, type Source } from './native.js';
import { warn } from './platform.js';
import { call, until } from './waits.js';

/**
 * Derives a topic's secret anew for each period: `(topicId, unixMinute, secretHash) => seed`, all of 32 bytes but the minute. All members
 * must use the same.
 */
export type RotationFunction = (topicId: Buffer, unixMinute: number, secretHash: Buffer) => Uint8Array | Promise<Uint8Array>;

/**
 * A rotation that changes the secret at a certain time: "this secret from that time on". All members make the same changes, in time.
 * Whoever lacks one is no member from then on.
 */
export class SecretSchedule {
  readonly #native = new native.SecretSchedule();

  /**
   * From this time on, members need this secret. It counts from the first half hour that begins then or later, which is the result.
   *
   * A program that starts again makes all changes before it joins, those of the past as well. While the topic is joined, a change has to
   * be so early that no member has computed a key for its time: an hour is enough. Otherwise this rejects with `DTT_INVALID_ARGUMENT`.
   */
  change(time: Date, secret: Bytes): Promise<Date> {
    return call(() => this.#native.change(time.getTime(), wellFormed('secret', secret)));
  }

  /** @internal */
  static handle(schedule: SecretSchedule): Rotation {
    return schedule.#native.rotation();
  }
}

/** One handle for each function, as long as a topic uses it: so another join recognizes the topic. */
const handles = new WeakMap<RotationFunction, WeakRef<Rotation>>();

/** The engine's handle of a rotation. This tries a function once. */
export async function handle(rotation: SecretSchedule | RotationFunction): Promise<Rotation> {
  if (rotation instanceof SecretSchedule) return SecretSchedule.handle(rotation);
  const seed = await rotation(Buffer.from(new Uint8Array(32)), native.unixMinute(), Buffer.from(new Uint8Array(32)));
  if (seed?.length !== 32) throw new TypeError('rotation: it has to return 32 bytes');
  const known = handles.get(rotation)?.deref();
  if (known) return known;
  const [made, questions] = native.makeRotation();
  handles.set(rotation, new WeakRef(made));
  void answer(questions, rotation);
  return made;
}

/** Answers until the engine no longer needs the rotation. */
async function answer(questions: Source<Question>, rotation: RotationFunction): Promise<void> {
  for (;;) {
    const taken = await until((wakes, number) => questions.take(wakes, number));
    if (taken.length === 0) return;
    for (const question of taken) void derive(question, rotation);
  }
}

async function derive(question: Question, rotation: RotationFunction): Promise<void> {
  try {
    const seed = await rotation(question.topicId, question.unixMinute, question.secretHash);
    checked(() => question.answer(seed));
  } catch (error) {
    question.refuse();
    warn(new Error(`a secret rotation failed, and a topic that needs it is closed: ${String(error)}`));
  }
}

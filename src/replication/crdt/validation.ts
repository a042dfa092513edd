/**
 * Validates a peer's message before it changes anything. No replica sends what is rejected here, so the peer is damaged
 * or hostile. Once stored, such a message would break an invariant at each start, and spread by anti-entropy.
 */
import { equalBytes } from '../../platform/base/index.ts'
import type { CrdtMessage, CrdtEntry, Change, Dot, VersionVector } from '../../protocol/wire/index.ts'
import { SITE_MARKER_KEY } from '../../protocol/wire/index.ts'
import { decodeEntryKey, OFFLINE_CLIENT_TYPE, MAX_ENTRY_KEY_BYTES } from './entry-keys.ts'
import { includes } from './version-vector.ts'

/** The largest sequence number, timestamp or TTL. It leaves room to add to them below 2^53, the limit of the encoding. */
export const MAX_NUMBER: number = 2 ** 48 - 1

/** The limit on a client's request, and so on every value that a site can have written. */
const MAX_VALUE_BYTES = 1_572_864

const KEY_TOO_LONG = 'the key of a CRDT entry is too long'
const SEQUENCE_TOO_LARGE = 'a sequence number is too large'
const TIME_TOO_LARGE = 'a timestamp or TTL is too large'

/** Returns why the message is invalid, or undefined. `lastOwn` is the latest write of this replica's actor. */
export function whyInvalid(message: CrdtMessage, lastOwn: Dot): string | undefined {
  switch (message.type) {
    case 'ask':
    case 'have':
      return whyInvalidVector(message.vector)
    case 'changes':
      return firstReason(message.changes, whyInvalidChange)
    case 'cells': {
      const { vector, cells } = message
      // This replica numbers its next write from the merged version vector, so a peer could push that number past
      // `MAX_NUMBER`.
      if (includes(vector, { run: lastOwn.run, number: lastOwn.number + 1 }))
        return 'the version vector has writes that this replica never made'
      return whyInvalidVector(vector) ?? firstReason(cells, (cell) => whyInvalidEntry(cell, vector))
    }
    // The numbers in probes and flow-control acks need no validation: they are only compared or echoed.
    case 'what':
    case 'more':
      return undefined
    default:
      return message satisfies never
  }
}

/** The further checks for external peers. A member may send entries of an unknown type during a rolling upgrade. */
export function whyNotImportable(message: CrdtMessage): string | undefined {
  if (message.type === 'changes')
    return firstReason(
      message.changes,
      ({ cell, effect }) => whyUnknownKey(cell) ?? (effect.type === 'put' ? whyTooLarge(effect) : undefined),
    )
  if (message.type !== 'cells') return undefined
  return firstReason(message.cells, ({ key, held }) => whyUnknownKey(key) ?? firstReason(held, whyTooLarge))
}

function whyTooLarge({ bytes: { length } }: { readonly bytes: Uint8Array }): string | undefined {
  return length > MAX_VALUE_BYTES ? `a value has ${length} bytes, the limit is ${MAX_VALUE_BYTES}` : undefined
}

function whyUnknownKey(key: Uint8Array): string | undefined {
  const isKnown =
    key[0] === OFFLINE_CLIENT_TYPE || equalBytes(key, SITE_MARKER_KEY) || decodeEntryKey(key) !== undefined
  return isKnown ? undefined : 'an entry has an unknown type'
}

function firstReason<T>(items: Iterable<T>, check: (item: T) => string | undefined): string | undefined {
  for (const item of items) {
    const reason = check(item)
    if (reason !== undefined) return reason
  }
  return undefined
}

function whyInvalidVector(vector: VersionVector): string | undefined {
  return firstReason(vector.values(), (number) => (number > MAX_NUMBER ? SEQUENCE_TOO_LARGE : undefined))
}

/** The dots that a change refers to need no check: it is applied only once the replica has them. */
function whyInvalidChange({ dot, cell, effect }: Change): string | undefined {
  if (cell.length > MAX_ENTRY_KEY_BYTES) return KEY_TOO_LONG
  if (dot.number > MAX_NUMBER) return SEQUENCE_TOO_LARGE
  return effect.type === 'remove' ? undefined : whyInvalidTimes(effect)
}

function whyInvalidEntry({ key, held }: CrdtEntry, vector: VersionVector): string | undefined {
  if (key.length > MAX_ENTRY_KEY_BYTES) return KEY_TOO_LONG
  return firstReason(held, (value) => {
    // The version vector must cover each value's dot, or overwriting that value would leave a causal gap in this
    // replica's log.
    const isCovered =
      includes(vector, value.dot) && value.shares.every(({ run, upTo }) => includes(vector, { run, number: upTo }))
    return isCovered ? whyInvalidTimes(value) : 'the version vector does not cover a value'
  })
}

type Times = { readonly timeMs?: number; readonly endsMs?: number }

function whyInvalidTimes({ timeMs = 0, endsMs = 0 }: Times): string | undefined {
  return timeMs > MAX_NUMBER || endsMs > MAX_NUMBER ? TIME_TOO_LARGE : undefined
}

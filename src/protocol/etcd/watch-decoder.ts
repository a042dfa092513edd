/**
 * A caching decoder for one watch stream. Watches on the same keys get identical events, so the header and event bytes
 * are decoded only if they differ from the previous response's. Equivalent to `WATCH_RESPONSE.decode`, but results may
 * share objects.
 */
import { EMPTY, equalBytes, ok, type Result } from '../../platform/base/index.ts'
import { WATCH_RESPONSE } from './etcd-watch.ts'
import type { WatchResponse } from './etcd-watch-types.ts'

const HEADER_TAG = 0x0a
const EVENTS_TAG = 0x5a

export function createWatchDecoder(): (message: Uint8Array) => Result<WatchResponse> {
  const headers = lastDecoded()
  const events = lastDecoded()
  return (message) => {
    const headerEnd = message[0] === HEADER_TAG ? fieldEnd(message, 0) : 0
    const eventsAt = headerEnd < 0 ? -1 : findEvents(message, headerEnd)
    // No events, or an unusual field order: decode without the cache.
    if (eventsAt < 0) return WATCH_RESPONSE.decode(message)
    const own = WATCH_RESPONSE.decode(message.subarray(headerEnd, eventsAt))
    const before = headers(message.subarray(0, headerEnd))
    const behind = events(message.subarray(eventsAt))
    if (!own.ok || !before.ok || !behind.ok) return WATCH_RESPONSE.decode(message)
    const { header } = before.value
    return ok({ ...own.value, ...(header && { header }), events: behind.value.events })
  }
}

function lastDecoded(): (part: Uint8Array) => Result<WatchResponse> {
  let last = EMPTY
  let decoded = WATCH_RESPONSE.decode(last)
  return (part) => {
    if (equalBytes(part, last)) return decoded
    last = part
    decoded = WATCH_RESPONSE.decode(part)
    return decoded
  }
}

/** Returns the offset of an encoded WatchResponse's events if they are its last fields, and -1 otherwise. */
function findEvents(message: Uint8Array, from: number): number {
  let eventsAt = -1
  for (let at = from; at < message.length; at = fieldEnd(message, at)) {
    // The previous protobuf field was truncated, or of a kind that servers never write in a WatchResponse.
    if (at < 0) return -1
    if (message[at] === EVENTS_TAG) {
      if (eventsAt < 0) eventsAt = at
    } else if (eventsAt >= 0 || message[at] === HEADER_TAG) return -1
  }
  return eventsAt
}

/**
 * Returns the offset after a varint or length-delimited protobuf field with a one-byte tag. Returns -1 for any other
 * field, and for a truncated one.
 */
function fieldEnd(message: Uint8Array, from: number): number {
  const tag = message[from] as number
  const type = tag & 7
  if (tag >= 0x80 || (type !== 0 && type !== 2)) return -1
  let at = from + 1
  let value = 0
  for (let shift = 0; ; shift += 7) {
    const byte = message[at++]
    if (byte === undefined) return -1
    if (shift < 28) value |= (byte & 0x7f) << shift
    else if (type === 2) return -1
    if (byte < 0x80) break
  }
  if (type === 0) return at
  return at + value <= message.length ? at + value : -1
}

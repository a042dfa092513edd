/** Helpers of the Redis and BullMQ imports: rejections of single items, Redis replies, and keys in reports. */
import { invariant, SkeinError, strictText, text, toHex } from '../../platform/base/index.ts'
import type { RedisReply } from './types.ts'

/** The servers' limit. Here it only keeps an import from reading what they would reject anyway. */
export const MAX_REQUEST_BYTES = 1_572_864
const MAX_DISPLAYED_BYTES = 4_096

const ITEM_ERROR_CODES: ReadonlySet<string> = new Set(['request-too-large', 'invalid-request', 'permission-denied'])

/** Describes an error with which Skein rejected one key or job. Rethrows errors that would affect every item. */
export function rejectionOf(error: unknown): string {
  if (error instanceof SkeinError && ITEM_ERROR_CODES.has(error.code)) return `Skein rejects it: ${error.message}`
  throw error
}

/** The reason why an item of this size, such as `9 bytes`, is not transferred. */
export const tooLarge = (size: string): string => `it has ${size}, and a request is limited to 1.5 MiB`

/** Formats a key for a report: quoted, or in hex if it is not UTF-8. */
export function displayKey(key: Uint8Array): string {
  if (key.length > MAX_DISPLAYED_BYTES) return `${displayKey(key.subarray(0, MAX_DISPLAYED_BYTES))}…`
  const readable = strictText(key)
  return readable === undefined ? `0x${toHex(key)}` : JSON.stringify(readable)
}

export function replyList(reply: RedisReply | undefined): readonly RedisReply[] {
  invariant(Array.isArray(reply), 'redis-reply-array', 'Redis replies with an array')
  return reply as readonly RedisReply[]
}

export function replyBytes(reply: RedisReply | undefined): Uint8Array {
  invariant(reply instanceof Uint8Array, 'redis-reply-string', 'Redis replies with a string')
  return reply
}

/** Decodes a Redis string reply as text. Returns undefined for a nil reply. */
export function replyText(reply: RedisReply | undefined): string | undefined {
  return reply === null || reply === undefined ? undefined : text(replyBytes(reply))
}

/** Groups a flat reply such as that of HGETALL into pairs. */
export function pairsOf<T>(flat: readonly T[]): readonly (readonly [T, T])[] {
  return Array.from({ length: flat.length / 2 }, (_, i) => [flat[2 * i] as T, flat[2 * i + 1] as T] as const)
}

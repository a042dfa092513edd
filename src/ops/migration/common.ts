/**
 * Helpers of the Redis and BullMQ imports: Skein's size limits, reading Redis replies, and formatting keys for reports.
 */
import { invariant, SkeinError, strictText, text, toHex } from '../../platform/base/index.ts'
import type { RedisReply } from './types.ts'

/**
 * Skein's key and request size limits, so that a dry run can predict rejections. 512 bytes are left for the enclosing
 * transaction.
 */
const MAX_KEY_BYTES = 1_900
const MAX_REQUEST_BYTES = 1_572_864 - 512

/** Predicts why the servers would reject a write, or returns undefined. */
export function sizeProblem(keyBytes: number, valueBytes: number): string | undefined {
  if (keyBytes === 0) return 'its key would be empty'
  if (keyBytes > MAX_KEY_BYTES) return `its key would have ${keyBytes} bytes, and the limit is ${MAX_KEY_BYTES}`
  if (2 * keyBytes + valueBytes > MAX_REQUEST_BYTES)
    return `it has ${valueBytes} bytes, and a request is limited to 1.5 MiB`
  return undefined
}

/**
 * Describes an error with which Skein rejected one key or job. Rethrows other errors, which would affect every item.
 */
export function rejectionOf(error: unknown): string {
  if (error instanceof SkeinError && (error.code === 'request-too-large' || error.code === 'invalid-request'))
    return `Skein rejects it: ${error.message}`
  throw error
}

/** Formats a key for a report: quoted, or in hex if it is not UTF-8. */
export function displayKey(key: Uint8Array): string {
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

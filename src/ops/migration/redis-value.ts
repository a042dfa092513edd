/** Reads a Redis key of any type, and encodes it as one Skein value. */
import { strictText, text, toBase64, utf8 } from '../../platform/base/index.ts'
import { MAX_REQUEST_BYTES, pairsOf, replyBytes, replyList, replyText, tooLarge } from './common.ts'
import { excessOf, type RedisType } from './redis-size.ts'
import { RemoteError, type RedisConnection, type RedisReply } from './types.ts'

/**
 * `text` and `base64` store a Redis value as JSON, with its strings in UTF-8 or base64. `raw` is `text`, but stores a
 * Redis string's bytes unchanged.
 */
export const REDIS_ENCODINGS = ['text', 'raw', 'base64'] as const
export type RedisEncoding = (typeof REDIS_ENCODINGS)[number]

export type RedisValue =
  | { readonly type: 'gone' }
  | { readonly type: 'unsupported'; readonly reason: string }
  | { readonly type: 'value'; readonly bytes: Uint8Array; readonly isHash: boolean; readonly ttlMs: number | undefined }

type Reader = {
  readonly read: readonly [command: string, ...args: (string | number)[]]
  readonly toJson: (strings: readonly string[], elements: readonly Uint8Array[]) => unknown
}

const READERS: Readonly<Record<RedisType, Reader>> = {
  string: { read: ['GET'], toJson: ([value]) => value },
  // Unlike an assignment, fromEntries keeps a field that is named __proto__.
  hash: { read: ['HGETALL'], toJson: (strings) => Object.fromEntries(pairsOf(strings)) },
  list: { read: ['LRANGE', 0, -1], toJson: (strings) => strings },
  set: { read: ['SMEMBERS'], toJson: (strings) => strings.toSorted() },
  zset: { read: ['ZRANGE', 0, -1, 'WITHSCORES'], toJson: scoredMembers },
}

const isSupported = (type: string): type is RedisType => Object.hasOwn(READERS, type)

const FIELDS_PER_CALL = 1_000

export async function readRedisValue(
  redis: RedisConnection,
  key: Uint8Array,
  encoding: RedisEncoding,
): Promise<RedisValue> {
  try {
    return await read(redis, key, encoding)
  } catch (error) {
    if (!(error instanceof RemoteError) || !['WRONGTYPE', 'NOPERM', 'MOVED', 'ASK'].includes(error.code)) throw error
    return { type: 'unsupported', reason: `it cannot be read: ${error.message}` }
  }
}

async function read(redis: RedisConnection, key: Uint8Array, encoding: RedisEncoding): Promise<RedisValue> {
  const type = replyText(await redis.call('TYPE', key)) ?? 'none'
  if (type === 'none') return { type: 'gone' }
  if (!isSupported(type)) return { type: 'unsupported', reason: `Skein has no equivalent of its type, ${type}` }
  const excess = await excessOf(redis, key, type)
  if (excess !== undefined) return { type: 'unsupported', reason: tooLarge(excess) }

  // One command, so that the value is one that the key had, even if the application still writes it.
  const reader = READERS[type]
  const [command, ...args] = reader.read
  const [reply, ttlMs] = await Promise.all([redis.call(command, key, ...args), redis.call('PTTL', key)])
  const elements = elementsOf(reply)
  // PTTL is -1 without an expiry, and -2 without a key.
  if (elements.length === 0 || ttlMs === -2 || ttlMs === 0) return { type: 'gone' }
  // The key may have grown since it was measured. Scores do not count: JSON may spell them shorter.
  const sizeBytes = elements.reduce((sum, element, i) => sum + (type === 'zset' && i % 2 === 1 ? 0 : element.length), 0)
  if (sizeBytes > MAX_REQUEST_BYTES) return { type: 'unsupported', reason: tooLarge(`${sizeBytes} bytes`) }
  const isHash = type === 'hash'
  if (
    isHash &&
    (await hasExpiringField(
      redis,
      key,
      pairsOf(elements).map(([field]) => field),
    ))
  )
    return {
      type: 'unsupported',
      reason: 'some of its fields have their own TTL, and a Skein value expires as a whole',
    }

  const base = { type: 'value', isHash, ttlMs: ttlMs === -1 ? undefined : Number(ttlMs) } as const
  if (type === 'string' && encoding === 'raw') return { ...base, bytes: replyBytes(reply) }
  const strings = elements.map((element) => (encoding === 'base64' ? toBase64(element) : strictText(element)))
  if (strings.every((string) => string !== undefined))
    return { ...base, bytes: utf8(JSON.stringify(reader.toJson(strings, elements))) }
  const remedy = type === 'string' ? '--encoding raw or base64' : '--encoding base64'
  return { type: 'unsupported', reason: `it has bytes that are not UTF-8: use ${remedy}` }
}

function elementsOf(reply: RedisReply): readonly Uint8Array[] {
  if (reply === null) return []
  return reply instanceof Uint8Array ? [reply] : replyList(reply).map(replyBytes)
}

/**
 * Converts a sorted set to JSON. JSON has no infinity, so an infinite score becomes a string, which `Number(score)`
 * also reads.
 */
function scoredMembers(strings: readonly string[], elements: readonly Uint8Array[]): unknown {
  return pairsOf(elements).map(([, bytes], i) => {
    const score = Number(text(bytes).replace('inf', 'Infinity'))
    return { member: strings[2 * i], score: Number.isFinite(score) ? score : String(score) }
  })
}

async function hasExpiringField(
  redis: RedisConnection,
  key: Uint8Array,
  fields: readonly Uint8Array[],
): Promise<boolean> {
  try {
    for (let i = 0; i < fields.length; i += FIELDS_PER_CALL) {
      const batch = fields.slice(i, i + FIELDS_PER_CALL)
      if (replyList(await redis.call('HPTTL', key, 'FIELDS', batch.length, ...batch)).some((ttl) => ttl !== -1))
        return true
    }
    return false
  } catch (error) {
    // Redis before 7.4 has no HPTTL, and its hash fields cannot expire. Proxies and other servers word that differently.
    if (error instanceof RemoteError && /unknown|unsupported|not (?:supported|available)/i.test(error.message))
      return false
    throw error
  }
}

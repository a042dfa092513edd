/**
 * Copies the Redis keys under a prefix to Skein, with their TTLs. It only reads from Redis, and only creates keys in
 * Skein, so it can be repeated and never overwrites what the application has written since.
 */
import { concatBytes, equalBytes, failure, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import type { Client, Entry, Lease, View } from '../../client/index.ts'
import { codecs } from '../../client/index.ts'
import { displayKey, rejectionOf, replyBytes, replyList, replyText, sizeProblem } from './common.ts'
import type { RedisEncoding, RedisValue } from './redis-value.ts'
import { readRedisValue } from './redis-value.ts'
import type { MigrationClock, RedisConnection, Reporter } from './types.ts'
import { RemoteError } from './types.ts'

export type RedisImport = {
  readonly client: Client
  readonly redis: RedisConnection
  readonly clock: MigrationClock
  readonly reporter: Reporter
  readonly prefix: string
  /** The key prefix in Skein, which replaces the Redis key's `prefix`. */
  readonly targetPrefix: string
  readonly encoding: RedisEncoding
  readonly dryRun: boolean
  /** If a key already has a different value in Skein, report a notice instead of a failure (`--keep-existing`). */
  readonly keepExisting: boolean
  /** Allows importing from one node of a Redis Cluster, although SCAN then misses the other nodes' keys. */
  readonly singleNode: boolean
}

export type RedisResult = {
  copied: number
  /** Keys that Skein already had with the same value. */
  unchanged: number
}

type State = RedisImport & {
  readonly keys: View<Uint8Array>
  readonly result: RedisResult
  /**
   * Leases for keys with a TTL, by the second in which they expire. Keys share them, as a space has at most a million
   * leases.
   */
  readonly leases: Map<number, { readonly endMs: number; readonly lease: Promise<Lease> }>
}

type Found = Extract<RedisValue, { type: 'value' }>

const SCAN_COUNT = 500
const CONCURRENCY = 32
const MAX_CACHED_LEASES = 100_000

export async function importRedis(given: RedisImport): Promise<Readonly<RedisResult>> {
  const { client, redis, prefix } = given
  if (!given.singleNode && (await isClusterNode(redis))) {
    const message = `${redis.address} is a node of a Redis Cluster, and has only some of the keys`
    const hint = 'Import from each primary in turn, with --single-node, while no slots are being migrated.'
    throw new SkeinError({ ...failure('invalid-request', message), hint })
  }
  const state: State = {
    ...given,
    keys: client.with({ codec: codecs.bytes }),
    result: { copied: 0, unchanged: 0 },
    leases: new Map(),
  }
  const pattern = `${prefix.replace(/[*?[\]\\]/g, String.raw`\$&`)}*`
  let cursor = '0'
  let isEmpty = true
  do {
    // SCAN may return a key twice, which is harmless: the second time Skein already has it, and it counts as unchanged.
    const [next, page] = replyList(await redis.call('SCAN', cursor, 'MATCH', pattern, 'COUNT', SCAN_COUNT))
    const keys = replyList(page).map(replyBytes)
    for (let i = 0; i < keys.length; i += CONCURRENCY)
      await Promise.all(keys.slice(i, i + CONCURRENCY).map((key) => importKey(state, key)))
    isEmpty &&= keys.length === 0
    cursor = replyText(next) ?? '0'
  } while (cursor !== '0')
  if (isEmpty) given.reporter.notice(`${redis.address} has no key with the prefix ${JSON.stringify(prefix)}`)
  return state.result
}

async function isClusterNode(redis: RedisConnection): Promise<boolean> {
  try {
    // Detect cluster mode with HELLO, which Redis ACLs allow to every user, unlike INFO.
    const hello = replyList(await redis.call('HELLO', 2)).map((part) => (part instanceof Uint8Array ? text(part) : ''))
    return hello[hello.indexOf('mode') + 1] === 'cluster'
  } catch (error) {
    // Redis 5 has no HELLO command: fall back to INFO.
    if (!(error instanceof RemoteError)) throw error
    return (replyText(await redis.call('INFO', 'cluster')) ?? '').includes('cluster_enabled:1')
  }
}

async function importKey(state: State, key: Uint8Array): Promise<void> {
  const value = await readRedisValue(state.redis, key, state.encoding)
  if (value.type === 'gone') return
  const problem = value.type === 'unsupported' ? value.reason : await create(state, key, value).catch(rejectionOf)
  if (problem !== undefined) state.reporter.problem(`key ${displayKey(key)}`, problem)
}

/**
 * Creates a Redis key in Skein unless it exists. Resolves with the reason on failure, such as a different existing
 * value.
 */
async function create(state: State, source: Uint8Array, value: Found): Promise<string | undefined> {
  const { client, keys, result } = state
  const key = concatBytes([utf8(state.targetPrefix), source.subarray(utf8(state.prefix).length)])
  const expiresMs = value.ttlMs === undefined ? undefined : state.clock.now().getTime() + value.ttlMs
  let existing = await keys.get(key)
  if (existing === undefined && state.dryRun) {
    const problem = sizeProblem(key.length, value.bytes.length)
    if (problem !== undefined) return problem
  } else if (existing === undefined) {
    const lease = expiresMs === undefined ? undefined : await leaseUntil(state, expiresMs)
    try {
      const put = keys.op.put(key, value.bytes, lease && { lease })
      const outcome = await client.txn().if(keys.when(key).missing()).do(put).else(keys.op.get(key)).commit()
      if (!outcome.succeeded) [existing] = outcome.results
    } catch (error) {
      const hasExpired = expiresMs !== undefined && expiresMs <= state.clock.now().getTime()
      if (hasExpired && error instanceof SkeinError && error.code === 'lease-not-found') return undefined
      throw error
    }
  }
  if (existing === undefined) result.copied++
  else if (isSame(existing, value)) result.unchanged++
  else {
    const conflict = `Skein already has ${displayKey(key)} with another value or expiry`
    if (!state.keepExisting) return `${conflict}; --keep-existing accepts that`
    state.reporter.notice(`key ${displayKey(source)} is not copied: ${conflict}`)
  }
  return undefined
}

/** Resolves with a lease that expires at `expiresMs` (Unix time), or up to two seconds later. */
function leaseUntil({ client, clock, leases }: State, expiresMs: number): Promise<Lease> {
  const second = Math.floor(expiresMs / 1_000)
  const shared = [leases.get(second), leases.get(second + 1)].find((one) => one !== undefined && one.endMs >= expiresMs)
  if (shared !== undefined) return shared.lease
  const nowMs = clock.now().getTime()
  const ttlSeconds = Math.max(1, Math.ceil((expiresMs - nowMs) / 1_000))
  const granted = { endMs: nowMs + ttlSeconds * 1_000, lease: client.grantLease(ttlSeconds, { keepAlive: false }) }
  if (leases.size >= MAX_CACHED_LEASES) leases.clear()
  leases.set(Math.floor(granted.endMs / 1_000), granted)
  return granted.lease
}

function isSame({ bytes, lease }: Entry<Uint8Array>, value: Found): boolean {
  if ((lease === 0n) !== (value.ttlMs === undefined)) return false
  return equalBytes(bytes, value.bytes) || (value.isHash && sortedFields(bytes) === sortedFields(value.bytes))
}

/**
 * Serialises a Redis hash's JSON with sorted fields, for comparison: Redis may return them in another order after a
 * restart.
 */
function sortedFields(json: Uint8Array): string | undefined {
  try {
    const value: unknown = JSON.parse(text(json))
    if (typeof value !== 'object' || value === null || Array.isArray(value)) return undefined
    return JSON.stringify(Object.entries(value).toSorted(([a], [b]) => (a < b ? -1 : 1)))
  } catch {
    return undefined
  }
}

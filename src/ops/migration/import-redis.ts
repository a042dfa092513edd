/**
 * Copies the Redis keys under a prefix to Skein, with their TTLs. It only reads from Redis, and only creates keys in
 * Skein, so it can be repeated and never overwrites what the application has written since.
 */
import { concatBytes, equalBytes, failure, SkeinError, text, utf8 } from '../../platform/base/index.ts'
import { codecs, type Client, type Entry, type View } from '../../client/index.ts'
import { displayKey, rejectionOf, replyBytes, replyList, replyText } from './common.ts'
import { ExpiryLeases } from './expiry-leases.ts'
import { QuotaForecast } from './quota-forecast.ts'
import { readRedisValue, type RedisEncoding, type RedisValue } from './redis-value.ts'
import { RemoteError, type MigrationClock, type RedisConnection, type Reporter } from './types.ts'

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
  /** What the quota of the space leaves, for a dry run. Default: unknown. */
  readonly freeBytes?: number | undefined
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
  readonly leases: ExpiryLeases
  /** Only in a dry run. */
  readonly forecast: QuotaForecast | undefined
}

type Found = Extract<RedisValue, { type: 'value' }>

const SCAN_COUNT = 500
const CONCURRENCY = 32

export async function importRedis(options: RedisImport): Promise<Readonly<RedisResult>> {
  const { client, redis, prefix } = options
  if (!options.singleNode && (await isClusterNode(options))) {
    const message = `${redis.address} is a node of a Redis Cluster, and has only some of the keys`
    const hint = 'Import from each primary in turn, with --single-node, while no slots are being migrated.'
    throw new SkeinError({ ...failure('invalid-request', message), hint })
  }
  const state: State = {
    ...options,
    keys: client.with({ codec: codecs.bytes }),
    result: { copied: 0, unchanged: 0 },
    leases: new ExpiryLeases(client, options.clock, options.dryRun),
    forecast: options.dryRun ? new QuotaForecast(options.freeBytes ?? Number.POSITIVE_INFINITY) : undefined,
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
  if (isEmpty) options.reporter.notice(`${redis.address} has no key with the prefix ${JSON.stringify(prefix)}`)
  state.forecast?.warnIfTight(options.reporter)
  return state.result
}

async function isClusterNode({ redis, reporter }: RedisImport): Promise<boolean> {
  // Redis ACLs allow HELLO to every user, unlike INFO. Redis 5 has only INFO, and a proxy may have neither.
  const hello = await redis.call('HELLO', 2).catch(ignoreErrorReply)
  if (hello !== undefined) {
    const words = replyList(hello).map((item) => (item instanceof Uint8Array ? text(item) : ''))
    return words[words.indexOf('mode') + 1] === 'cluster'
  }
  const info = await redis.call('INFO', 'cluster').catch(ignoreErrorReply)
  if (info === undefined)
    reporter.problem(
      'any key of another node',
      `${redis.address} rejects HELLO and INFO, so it may be a node of a Redis Cluster; --single-node accepts that`,
    )
  return (replyText(info) ?? '').includes('cluster_enabled:1')
}

function ignoreErrorReply(error: unknown): undefined {
  if (error instanceof RemoteError) return undefined
  throw error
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
  if (existing === undefined) {
    const lease = expiresMs === undefined ? {} : { lease: await state.leases.until(expiresMs) }
    const put = keys.op.put(key, value.bytes, lease)
    // A missing key has version 0, and no key has less.
    const isWanted = keys.when(key).version.lessThan(state.dryRun ? 0 : 1)
    const write = async (): Promise<boolean> => {
      const outcome = await client.txn().if(isWanted).do(put).else(keys.op.get(key)).commit()
      if (!outcome.succeeded) [existing] = outcome.results
      return existing === undefined
    }
    try {
      await (state.forecast?.admit([put], write) ?? write())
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

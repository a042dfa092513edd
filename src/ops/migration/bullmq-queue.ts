/**
 * Reads a BullMQ queue (versions 4 to 6) from its Redis keys, and removes jobs from it.
 *
 * BullMQ's own API is not used: its `job.remove()` deletes a job that has changed since it was read, and searches the
 * waiting list from the newest job, which is quadratic for a reader that starts with the oldest.
 */
import { failure, quote, SkeinError } from '../../platform/base/index.ts'
import { pairsOf, replyBytes, replyList, replyText } from './common.ts'
import type { RedisConnection, RedisReply } from './types.ts'

/** The states from which jobs are moved, in the order in which BullMQ would run them. Version 6 has no `paused` list. */
export const PENDING_STATES = ['paused', 'wait', 'prioritized', 'delayed'] as const
export type BullmqState = (typeof PENDING_STATES)[number] | 'active' | 'waiting-children'

/**
 * A digest of a BullMQ job's content, and its due time. Used to detect that the job changed while it was being moved.
 */
export type JobVersion = {
  readonly digest: string
  /** When a delayed job is due, in Unix milliseconds. 0 for other jobs. */
  readonly dueMs: number
}

export type BullmqJob = JobVersion & {
  readonly id: string
  /** The fields of the job's Redis hash. */
  readonly fields: ReadonlyMap<string, Uint8Array>
  readonly hasChildren: boolean
  /** Whether this is a BullMQ job scheduler's next occurrence, as opposed to an earlier one that awaits a retry. */
  readonly isNextOfScheduler: boolean
  readonly isQueuePaused: boolean
}

export type BullmqScheduler = { readonly key: string; readonly fields: ReadonlyMap<string, string> }

const PAGE = 500

/**
 * The start of every Lua script. Each gets the queue's `meta` key, which routes it in a Redis Cluster, and a job id.
 */
const PRELUDE = `
local meta, id = KEYS[1], ARGV[1]
local base = string.sub(meta, 1, -5)
local job = base .. id
local function digest()
  local fields = redis.call('HMGET', job, 'name', 'data', 'opts', 'timestamp', 'priority', 'atm', 'attemptsMade')
  for i = 1, #fields do fields[i] = redis.sha1hex(fields[i] or '') end
  return redis.sha1hex(table.concat(fields))
end
-- The low 12 bits of a score order the jobs of one millisecond. The hash's own delay is stale after a retry.
local function due()
  return math.floor(tonumber(redis.call('ZSCORE', base .. 'delayed', id) or 0) / 4096)
end`

const READ = `${PRELUDE}
local scheduler = redis.call('HGET', job, 'rjk')
local tick = scheduler and redis.call('ZSCORE', base .. 'repeat', scheduler)
return {
  redis.call('HGETALL', job), digest(), due(),
  redis.call('EXISTS', job .. ':dependencies', job .. ':processed', job .. ':failed', job .. ':unsuccessful'),
  (tick and string.sub(id, -#tick - 1) == ':' .. tick) and 1 or 0,
  redis.call('HEXISTS', meta, 'paused'),
}`

const REMOVE = `${PRELUDE}
local expected, now = tonumber(ARGV[3]), tonumber(ARGV[4])
if digest() ~= ARGV[2] or math.max(due(), now) ~= math.max(expected, now) then return 0 end
if redis.call('ZREM', base .. 'delayed', id) == 0 and redis.call('ZREM', base .. 'prioritized', id) == 0
  and redis.call('LREM', base .. 'paused', -1, id) == 0 and redis.call('LREM', base .. 'wait', -1, id) == 0 then
  return 0
end
local deduplication = redis.call('HGET', job, 'deid')
if deduplication and redis.call('GET', base .. 'de:' .. deduplication) == id then
  redis.call('DEL', base .. 'de:' .. deduplication)
end
redis.call('DEL', job, job .. ':logs')
redis.call('XADD', base .. 'events', 'MAXLEN', '~', redis.call('HGET', meta, 'opts.maxLenEvents') or 10000, '*',
  'event', 'removed', 'jobId', id)
return 1`

/**
 * Pauses the queue. Before BullMQ 6 it also moves `wait` to `paused`: `resume()` renames that back, overwriting jobs in
 * `wait`.
 */
const PAUSE = `${PRELUDE}
local major = tonumber(string.match(redis.call('HGET', meta, 'version') or '', '^bullmq:(%d+)') or 0)
if major < 6 and redis.call('EXISTS', base .. 'wait') == 1 then redis.call('RENAMENX', base .. 'wait', base .. 'paused') end
redis.call('DEL', base .. 'marker')
if redis.call('HSET', meta, 'paused', 1) == 1 then redis.call('XADD', base .. 'events', '*', 'event', 'paused') end`

export class BullmqQueue {
  readonly #redis: RedisConnection
  readonly #base: string

  constructor(redis: RedisConnection, prefix: string, name: string) {
    this.#redis = redis
    this.#base = `${prefix}:${name}:`
  }

  /** Distinguishes this BullMQ queue from one of the same name on another Redis server, database or key prefix. */
  get address(): string {
    return `${this.#redis.address} ${this.#base}`
  }

  /**
   * Reads the queue's `meta` hash. Rejects with `not-found` if there is none, so that a wrong name does not look like
   * an empty queue.
   */
  async settings(): Promise<ReadonlyMap<string, string>> {
    const settings = await this.#hash('meta')
    if (settings.size > 0) return settings
    const message = `there is no such BullMQ queue: ${this.#redis.address} has no key ${quote(`${this.#base}meta`)}`
    const hint = 'Check the name of the queue, the database in the URL, and --prefix.'
    throw new SkeinError({ ...failure('not-found', message), hint })
  }

  async pause(): Promise<void> {
    await this.#run(PAUSE, '')
  }

  /** Resolves with a page of job ids, oldest first. */
  async ids(state: BullmqState, offset: number): Promise<readonly string[]> {
    const key = this.#base + state
    // Read Redis lists from the tail, where BullMQ's workers take the oldest job.
    const page =
      state === 'wait' || state === 'paused' || state === 'active'
        ? replyList(await this.#redis.call('LRANGE', key, -offset - PAGE, -offset - 1)).toReversed()
        : replyList(await this.#redis.call('ZRANGE', key, offset, offset + PAGE - 1))
    return page.map((id) => replyText(id) ?? '')
  }

  /** Reads a job from Redis. Resolves with undefined if it no longer exists. */
  async job(id: string): Promise<BullmqJob | undefined> {
    const [hash, digest, dueMs, children, isNext, isPaused] = replyList(await this.#run(READ, id))
    const fields = new Map(pairsOf(replyList(hash)).map(([name, value]) => [replyText(name) ?? '', replyBytes(value)]))
    if (fields.size === 0) return undefined
    return {
      id,
      fields,
      digest: replyText(digest) ?? '',
      dueMs: Number(dueMs),
      hasChildren: children !== 0,
      isNextOfScheduler: isNext === 1,
      isQueuePaused: isPaused === 1,
    }
  }

  /** Removes a job if it is still pending and unchanged. Resolves with whether it did. */
  async remove({ id, digest, dueMs }: BullmqJob, nowMs: number): Promise<boolean> {
    return (await this.#run(REMOVE, id, digest, dueMs, nowMs)) === 1
  }

  /** Whether a worker holds the job. An active job without a lock is stalled. */
  async isLocked(id: string): Promise<boolean> {
    return (await this.#redis.call('EXISTS', `${this.#base}${id}:lock`)) === 1
  }

  async failedCount(): Promise<number> {
    return Number(await this.#redis.call('ZCARD', `${this.#base}failed`))
  }

  async schedulers(): Promise<readonly BullmqScheduler[]> {
    const keys = replyList(await this.#redis.call('ZRANGE', `${this.#base}repeat`, 0, -1)).map(
      (key) => replyText(key) ?? '',
    )
    return Promise.all(keys.map(async (key) => ({ key, fields: await this.#hash(`repeat:${key}`) })))
  }

  async #hash(name: string): Promise<ReadonlyMap<string, string>> {
    const flat = replyList(await this.#redis.call('HGETALL', this.#base + name))
    return new Map(pairsOf(flat.map((part) => replyText(part) ?? '')))
  }

  #run(script: string, id: string, ...args: readonly (string | number)[]): Promise<RedisReply> {
    return this.#redis.call('EVAL', script, 1, `${this.#base}meta`, id, ...args)
  }
}

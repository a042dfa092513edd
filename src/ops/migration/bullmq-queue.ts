/**
 * Reads a BullMQ queue (versions 4 to 6) from its Redis keys, and removes jobs from it.
 *
 * BullMQ's own API is not used: its `job.remove()` deletes a job that has changed since it was read, and searches the
 * waiting list from the newest job, which is quadratic for a reader that starts with the oldest.
 */
import { failure, quote, SkeinError, strictText } from '../../platform/base/index.ts'
import { displayKey, MAX_REQUEST_BYTES, pairsOf, replyBytes, replyList, replyText } from './common.ts'
import { RemoteError, type RedisConnection, type RedisReply } from './types.ts'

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
  /** The fields of the job's Redis hash that decide how it runs. Without its content if no request could hold that. */
  readonly fields: ReadonlyMap<string, Uint8Array>
  /** The size of its name and data, or of its options if that is larger. */
  readonly sizeBytes: number
  readonly hasProgress: boolean
  readonly hasLogs: boolean
  readonly hasChildren: boolean
  /** Whether `keepLastIfActive` has kept another job, which BullMQ adds when this one finishes. */
  readonly hasSuccessor: boolean
  /** Whether this is a BullMQ job scheduler's next occurrence, as opposed to an earlier one that awaits a retry. */
  readonly isNextOfScheduler: boolean
  readonly isQueuePaused: boolean
}

/** The fields of a job that only BullMQ itself has a use for. */
export type JobHistory = Readonly<
  Record<'delay' | 'progress' | 'attemptsStarted' | 'failedReason' | 'stacktrace', string | undefined>
> & {
  /** If the job holds its deduplication id: for how much longer, or Infinity until it finishes. */
  readonly deduplicatesMs: number | undefined
}

export type BullmqScheduler = {
  readonly key: string
  readonly fields: ReadonlyMap<string, string>
  /** The tick of its latest job, and that job's options as JSON. */
  readonly nextMs: number
  readonly nextOpts: string | undefined
}

const PAGE = 500
/** BullMQ Pro lists each group in one of these sorted sets, and keeps its jobs outside `wait`. */
const GROUP_KEYS = ['groups', 'groups:limit', 'groups:max', 'groups:paused'] as const

/**
 * The start of every Lua script. Each gets the queue's `meta` key, which routes it in a Redis Cluster, and a job id.
 */
const PRELUDE = `
local meta, id = KEYS[1], ARGV[1]
local base = string.sub(meta, 1, -5)
local job = base .. id
local function major()
  return tonumber(string.match(redis.call('HGET', meta, 'version') or '', '^bullmq:(%d+)') or 0)
end
local function digest()
  local fields = redis.call('HMGET', job, 'name', 'data', 'opts', 'timestamp', 'priority', 'atm', 'attemptsMade')
  for i = 1, #fields do fields[i] = redis.sha1hex(fields[i] or '') end
  return redis.sha1hex(table.concat(fields))
end
local function successors()
  local deduplication = redis.call('HGET', job, 'deid')
  return deduplication and redis.call('EXISTS', base .. 'dn:' .. deduplication) or 0
end
-- The low 12 bits of a score order the jobs of one millisecond. The hash's own delay is stale after a retry.
local function due()
  return math.floor(math.min(tonumber(redis.call('ZSCORE', base .. 'delayed', id) or 0) / 4096, 2 ^ 53))
end`

/** Measures before it reads, and skips errors and results, so that a large job neither blocks Redis nor ends the import. */
const READ = `${PRELUDE}
if redis.call('EXISTS', job) == 0 then return false end
local function size(name) return tonumber(redis.pcall('HSTRLEN', job, name)) or 0 end
local bytes = math.max(size('name') + size('data'), size('opts'))
local fits = bytes <= ${MAX_REQUEST_BYTES}
local names = { 'timestamp', 'priority', 'atm', 'attemptsMade', 'stc', 'stalledCounter', 'deid', 'rjk', 'gid', 'parentKey', 'defa' }
if fits then for _, name in ipairs({ 'name', 'data', 'opts' }) do table.insert(names, name) end end
local fields = {}
for i, value in ipairs(redis.call('HMGET', job, unpack(names))) do
  if value then table.insert(fields, names[i]) table.insert(fields, value) end
end
local progress = size('progress') > 1 or redis.call('HGET', job, 'progress')
local scheduler = redis.call('HGET', job, 'rjk')
local tick = scheduler and redis.call('ZSCORE', base .. 'repeat', scheduler)
return {
  fields, fits and digest() or '', due(),
  redis.call('EXISTS', job .. ':dependencies', job .. ':processed', job .. ':failed', job .. ':unsuccessful'),
  (tick and string.sub(id, -#tick - 1) == ':' .. tick) and 1 or 0,
  redis.call('HEXISTS', meta, 'paused'),
  bytes,
  (progress and progress ~= '' and progress ~= '0') and 1 or 0,
  redis.call('EXISTS', job .. ':logs'),
  successors(),
}`

const READ_HISTORY = `${PRELUDE}
local deduplication = redis.call('HGET', job, 'deid')
local holder = deduplication and base .. 'de:' .. deduplication
return {
  redis.call('HMGET', job, 'delay', 'progress', 'ats', 'failedReason', 'stacktrace'),
  holder and redis.call('GET', holder) == id and redis.call('PTTL', holder) or -2,
}`

const REMOVE = `${PRELUDE}
local expected, now = tonumber(ARGV[3]), tonumber(ARGV[4])
if digest() ~= ARGV[2] or math.max(due(), now) ~= math.max(expected, now) or successors() > 0 then return 0 end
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
if major() < 6 and redis.call('EXISTS', base .. 'wait') == 1 then redis.call('RENAMENX', base .. 'wait', base .. 'paused') end
redis.call('DEL', base .. 'marker')
if redis.call('HSET', meta, 'paused', 1) == 1 then redis.call('XADD', base .. 'events', '*', 'event', 'paused') end`

/**
 * Changes nothing, and fails if PAUSE or REMOVE would, or returns the command that the ACL denies. Redis does not undo
 * a script that fails halfway. Before Redis 7 only the ZREM is tried, which a read-only replica rejects too.
 */
const CHECK_WRITES = `${PRELUDE}
local needed = {
  { 'HSET', meta, 'paused', '1' }, { 'DEL', base .. 'marker' }, { 'XADD', base .. 'events', '*', 'event', 'paused' },
  { 'LREM', base .. 'wait', '-1', id }, { 'GET', base .. 'de:' },
}
if major() < 6 then table.insert(needed, { 'RENAMENX', base .. 'wait', base .. 'paused' }) end
for _, command in ipairs(needed) do
  if redis.acl_check_cmd and not redis.acl_check_cmd(unpack(command)) then return command[1] end
end
redis.call('ZREM', base .. 'delayed', '')`

export class BullmqQueue {
  /** The listed ids that are not UTF-8, in hex. `ids` returns them as the empty id, which no job has. */
  readonly binaryIds: Set<string> = new Set()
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
    if (await this.#exists('id')) throw this.#foreign('Bull or another library')
    const message = `there is no such BullMQ queue: ${this.#redis.address} has no key ${quote(`${this.#base}meta`)}`
    const hint = 'Check the name of the queue, the database in the URL, and --prefix.'
    throw new SkeinError({ ...failure('not-found', message), hint })
  }

  /**
   * Rejects a queue that another library wrote: it may keep jobs where BullMQ does not, and ignore the pause. `lossy`
   * accepts a library that is built on BullMQ's keys, unless it uses groups.
   */
  async requireBullmq(settings: ReadonlyMap<string, string>, lossy: boolean): Promise<void> {
    if (await this.hasGroups()) throw this.#foreign('BullMQ Pro, and has groups')
    if (await this.#exists('meta-paused')) throw this.#foreign('Bull')
    const version = settings.get('version')
    if (version === undefined || version.startsWith('bullmq:') || lossy) return
    throw this.#foreign(JSON.stringify(version), "If it keeps all jobs in BullMQ's keys, add --lossy.")
  }

  hasGroups(): Promise<boolean> {
    return this.#exists(...GROUP_KEYS)
  }

  /** Rejects if Redis would not let this user pause the queue and remove jobs. */
  async requireWritable(): Promise<void> {
    const denied = replyText(await this.#run(CHECK_WRITES, ''))
    if (denied !== undefined)
      throw new RemoteError('NOPERM', `NOPERM this user has no permission to run ${denied} on the queue`)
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
    return page.map(replyBytes).map((id) => {
      const readable = strictText(id)
      if (readable === undefined) this.binaryIds.add(displayKey(id))
      return readable ?? ''
    })
  }

  /** Reads a job from Redis. Resolves with undefined if it no longer exists. */
  async job(id: string): Promise<BullmqJob | undefined> {
    const reply = await this.#run(READ, id)
    if (reply === null) return undefined
    const [hash, digest, dueMs, children, isNext, isPaused, sizeBytes, hasProgress, hasLogs, successors] =
      replyList(reply)
    const fields = new Map(pairsOf(replyList(hash)).map(([name, value]) => [replyText(name) ?? '', replyBytes(value)]))
    return {
      id,
      fields,
      digest: replyText(digest) ?? '',
      dueMs: Number(dueMs),
      sizeBytes: Number(sizeBytes),
      hasProgress: hasProgress === 1,
      hasLogs: hasLogs === 1,
      hasChildren: children !== 0,
      hasSuccessor: successors === 1,
      isNextOfScheduler: isNext === 1,
      isQueuePaused: isPaused === 1,
    }
  }

  async history(id: string): Promise<JobHistory> {
    const [fields, ttl] = replyList(await this.#run(READ_HISTORY, id))
    const [delay, progress, attemptsStarted, failedReason, stacktrace] = replyList(fields).map((one) => replyText(one))
    // PTTL's -1 is a key that does not expire, and its -2 a missing one.
    const deduplicatesMs = ttl === -2 ? undefined : ttl === -1 ? Infinity : Number(ttl)
    return { delay, progress, attemptsStarted, failedReason, stacktrace, deduplicatesMs }
  }

  /** The last id that BullMQ has generated. */
  async lastId(): Promise<number> {
    return Number(replyText(await this.#redis.call('GET', `${this.#base}id`)) ?? 0)
  }

  /** Removes a job if it is still pending and unchanged. Resolves with whether it did. */
  async remove({ id, digest, dueMs }: BullmqJob, nowMs: number): Promise<boolean> {
    return (await this.#run(REMOVE, id, digest, dueMs, nowMs)) === 1
  }

  /** Whether a worker holds the job. An active job without a lock is stalled. */
  isLocked(id: string): Promise<boolean> {
    return this.#exists(`${id}:lock`)
  }

  async failedCount(): Promise<number> {
    return Number(await this.#redis.call('ZCARD', `${this.#base}failed`))
  }

  async schedulers(): Promise<readonly BullmqScheduler[]> {
    const schedulers: BullmqScheduler[] = []
    for (;;) {
      const page = replyList(
        await this.#redis.call('ZRANGE', `${this.#base}repeat`, schedulers.length, schedulers.length + PAGE - 1),
      )
      const keys = page.map((key) => replyText(key) ?? '')
      schedulers.push(...(await Promise.all(keys.map(async (key) => this.#scheduler(key)))))
      if (keys.length < PAGE) return schedulers
    }
  }

  async #scheduler(key: string): Promise<BullmqScheduler> {
    const nextMs = Number(replyText(await this.#redis.call('ZSCORE', `${this.#base}repeat`, key)))
    const nextOpts = replyText(await this.#redis.call('HGET', `${this.#base}repeat:${key}:${nextMs}`, 'opts'))
    return { key, fields: await this.#hash(`repeat:${key}`), nextMs, nextOpts }
  }

  async #hash(name: string): Promise<ReadonlyMap<string, string>> {
    const flat = replyList(await this.#redis.call('HGETALL', this.#base + name))
    return new Map(pairsOf(flat.map((item) => replyText(item) ?? '')))
  }

  async #exists(...names: readonly string[]): Promise<boolean> {
    return (await this.#redis.call('EXISTS', ...names.map((name) => this.#base + name))) !== 0
  }

  #foreign(library: string, remedy = "Let that library's workers finish the jobs."): SkeinError {
    const message = `the queue ${quote(this.#base)} at ${this.#redis.address} is not BullMQ's: it was written by ${library}`
    return new SkeinError({ ...failure('invalid-request', message), hint: `Nothing was changed. ${remedy}` })
  }

  #run(script: string, id: string, ...args: readonly (string | number)[]): Promise<RedisReply> {
    return this.#redis.call('EVAL', script, 1, `${this.#base}meta`, id, ...args)
  }
}

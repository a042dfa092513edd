/**
 * Completes transactions across shards without their clients, on each shard's leader. All its work follows from the
 * shard's lock table and is idempotent, so any later leader resumes it. Its timers affect only progress.
 *
 * | record | job |
 * | --- | --- |
 * | decision | send `resolve` to its secondaries, then `forget` it |
 * | old intent, on its primary | `abort` |
 * | old intent, on a secondary | ask the primary, then `resolve` |
 * | old hold | `release` |
 */
import { deleteWhere, ok, type Done, type GroupId, type LogIndex, type Result } from '../../../platform/base/index.ts'
import { UNTIL_WOKEN, type Task, type Tasks } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { EntryId, Prepared, Resolution, ShardStep } from '../../../protocol/wire/index.ts'
import { INQUIRE_RESPONSE, SHARD_PATHS, SHARD_QUERY, SHARD_STEP, shardNameOf } from '../../../protocol/wire/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'

/**
 * The ages at which records are old, in election timeouts, which operators raise on a slow network. A secondary has
 * usually received the decision before it inquires.
 */
const TIMEOUTS = { hold: 1, inquiry: 1, abort: 5 } as const
/** The interval of timeout checks, of retries, and of batches of `forget`. */
const POLL_MS = 100
const MAX_BATCH = 1_024

/** Calls a shard, wherever its replicas are, with a server's authority. */
export type CallShard = (
  request: { readonly shard: string; readonly path: string; readonly message: Uint8Array; readonly deadlineMs: number },
  done: Done<Uint8Array>,
) => void

export type ResolverContext = {
  readonly clock: World['clock']
  readonly tasks: Tasks
  readonly electionTimeoutMs: number
  /** The name of the sharded space. */
  readonly space: string
  readonly replica: Replica
  readonly callShard: CallShard
}

type Resolver = ResolverContext & {
  /** For each job, when it may start again: never while it runs. */
  readonly notBeforeMs: Map<string, number>
  /** For each decision, the votes that their secondaries have not confirmed as resolved to this server. */
  readonly unresolved: Map<LogIndex, Set<EntryId>>
  readonly wake: () => void
}

/** Starts a shard's resolver. Wake it after each leader change. */
export function startResolver(context: ResolverContext): Task {
  const { tasks, replica } = context
  const task = tasks.begin({
    name: 'resolve-intents',
    everyMs: UNTIL_WOKEN,
    step: (ended) => ended(ok(), startJobs(resolver)),
  })
  const resolver: Resolver = { ...context, notBeforeMs: new Map(), unresolved: new Map(), wake: task.wake }
  const stopListening = replica.onLocks(task.wake)
  task.wake()
  return {
    wake: task.wake,
    end() {
      stopListening()
      task.end()
    },
  }
}

/** Starts the jobs that are due. Returns the delay until the next check. */
function startJobs(resolver: Resolver): number {
  const { clock, replica, notBeforeMs, unresolved } = resolver
  const { intents, decisions, holds } = replica.locks
  const nowMs = clock.monotonicMs()
  deleteWhere(unresolved, (txn) => !decisions.has(txn))
  deleteWhere(notBeforeMs, (job) => (notBeforeMs.get(job) ?? 0) <= nowMs)
  if (intents.size + decisions.size + holds.size === 0 || replica.status().role !== 'leader') return UNTIL_WOKEN
  sendDecisions(resolver)
  expire(resolver, nowMs)
  inquire(resolver, nowMs)
  return POLL_MS
}

/** Runs a job unless it is running or pausing. It pauses after a failure, and always if it `isPaced`. */
function runJob(resolver: Resolver, job: string, isPaced: boolean, run: (done: Done<unknown>) => void): void {
  const { clock, notBeforeMs } = resolver
  if (notBeforeMs.has(job)) return
  notBeforeMs.set(job, Number.POSITIVE_INFINITY)
  run((result) => {
    if (isPaced || !result.ok) return void notBeforeMs.set(job, clock.monotonicMs() + POLL_MS)
    notBeforeMs.delete(job)
    return resolver.wake()
  })
}

const deadlineOf = ({ clock, electionTimeoutMs }: Resolver): number => clock.monotonicMs() + 4 * electionTimeoutMs

function propose(resolver: Resolver, step: ShardStep, done: Done<unknown>): void {
  const bytes = SHARD_STEP.encode(step)
  resolver.replica.propose({ kind: 'crossShard', bytes, session: undefined, deadlineMs: deadlineOf(resolver) }, done)
}

function call(resolver: Resolver, shard: GroupId, path: string, message: Uint8Array, done: Done<Uint8Array>): void {
  resolver.callShard(
    { shard: shardNameOf(resolver.space, shard), path, message, deadlineMs: deadlineOf(resolver) },
    done,
  )
}

/** Servers report this only after a linearizable read of the catalogue, and a shard's number is never reused. */
const isShardGone = (result: Result<unknown>): boolean => !result.ok && result.error.code === 'space-unknown'

function addTo<T>(batches: Map<GroupId, T[]>, shard: GroupId, item: T): void {
  const batch = batches.get(shard)
  if (batch === undefined) batches.set(shard, [item])
  else if (batch.length < MAX_BATCH) batch.push(item)
}

function sendDecisions(resolver: Resolver): void {
  const { replica, unresolved } = resolver
  const batches = new Map<GroupId, Resolution[]>()
  const resolved: LogIndex[] = []
  for (const { index, isCommitted, votes } of replica.locks.decisions.values()) {
    const open = unresolved.get(index) ?? new Set(votes)
    unresolved.set(index, open)
    for (const vote of open) addTo(batches, vote.shard, { txn: { shard: replica.group, index }, vote, isCommitted })
    // Any earlier, a secondary that asks would presume an abort.
    if (open.size === 0) resolved.push(index)
  }
  for (const [shard, resolutions] of batches)
    runJob(resolver, `resolve ${shard}`, false, (done) =>
      call(resolver, shard, SHARD_PATHS.step, SHARD_STEP.encode({ type: 'resolve', resolutions }), (result) => {
        if (!result.ok && !isShardGone(result)) return done(result)
        for (const { txn, vote } of resolutions) unresolved.get(txn.index)?.delete(vote)
        return done(ok())
      }),
    )
  if (resolved.length > 0)
    runJob(resolver, 'forget', true, (done) => propose(resolver, { type: 'forget', txns: resolved }, done))
}

function expire(resolver: Resolver, nowMs: number): void {
  const { locks, group } = resolver.replica
  for (const { index, sinceMs } of locks.holds.values()) {
    if (nowMs - sinceMs < TIMEOUTS.hold * resolver.electionTimeoutMs) continue
    runJob(resolver, `release ${index}`, true, (done) => propose(resolver, { type: 'release', hold: index }, done))
  }
  for (const { index, txn, sinceMs } of locks.intents.values()) {
    // A secondary must never time out: the primary may have committed.
    if (txn.shard !== group || nowMs - sinceMs < TIMEOUTS.abort * resolver.electionTimeoutMs) continue
    runJob(resolver, `abort ${index}`, true, (done) => propose(resolver, { type: 'abort', txn, votes: [] }, done))
  }
}

function inquire(resolver: Resolver, nowMs: number): void {
  const { locks, group } = resolver.replica
  const batches = new Map<GroupId, Prepared[]>()
  for (const { index, txn, sinceMs } of locks.intents.values())
    if (txn.shard !== group && nowMs - sinceMs >= TIMEOUTS.inquiry * resolver.electionTimeoutMs)
      addTo(batches, txn.shard, { txn, vote: { shard: group, index } })
  for (const [primary, intents] of batches)
    runJob(resolver, `inquire ${primary}`, true, (done) =>
      call(resolver, primary, SHARD_PATHS.query, SHARD_QUERY.encode({ type: 'inquire', intents }), (result) => {
        const resolutions = resolutionsIn(result, intents)
        if (resolutions.length === 0) return done(result)
        return propose(resolver, { type: 'resolve', resolutions }, done)
      }),
    )
}

function resolutionsIn(result: Result<Uint8Array>, intents: readonly Prepared[]): readonly Resolution[] {
  if (isShardGone(result)) return intents.map(({ txn, vote }) => ({ txn, vote, isCommitted: false }))
  const decoded = result.ok ? INQUIRE_RESPONSE.decode(result.value) : result
  return decoded.ok ? decoded.value : []
}

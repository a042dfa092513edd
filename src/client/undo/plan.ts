/** Turns the keys that differ into steps. It only reads the two revisions, so it yields the same steps every time. */
import { fromLatin1, latin1, text } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import { isWaiterKey, leaseName, waitQueueRange } from '../../protocol/wire/index.ts'
import { BULLMQ_MARKER, refuseBullmqChange } from '../queue/bullmq-queues.ts'
import { JobOrder } from './job-order.ts'
import { createJobStates, jobsNamedBy, type QueueReader } from './job-states.ts'
import { queueSteps } from './queue-steps.ts'
import { isDeletedChildResult } from './revert-run.ts'
import { hasCode, hasLease, type Snapshots, type Versions } from './snapshots.ts'
import type { UndoStep } from './step.ts'
import { catalogueSteps, refuseIfTablesBreak } from './table-steps.ts'

/** The other keys of jobs are read for this many differences at once. */
const MAX_READ_AHEAD_KEYS = 64
const MAX_READ_AHEAD_BYTES = 2_000_000
const SLASH = 0x2f
const CLAIM_KEY = /^(.*?\/)claims\/(.+)$/s
/** A worker's marker and the time (queue/claims.ts). Workers of 0.1.0 write only the marker. */
const CLAIM_VALUE = /^[^ ]+ \d{13}(?: |$)/
const MAX_CLAIM_HEAD_BYTES = 1_100
const READY = '/ready'
/** Captures the name of a queue that may be BullMQ's, from the key of a job or of the back end. */
const BULLMQ_KEY = /^([^:]*:[^/]*)\/(?:jobs|later|due|about|dead|why|bullmq)\//

export async function* plan(snapshots: Snapshots, includeLeased: boolean): AsyncGenerator<UndoStep> {
  const last: UndoStep[] = []
  for await (const step of planInKeyOrder(snapshots, includeLeased))
    if (step.type === 'write' && step.isLast === true) last.push(step)
    else yield step
  yield* last
}

async function* planInKeyOrder(snapshots: Snapshots, includeLeased: boolean): AsyncGenerator<UndoStep> {
  const reader = { snapshots, jobs: createJobStates(snapshots), plannedRuns: new Set<string>() }
  const order = new JobOrder(snapshots, async (difference) => stepsOf(reader, difference, includeLeased))
  for await (const differences of inGroups(snapshots.differences())) {
    snapshots.clearCache()
    await refuseIfTablesBreak(snapshots, differences)
    const unleased = differences.filter(({ old, now }) => !hasLease(old) && !hasLease(now))
    await reader.jobs.load(unleased.flatMap(({ key }) => jobsNamedBy(latin1(key)))).catch(unlessDenied)
    for (const difference of differences) {
      if (includeLeased || unleased.includes(difference)) await refuseIfOfBullmq(snapshots, difference)
      yield* order.add(difference)
    }
  }
  yield* order.finish()
}

/** An undo runs the whole plan before its first write, so this refuses all of it. */
async function refuseIfOfBullmq(snapshots: Snapshots, { key }: Versions): Promise<void> {
  const [, queue] = BULLMQ_KEY.exec(latin1(key)) ?? []
  if (queue === undefined) return
  const name = `${queue}/${BULLMQ_MARKER}`
  const marker = await snapshots.load([name]).then(() => snapshots.get(name), unlessDenied)
  if ((marker?.old ?? marker?.now) === undefined) return
  const hint =
    "Undo a range without that queue, and use BullMQ's queue.add(), job.retry() or job.remove() for its jobs."
  refuseBullmqChange(text(fromLatin1(queue)), hint)
}

function unlessDenied(error: unknown): undefined {
  if (!hasCode(error, 'permission-denied')) throw error
}

async function stepsOf(
  reader: QueueReader,
  difference: Versions,
  includeLeased: boolean,
): Promise<readonly UndoStep[]> {
  const { snapshots } = reader
  const { old, now } = difference
  const ofCatalogue = catalogueSteps(difference)
  if (ofCatalogue !== undefined) return ofCatalogue
  const write: UndoStep = { type: 'write', changes: [difference] }
  // Deleting such a key would admit a second holder, and one that came back would belong to no running process.
  const isOwned = [old, now].every((kv) => kv === undefined || isOfProcess(kv))
  if (isOwned || (await isClaim(snapshots, difference)) || (await isOfDoubleBarrier(snapshots, difference)))
    return now === undefined ? [] : [{ type: 'skip', change: difference, outcome: 'held' }]
  if (!hasLease(old) && !hasLease(now)) return (await queueSteps(reader, difference)) ?? [write]
  if (isDeletedChildResult(difference)) return [write]
  return [includeLeased ? write : { type: 'skip', change: difference, outcome: 'leased' }]
}

/** Whether a key is a place in a lock, an election or a double barrier, or a worker's registration. */
function isOfProcess(kv: KeyValue): boolean {
  if (!hasLease(kv)) return false
  const name = latin1(kv.key)
  const prefix = kv.key.subarray(0, kv.key.lastIndexOf(SLASH) + 1)
  const isOfWorker = ['workers', 'hung'].some((section) => name.endsWith(`/${section}/${leaseName(kv.lease)}`))
  return isWaiterKey(prefix, kv) || isOfWorker
}

/** Whether a key is a worker's claim on a job. Its name cannot tell: an application may have `insurance/claims/7`. */
async function isClaim(snapshots: Snapshots, { key, old, now }: Versions): Promise<boolean> {
  const stored = [old, now].filter((kv) => kv !== undefined)
  if (!stored.every(hasLease)) return false
  const [, queue, id] = CLAIM_KEY.exec(latin1(key)) ?? []
  if (queue === undefined) return false
  if (stored.some(({ value }) => CLAIM_VALUE.test(latin1(value.subarray(0, MAX_CLAIM_HEAD_BYTES))))) return true
  const name = `${queue}jobs/${id}`
  const job = await snapshots.load([name]).then(() => snapshots.get(name), unlessDenied)
  return (job?.old ?? job?.now) !== undefined
}

/** Whether a key opens a double barrier for the parties that were in it. It has no lease, but belongs to them. */
async function isOfDoubleBarrier(snapshots: Snapshots, { key, old, now }: Versions): Promise<boolean> {
  const name = latin1(key)
  if (!name.endsWith(READY) || (old?.value.length ?? 0) + (now?.value.length ?? 0) > 0) return false
  const prefix = fromLatin1(`${name.slice(0, -READY.length)}/waiters/`)
  const side = now === undefined ? 'old' : 'now'
  const parties = await snapshots.scan(side, waitQueueRange(prefix), 1).catch(unlessDenied)
  return parties?.some((kv) => isWaiterKey(prefix, kv)) === true
}

async function* inGroups(all: AsyncIterable<Versions>): AsyncGenerator<readonly Versions[]> {
  let group: Versions[] = []
  let sizeBytes = 0
  for await (const one of all) {
    group.push(one)
    sizeBytes += (one.old?.value.length ?? 0) + (one.now?.value.length ?? 0)
    if (group.length < MAX_READ_AHEAD_KEYS && sizeBytes < MAX_READ_AHEAD_BYTES) continue
    yield group
    ;[group, sizeBytes] = [[], 0]
  }
  if (group.length > 0) yield group
}

/** Carries out a `TakePlan`: selects the jobs of the groups whose turn it is, and records the turns and the starts. */
import { invariant, latin1 } from '../../../platform/base/index.ts'
import { PUT_DEFAULTS } from '../../../protocol/etcd/index.ts'
import { encodeGroupRecord, type FlowSettings, type GroupRecord, type PackedJob } from '../../../protocol/wire/index.ts'
import type { Group } from './group-index.ts'
import type { GroupedReader } from './grouped-segments.ts'
import { notBefore } from './job-record.ts'
import { MAX_TAKEN_BYTES } from '../limits.ts'
import { keyOf, live, type EarlyJob, type ReadyJob, type TakeContext } from './queue-keys.ts'
import { withStarts } from './start-rate.ts'
import { QUEUE_RATE_NAME, UNGROUPED_NAME, type TakePlan } from './take-plan.ts'

/** The jobs that got a turn, in order, and the group of each. */
export type Turns = {
  readonly chosen: readonly (ReadyJob | PackedJob)[]
  readonly groups: readonly (Group | undefined)[]
  readonly early: readonly EarlyJob[]
  /** How many grouped jobs of the plan are left for the next take. */
  readonly deferred: number
}

/** Whether this transaction may still write a key under `groups/`. A key changes once per revision. */
function isWritable({ write, queue }: TakeContext, name: Uint8Array): boolean {
  return !write.hasChanged(keyOf(queue, 'groups', name))
}

/** Whether the starts of another take in this transaction could be recorded. */
export const canRecordStarts = (taking: TakeContext): boolean => isWritable(taking, QUEUE_RATE_NAME)

/** Fills the plan's turns with the groups' first jobs and with `ungrouped`. */
export function chooseByTurn(
  taking: TakeContext,
  { turns }: TakePlan,
  ungrouped: Turns['chosen'],
  segments: GroupedReader,
): Turns {
  const { write, queues, queue, timeMs } = taking
  const chosen: (ReadyJob | PackedJob)[] = []
  const groups: (Group | undefined)[] = []
  const early: EarlyJob[] = []
  const others = [...ungrouped]
  const unread = new Map<Group, Uint8Array[]>()
  let [sizeBytes, deferred] = [0, 0]
  const nextOf = (group: Group): ReadyJob | PackedJob | undefined => {
    const wanted = turns.filter((one) => one === group).length
    const ids = unread.get(group) ?? [...queues.groups.readyJobs(queue, group.name, wanted)]
    const id = ids.shift()
    // If this job cannot be claimed, none of the group's later jobs may overtake it.
    unread.set(group, [])
    if (id === undefined || !isWritable(taking, group.name)) return undefined
    const packedId = queues.groups.packedIdOf(queue, id)
    if (packedId !== undefined) {
      const packed = segments.take(latin1(packedId))
      if (packed !== undefined) unread.set(group, ids)
      return packed
    }
    const [job, about] = [live(write, keyOf(queue, 'jobs', id)), live(write, keyOf(queue, 'about', id))]
    invariant(job !== undefined && about !== undefined, 'indexed-job-exists', () => latin1(id))
    if (write.hasMade(about) || write.hasChanged(keyOf(queue, 'claims', id))) return undefined
    const atMs = notBefore(about)
    if (atMs > timeMs) return void early.push({ id, job, about, atMs })
    if (sizeBytes > 0 && sizeBytes + job.length > MAX_TAKEN_BYTES) return undefined
    sizeBytes += job.length
    unread.set(group, ids)
    return { id, job, about }
  }
  for (const group of turns) {
    const job = group === undefined ? others.shift() : nextOf(group)
    if (job === undefined && group !== undefined) deferred++
    if (job === undefined) continue
    chosen.push(job)
    groups.push(group)
  }
  return { chosen, groups, early, deferred }
}

/**
 * Whether a group does without a key after this take, which has claimed its only ready job from a segment. Its next job
 * has a later turn by its own revision, and if the concurrency blocks that one, a `take` parks the group.
 */
function needsNoKey({ counts, record }: Group, flow: FlowSettings | undefined, job: ReadyJob | PackedJob): boolean {
  return 'revision' in job && counts.ready === 1 && record === undefined && flow?.groups?.rate === undefined
}

/** Writes the keys under `groups/`. `started` has the group of each claimed job. */
export function recordTurns(
  taking: TakeContext,
  flow: FlowSettings | undefined,
  plan: TakePlan,
  { chosen, groups: started }: Pick<Turns, 'chosen' | 'groups'>,
): void {
  const { write, queues, queue, timeMs } = taking
  const put = (name: Uint8Array, record: GroupRecord): void => {
    if (isWritable(taking, name))
      write.put({ ...PUT_DEFAULTS, key: keyOf(queue, 'groups', name), value: encodeGroupRecord(record) })
  }
  // Ungrouped jobs lose their turn even if none could be claimed, or one that never can would starve the groups.
  const missed = plan.turns.includes(undefined) && !started.includes(undefined) ? [undefined] : []
  // The keys are written in the order of each group's last job, which is the order of their next turns.
  const inOrder = [...new Set([...plan.blocked, ...missed, ...started].toReversed())].toReversed()
  const finished = plan.expired.filter((name) => name !== QUEUE_RATE_NAME && name !== UNGROUPED_NAME)
  const hasGroups = queues.groups.totals(queue).groups > finished.length || started.some(Boolean)
  for (const group of inOrder) {
    if (group === undefined) {
      if (hasGroups) put(UNGROUPED_NAME, { starts: [] })
      continue
    }
    const job = chosen[started.indexOf(group)]
    if (job !== undefined && needsNoKey(group, flow, job)) continue
    const count = started.filter((one) => one === group).length
    put(group.name, {
      ...flow?.groups,
      starts: withStarts(flow?.groups?.rate, group.record?.starts ?? [], timeMs, count),
    })
  }
  const rate = flow?.rate
  if (rate !== undefined && started.length > 0) {
    const starts = queues.groups.keyOf(queue, QUEUE_RATE_NAME)?.record?.starts ?? []
    put(QUEUE_RATE_NAME, { rate, starts: withStarts(rate, starts, timeMs, started.length) })
  }
  for (const name of plan.expired) if (isWritable(taking, name)) write.deleteKeys([keyOf(queue, 'groups', name)])
}

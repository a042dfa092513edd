/** Groups of jobs: their names and their listing. */
import { refuse, utf8 } from '../../platform/base/index.ts'
import type { GroupSummary } from '../../protocol/etcd/index.ts'
import type { QueueLimits } from '../../protocol/wire/index.ts'
import { escapeGroup, isGroupName, MAX_GROUP_BYTES, MAX_GROUPED_KEY_BYTES } from '../../protocol/wire/index.ts'
import { commitUnconditionally } from '../keys/unconditional-txn.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import type { CallOptions } from '../rpc/index.ts'
import { encodeWritableName } from '../base/well-formed-names.ts'
import { keyIn, SETTINGS, storedLength, type Records } from './key-layout.ts'
import { packedOperation } from './packed.ts'
import { settingsOf } from './settings.ts'

/** A group and its jobs, as `JobQueue.groups` lists it. */
export type JobGroup = {
  /** The name that its jobs were pushed with. */
  readonly name: string
  /** Jobs that are ready to run and unclaimed. */
  readonly waiting: number
  /** Jobs that a worker has claimed. */
  readonly active: number
  /** Jobs scheduled for later, including retries in backoff. */
  readonly delayed: number
  /** What keeps its waiting jobs from starting: one of its limits, or a job that counts for the group until its `retry`. */
  readonly blockedBy: 'concurrency' | 'rate' | 'retry' | undefined
}

export type FlowStatus = {
  /** The groups with the most jobs, at most 100. */
  readonly groups: readonly JobGroup[]
  readonly groupCount: number
  /** Whether the queue has used up its own rate. */
  readonly isThrottled: boolean
}

export const NO_FLOW: FlowStatus = { groups: [], groupCount: 0, isThrottled: false }

export function checkGroup(group: unknown): void {
  if (group === undefined || isGroupName(group)) return
  if (typeof group !== 'string')
    refuse('invalid-request', `the group of a job is a string, not ${group === null ? 'null' : `a ${typeof group}`}`)
  if (group === '')
    refuse('invalid-request', 'the group of a job must not be empty: leave it out for a job without one')
  const { length } = encodeWritableName('the group', group)
  const message = `the name of a group has at most ${MAX_GROUP_BYTES} bytes, not ${length}`
  refuse('invalid-request', message, 'Use a shorter name, such as a hash of this one.')
}

/** The servers would treat a job with longer keys as one without a group. */
export function checkGroupedId({ all }: Records, id: string, group: string): void {
  if (storedLength(keyIn(all, id)) + utf8(escapeGroup(group)).length <= MAX_GROUPED_KEY_BYTES) return
  const message = `the names of the queue and the group, and the id of the job, exceed ${MAX_GROUPED_KEY_BYTES} bytes together`
  refuse('invalid-request', message, 'Use a shorter id, such as a hash of this one.')
}

/** `nowMs` is the cluster time. */
export async function readFlowStatus(
  client: StoreCalls,
  records: Records,
  nowMs: () => number,
  options?: CallOptions,
): Promise<FlowStatus> {
  const reads = [packedOperation(records, 'groups'), records.all.op.get(SETTINGS)] as const
  const [listed, set] = (await commitUnconditionally(client, reads, options)).results
  const limits = settingsOf(set?.bytes).groups ?? {}
  return {
    groups: listed.groups.map((group) => {
      const { name, ready: waiting, claimed: active, delayed } = group
      return { name, waiting, active, delayed, blockedBy: blockerOf(group, limits, nowMs()) }
    }),
    groupCount: listed.groupCount ?? 0,
    isThrottled: (listed.nextStartMs ?? 0) > nowMs(),
  }
}

function blockerOf(group: GroupSummary, { concurrency = Infinity }: QueueLimits, nowMs: number): JobGroup['blockedBy'] {
  const { ready, readyWithSlot, claimed, slots, nextStartMs } = group
  if (ready === 0) return undefined
  if (claimed >= concurrency) return 'concurrency'
  if (readyWithSlot === 0 && slots >= concurrency) return 'retry'
  return nextStartMs > nowMs ? 'rate' : undefined
}

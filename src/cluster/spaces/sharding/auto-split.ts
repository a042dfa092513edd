/**
 * Automatically splits large shards.
 * The shard's leader picks the split key and makes an ordinary split request.
 *
 * A shard is checked after it grows and after each split. One that has stopped growing, e.g. because new keys go to its
 * child, is split only if far over the limit.
 */
import { jitteredBackoffMs, type GroupId } from '../../../platform/base/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import {
  bytesOf,
  chooseSplitPoint,
  isOpenShard,
  MAX_CONCURRENT_SPLITS,
  splittingShards,
  spaceNameOf,
  spacesOn,
} from '../../../replication/replica/index.ts'
import { quotaOf } from '../../member/index.ts'
import { ALARM_TYPE } from '../../../protocol/etcd/index.ts'
import type { SplitReason, SpaceRecord } from '../../../protocol/wire/index.ts'
import type { StepDone } from '../../../platform/tasks/index.ts'
import type { SpacesContext } from '../context.ts'
import type { ShardSplits } from './split-requests.ts'

/** Upper bound on the shard size that triggers a split: larger shards take too long to move. */
const MAX_SHARD_BYTES = 1024 ** 3
/** A shard's size is measured again once this fraction of the split threshold has been written to it. */
const REMEASURE_FRACTION = 1 / 8
/** A shard that is not growing is split only if it exceeds the size threshold by this factor. */
const IDLE_FACTOR = 5 / 4
/** Backoff for a shard after a split fails to start. After an aborted split it waits `longestMs`. */
const BACKOFF = { firstMs: 10_000, longestMs: 600_000 } as const

type SplitState = {
  /** The total bytes written to the shard when its size was last measured, if ever. */
  measuredAtBytes: number | undefined
  /** The shard's key range when its size was last measured. A split replaces this object. */
  bounds: Replica['bounds']
  /** Consecutive splits that failed to start. */
  failures: number
  untilMs: number
  /** The group number of the child shard of the last aborted split. */
  lastAbortedChild: number
}

type ShardSize = { readonly sizeBytes: number; readonly limitBytes: number }

const INITIAL_STATE: SplitState = {
  measuredAtBytes: undefined,
  bounds: undefined,
  failures: 0,
  untilMs: 0,
  lastAbortedChild: 0,
}

/** Starts the periodic split task. */
export function startAutoSplit(context: SpacesContext, splits: Pick<ShardSplits, 'cut'>): void {
  const { member, home, served } = context
  const { world, options, settings, groups, tasks } = member
  const limitBytes = options.tuning?.cutBytes ?? Math.min(quotaOf(options.quotaBytes) / 2, MAX_SHARD_BYTES)
  const nowMs = (): number => world.clock.monotonicMs()
  const states = new Map<GroupId, SplitState>()
  const full = new Set<GroupId>()

  const setFull = (shard: Pick<SpaceRecord, 'number' | 'name'>, isFull: boolean): void => {
    if (full.has(shard.number) === isFull) return
    if (isFull) {
      full.add(shard.number)
      const message = 'nearly all data has one partition key, which cannot span shards: use several partition keys'
      world.diagnostics.log('warn', 'folder-full', { part: shard.name, message })
    } else full.delete(shard.number)
    served.setUnsplittableShards(Array.from(full))
  }

  /** Returns the shard's auto-split state, or undefined while it is backing off after a failed or aborted split. */
  const stateIfDue = ({ number }: SpaceRecord, replica: Replica): SplitState | undefined => {
    const splitState = states.get(number) ?? { ...INITIAL_STATE }
    states.set(number, splitState)
    const { highest, running, handoffs } = replica.splits
    if (
      running === undefined &&
      highest > splitState.lastAbortedChild &&
      handoffs.every(({ child }) => child !== highest)
    ) {
      splitState.lastAbortedChild = highest
      splitState.untilMs = nowMs() + BACKOFF.longestMs
      // After an aborted split, force a new size measurement: a full shard cannot grow enough to trigger one.
      splitState.measuredAtBytes = undefined
    }
    return nowMs() >= splitState.untilMs ? splitState : undefined
  }
  const hasChanged = (splitState: SplitState, replica: Replica): boolean =>
    splitState.measuredAtBytes === undefined || splitState.bounds !== replica.bounds || hasGrown(splitState, replica)
  const hasGrown = ({ measuredAtBytes }: SplitState, { store }: Replica): boolean =>
    measuredAtBytes !== undefined && store.addedBytes - measuredAtBytes >= limitBytes * REMEASURE_FRACTION

  /** Samples a shard's keys, and requests a split if it is large. */
  const checkSize = (shard: SpaceRecord, replica: Replica, splitState: SplitState, ended: StepDone): void => {
    const { store, bounds } = replica
    if (bounds === undefined) return ended()
    // Right after a split, the parent shard does not count as growing: new keys may all go to its child.
    const isGrowing = splitState.bounds === bounds && hasGrown(splitState, replica)
    const sample = store.sample(bounds, () => world.random.fraction())
    const sizeBytes = Math.round(bytesOf(sample))
    const choice = sizeBytes >= limitBytes ? chooseSplitPoint(sample, isGrowing) : undefined
    // Hysteresis for the `folder-full` warning: the size is an estimate, and a borderline shard must not be reported
    // repeatedly.
    const isStillFull = choice === undefined && full.has(shard.number) && sizeBytes > limitBytes / IDLE_FACTOR
    setFull(shard, isStillFull || choice?.why === 'folder-full')
    const isIdle = !isGrowing && sizeBytes < limitBytes * IDLE_FACTOR
    splitState.bounds = bounds
    if (choice?.at === undefined || isIdle) {
      splitState.measuredAtBytes = store.addedBytes
      return ended()
    }
    return requestSplit(
      shard,
      replica,
      splitState,
      { at: choice.at, why: choice.why, sizes: { sizeBytes, limitBytes } },
      ended,
    )
  }

  const requestSplit = (
    shard: SpaceRecord,
    { store: { addedBytes } }: Replica,
    splitState: SplitState,
    { at, why, sizes }: { readonly at: Uint8Array; readonly why: SplitReason; readonly sizes: ShardSize },
    ended: StepDone,
  ): void => {
    world.diagnostics.log('info', 'part-grown', { part: shard.name, ...sizes, why })
    splits.cut({ name: spaceNameOf(shard), at, why }, undefined, nowMs() + settings.requestTimeoutMs, (result) => {
      if (result.ok) {
        splitState.measuredAtBytes = addedBytes
        splitState.failures = 0
        return ended()
      }
      const { code, message } = result.error
      world.diagnostics.log('info', 'part-not-cut', { part: shard.name, code, message })
      splitState.untilMs = nowMs() + jitteredBackoffMs(BACKOFF, splitState.failures++, world.random.fraction())
      return ended(result)
    })
  }

  const checkShards = (ended: StepDone): void => {
    const spaces = spacesOn(home.spaces(), member.self)
    const led = new Set<GroupId>()
    const inSplits = splittingShards(home.spaces())
    const hasRoom = inSplits.size < 2 * MAX_CONCURRENT_SPLITS
    let next = hasRoom ? undefined : ended
    for (const shard of spaces) {
      const replica = isOpenShard(shard) ? groups.get(shard.number) : undefined
      if (replica?.status().role !== 'leader') continue
      led.add(shard.number)
      if (next !== undefined || inSplits.has(shard.number) || shard.copies.some(({ state }) => state !== 'stays'))
        continue
      // Skip a shard with a CORRUPT alarm: its split would not start, and would block replica moves for ten minutes. A
      // NOSPACE alarm must not prevent a split.
      if (replica.alarms().some(({ alarm }) => alarm === ALARM_TYPE.corrupt)) continue
      const due = stateIfDue(shard, replica)
      if (due === undefined) continue
      // Measure or split only one shard per turn, to bound the delay for clients.
      if (hasChanged(due, replica)) next = () => checkSize(shard, replica, due, ended)
    }
    for (const number of states.keys()) if (!led.has(number)) states.delete(number)
    for (const number of full) if (!led.has(number)) setFull({ number, name: '' }, false)
    return next === undefined ? ended() : next()
  }
  // The auto-split task retries at a fixed interval, because each shard has its own backoff.
  const everyMs = settings.electionTimeoutMs
  tasks.begin({ name: 'cut-parts', everyMs, backoff: { firstMs: everyMs, longestMs: everyMs }, step: checkShards })
}

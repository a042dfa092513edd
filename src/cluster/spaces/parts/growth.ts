/**
 * Automatically splits large or hot shards. The shard's leader picks the split key and makes an ordinary split request.
 *
 * A shard is checked after it grows and after each split. One that has stopped growing, e.g. because new keys go to its
 * child, is split only if far over the limit.
 */
import type { GroupId } from '../../../platform/base/index.ts'
import { growingPauseMs } from '../../../platform/base/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import {
  bytesOf,
  chooseCut,
  isOpenPart,
  MAX_CUTS,
  partsInCuts,
  spaceNameOf,
} from '../../../replication/replica/index.ts'
import { quotaOf } from '../../member/index.ts'
import { ALARM_TYPE } from '../../../protocol/etcd/index.ts'
import type { CutReason, SpaceRecord } from '../../../protocol/wire/index.ts'
import type { EndStep } from '../../../platform/tasks/index.ts'
import type { SpaceKeeping } from '../keeping.ts'
import type { SpaceCuts } from './asked-cuts.ts'
import { createBusyParts } from './busy-parts.ts'

/** Cap on the split size: larger shards take too long to move. */
const LARGEST_BYTES = 1024 ** 3
/** A shard is rechecked after this fraction of the size limit was written. */
const STEP = 1 / 8
/** A shard that is not growing is split only if it exceeds the limit by this factor. */
const IDLE_FACTOR = 5 / 4
/** Backoff after a split fails to start. An aborted split waits the maximum. */
const PAUSES = { firstMs: 10_000, longestMs: 600_000 } as const

type PartHistory = {
  /** The shard's `addedBytes` at the last check, if any. */
  lookedAt: number | undefined
  /** The shard's key range at the last check. A split replaces this object. */
  bounds: Replica['bounds']
  /** Consecutive splits that failed to start. */
  failures: number
  untilMs: number
  /** The child shard of the last aborted split. */
  dropped: number
}

type PartSize = { readonly sizeBytes: number; readonly limitBytes: number }

const NO_HISTORY: PartHistory = { lookedAt: undefined, bounds: undefined, failures: 0, untilMs: 0, dropped: 0 }

/** Starts the periodic split task. */
export function cutLargeParts(keeping: SpaceKeeping, cuts: Pick<SpaceCuts, 'cut'>): void {
  const { member, home, served } = keeping
  const busy = createBusyParts(keeping)
  const { world, options, settings, groups, tasks } = member
  const limitBytes = options.tuning?.cutBytes ?? Math.min(quotaOf(options.quotaBytes) / 2, LARGEST_BYTES)
  const nowMs = (): number => world.clock.monotonicMs()
  const known = new Map<GroupId, PartHistory>()
  const full = new Set<GroupId>()

  const setFull = (part: SpaceRecord, isFull: boolean): void => {
    if (full.has(part.number) === isFull) return
    if (isFull) {
      full.add(part.number)
      const message = 'nearly everything is in one folder, which stays in one part: divide it into several folders'
      world.diagnostics.log('warn', 'folder-full', { part: part.name, message })
    } else full.delete(part.number)
    served.setFullFolders(Array.from(full))
  }

  /** The shard's split state, or undefined while it is backing off. */
  const dueOf = ({ number }: SpaceRecord, replica: Replica): PartHistory | undefined => {
    const one = known.get(number) ?? { ...NO_HISTORY }
    known.set(number, one)
    const { highest, running, gifts } = replica.cuts
    if (running === undefined && highest > one.dropped && gifts.every(({ heir }) => heir !== highest)) {
      one.dropped = highest
      one.untilMs = nowMs() + PAUSES.longestMs
      // Force a recheck: a full shard cannot grow enough to trigger one.
      one.lookedAt = undefined
    }
    return nowMs() >= one.untilMs ? one : undefined
  }
  const hasChanged = (one: PartHistory, replica: Replica): boolean =>
    one.lookedAt === undefined || one.bounds !== replica.bounds || hasGrown(one, replica)
  const hasGrown = ({ lookedAt }: PartHistory, { store }: Replica): boolean =>
    lookedAt !== undefined && store.addedBytes - lookedAt >= limitBytes * STEP

  /** Samples a shard's keys, and requests a split if it is large. */
  const judge = (part: SpaceRecord, replica: Replica, one: PartHistory, ended: EndStep): void => {
    const { store, bounds } = replica
    if (bounds === undefined) return ended()
    // Right after a split it is unknown whether the remainder still grows.
    const isGrowing = one.bounds === bounds && hasGrown(one, replica)
    const sample = store.sample(bounds, () => world.random.fraction())
    const sizeBytes = Math.round(bytesOf(sample))
    const choice = sizeBytes >= limitBytes ? chooseCut(sample, isGrowing) : undefined
    // Hysteresis: the size is an estimate, and a borderline shard must not be reported repeatedly.
    const isStillFull = choice === undefined && full.has(part.number) && sizeBytes > limitBytes / IDLE_FACTOR
    setFull(part, isStillFull || choice?.why === 'folder-full')
    const isIdle = !isGrowing && sizeBytes < limitBytes * IDLE_FACTOR
    one.bounds = bounds
    if (choice?.at === undefined || isIdle) {
      one.lookedAt = store.addedBytes
      return ended()
    }
    return ask(part, replica, one, { at: choice.at, why: choice.why, sizes: { sizeBytes, limitBytes } }, ended)
  }

  const ask = (
    part: SpaceRecord,
    { store: { addedBytes } }: Replica,
    one: PartHistory,
    { at, why, sizes }: { readonly at: Uint8Array; readonly why: CutReason; readonly sizes?: PartSize },
    ended: EndStep,
  ): void => {
    world.diagnostics.log('info', 'part-grown', { part: part.name, ...sizes, why })
    cuts.cut({ name: spaceNameOf(part), at, why }, undefined, nowMs() + settings.requestTimeoutMs, (result) => {
      if (result.ok) {
        one.lookedAt = addedBytes
        one.failures = 0
        return ended()
      }
      const { code, message } = result.error
      world.diagnostics.log('info', 'part-not-cut', { part: part.name, code, message })
      one.untilMs = nowMs() + growingPauseMs(PAUSES, one.failures++, world.random.fraction())
      return ended(result)
    })
  }

  const look = (ended: EndStep): void => {
    const spaces = home.spaces()
    const led = new Set<GroupId>()
    const inCuts = partsInCuts(spaces)
    const hasRoom = inCuts.size < 2 * MAX_CUTS
    let next = hasRoom ? undefined : ended
    for (const part of spaces) {
      const replica = isOpenPart(part) ? groups.get(part.number) : undefined
      if (replica?.status().role !== 'leader') continue
      led.add(part.number)
      // Write rates and history still include the split-off keys, so reset the hot-shard timer.
      if (inCuts.has(part.number)) busy.forget(part.number)
      if (next !== undefined || inCuts.has(part.number) || part.copies.some(({ state }) => state !== 'stays')) continue
      // Under a CORRUPT alarm the split would not start, and would block replica moves for ten minutes. NOSPACE must
      // not prevent a split.
      if (replica.alarms().some(({ alarm }) => alarm === ALARM_TYPE.corrupt)) continue
      const due = dueOf(part, replica)
      if (due === undefined) continue
      const at = hasChanged(due, replica) ? undefined : busy.cutOf(part, replica)
      // Check one shard per turn, to bound the delay for clients.
      if (at !== undefined) next = () => ask(part, replica, due, { at, why: 'load' }, ended)
      else if (hasChanged(due, replica)) next = () => judge(part, replica, due, ended)
    }
    for (const number of known.keys()) {
      if (led.has(number)) continue
      known.delete(number)
      busy.forget(number)
    }
    for (const part of spaces) if (!led.has(part.number)) setFull(part, false)
    return next === undefined ? ended() : next()
  }
  // No task-level backoff: each shard has its own.
  const everyMs = settings.electionTimeoutMs
  tasks.begin({ name: 'cut-parts', everyMs, pauses: { firstMs: everyMs, longestMs: everyMs }, step: look })
}

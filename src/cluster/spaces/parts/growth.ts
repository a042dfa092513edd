/**
 * Cuts parts of wide spaces that have become large or are written much, on the server that leads them. It asks for a
 * cut as a person would, and chooses the key by itself.
 *
 * A part is looked at once it has grown, and once after each cut. It is not cut because of its size alone unless it is
 * much too large: if a cut has led all new keys to another part, this one stays as it is.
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

/** Larger parts take too long to copy to another server. */
const LARGEST_BYTES = 1024 ** 3
/** A part is looked at again when it was written this share of the limit. */
const STEP = 1 / 8
/**
 * A part that has not grown since it was last looked at, or since this server leads it, is cut only if it is larger by
 * this factor.
 */
const IDLE_FACTOR = 5 / 4
/** The pauses after a cut that could not begin. The longest one also follows a cut that was given up. */
const PAUSES = { firstMs: 10_000, longestMs: 600_000 } as const

type PartHistory = {
  /** What the part had been written when it was last looked at. Undefined before the first time. */
  lookedAt: number | undefined
  /** What keys it had then. A cut replaces this object. */
  bounds: Replica['bounds']
  /** The number of cuts in a row that could not begin. */
  failures: number
  untilMs: number
  /** The last heir that never got its keys. */
  dropped: number
}

type PartSize = { readonly sizeBytes: number; readonly limitBytes: number }

const NO_HISTORY: PartHistory = { lookedAt: undefined, bounds: undefined, failures: 0, untilMs: 0, dropped: 0 }

/** Looks at parts regularly, for as long as the server runs. */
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

  /** Returns what is known of a part that may be looked at now, or undefined. */
  const dueOf = ({ number }: SpaceRecord, replica: Replica): PartHistory | undefined => {
    const one = known.get(number) ?? { ...NO_HISTORY }
    known.set(number, one)
    const { highest, running, gifts } = replica.cuts
    if (running === undefined && highest > one.dropped && gifts.every(({ heir }) => heir !== highest)) {
      one.dropped = highest
      one.untilMs = nowMs() + PAUSES.longestMs
      // It may be full, and then it cannot grow.
      one.lookedAt = undefined
    }
    return nowMs() >= one.untilMs ? one : undefined
  }
  const hasChanged = (one: PartHistory, replica: Replica): boolean =>
    one.lookedAt === undefined || one.bounds !== replica.bounds || hasGrown(one, replica)
  const hasGrown = ({ lookedAt }: PartHistory, { store }: Replica): boolean =>
    lookedAt !== undefined && store.addedBytes - lookedAt >= limitBytes * STEP

  /** Looks at the keys of a part, and asks for a cut if it is large. */
  const judge = (part: SpaceRecord, replica: Replica, one: PartHistory, ended: EndStep): void => {
    const { store, bounds } = replica
    if (bounds === undefined) return ended()
    // After a cut it is not known yet whether what is left still grows.
    const isGrowing = one.bounds === bounds && hasGrown(one, replica)
    const sample = store.sample(bounds, () => world.random.fraction())
    const sizeBytes = Math.round(bytesOf(sample))
    const choice = sizeBytes >= limitBytes ? chooseCut(sample, isGrowing) : undefined
    // The size is an estimate, so a part that is just about large must not be told again and again.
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
      // Until a while after a cut, the figures and the log still have the writes to the keys that are given away.
      if (inCuts.has(part.number)) busy.forget(part.number)
      if (next !== undefined || inCuts.has(part.number) || part.copies.some(({ state }) => state !== 'stays')) continue
      // The part would refuse to begin, and its copies could not move for ten minutes. A full part needs its cut all
      // the more.
      if (replica.alarms().some(({ alarm }) => alarm === ALARM_TYPE.corrupt)) continue
      const due = dueOf(part, replica)
      if (due === undefined) continue
      const at = hasChanged(due, replica) ? undefined : busy.cutOf(part, replica)
      // One part in each turn, so that clients do not wait for many of them.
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
  // Each part has pauses of its own after errors, and the others do not wait for it.
  const everyMs = settings.electionTimeoutMs
  tasks.begin({ name: 'cut-parts', everyMs, pauses: { firstMs: everyMs, longestMs: everyMs }, step: look })
}

/**
 * Compacts the oldest history of a space by itself if nobody has said how much to keep. It begins once the space uses
 * half of its quota, and each step removes the older half of what is left. So a store that is already full of history
 * when its servers are upgraded to this version is cleared as well.
 *
 * Deleted keys take time as well: a range passes the last record of each until history is compacted. So a space can
 * also say how many old changes it keeps at most, and those above are removed whatever room they take.
 *
 * The changes of the last minute stay until three quarters of the quota are used, because interrupted watches and reads
 * go on from there. Backups are not affected: they read a state that nobody can change.
 *
 * The leader proposes the compaction, which servers of every version know. Another server proposes it if the leader
 * lets its store grow, for instance because the leader runs an older version, or if writes on this server wait for
 * room.
 */
import type { Failure } from '../../../platform/base/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

/**
 * The part of the quota at which compaction begins, and the part at which it may also remove the last minute's history.
 */
const BEGIN = 1 / 2
const URGENT = 3 / 4
const RECENT_MS = 60_000
const LOOK_MS = 5_000
/** The shortest time between two checks while clients write. */
const LEAST_MS = 100
/** If everything was removed that may be removed, the next step waits until this part of the quota was written. */
const WORTH = 1 / 32
/** With fewer revisions than this, all of them are removed at once instead of half. */
const FEW = 64
/** How long another server waits for the leader to compact. */
const LEADER_FIRST_MS = 15_000

/** The part of the store that is used here. A snapshot replaces the store, so it is asked for each time. */
type Versions = {
  readonly revision: number
  readonly compactedRevision: number
  readonly addedBytes: number
}

export type HistoryHost = {
  readonly limitBytes: number
  /**
   * Once so many changes are older than a minute, they are removed also if there is room. Left out if only room counts.
   */
  readonly mostRevisions?: number
  readonly leads: () => boolean
  readonly store: () => Versions
  /** Returns how many bytes the space uses, or 0 if this server does not know. */
  readonly usedBytes: () => number
  readonly compact: (revision: number, done: (problem: Failure | undefined) => void) => void
  /** Calls back once this server's disk has nothing left of what a compaction at this revision hides. */
  readonly whenRemoved: (revision: number, callback: () => void) => void
}

export interface History {
  /** Checks whether it is time to compact. Call it when the space has grown. */
  look(): void
  /**
   * Begins to compact because writes wait for room, unless a compaction is under way. Returns whether one is now.
   * `isFull` says that the writes would be refused otherwise. Then even a small compaction is worth it, because
   * somebody may just have deleted what takes the room.
   */
  makeRoom(isFull?: boolean): boolean
  close(): void
}

export function createHistory(world: Pick<World, 'clock' | 'diagnostics'>, host: HistoryHost): History {
  const { clock, diagnostics } = world
  const { limitBytes, mostRevisions = Number.POSITIVE_INFINITY } = host
  /**
   * Revisions with the time at which they were the newest, the oldest first. The first one is older than RECENT_MS if
   * there is such a revision.
   */
  const noted: { readonly revision: number; readonly atMs: number }[] = []
  /** How much had been written when the last step removed everything that it was allowed to remove. */
  let clearedAt: { readonly addedBytes: number; readonly revision: number } | undefined
  let isBusy = false
  let isClosed = false
  let timer: Timer | undefined
  let aboveSinceMs: number | undefined
  let lookedMs = Number.NEGATIVE_INFINITY

  const note = (): void => {
    const atMs = clock.monotonicMs()
    noted.push({ revision: host.store().revision, atMs })
    while (noted.length > 1 && atMs - (noted[1]?.atMs ?? atMs) >= RECENT_MS) noted.shift()
  }

  /** Returns the newest revision that is older than a minute, or 0. */
  const newestOld = (): number => {
    const [first] = noted
    return first !== undefined && clock.monotonicMs() - first.atMs >= RECENT_MS ? first.revision : 0
  }
  const isLong = (): boolean => newestOld() - Math.max(1, host.store().compactedRevision) >= mostRevisions

  /** Returns the newest revision that may be compacted now. */
  const newestToGo = (usedBytes: number): number => {
    return usedBytes >= limitBytes * URGENT ? host.store().revision : newestOld()
  }

  /** Returns the revision for the next step, or undefined if nothing worth a step may be removed. */
  const nextTarget = (usedBytes: number, isFull: boolean): number | undefined => {
    const { revision, compactedRevision, addedBytes } = host.store()
    const to = newestToGo(usedBytes)
    const from = Math.max(1, compactedRevision)
    if (to <= from) return undefined
    if (isLong()) return newestOld()
    // A snapshot has replaced the store, whose counts then begin again.
    const isSame = clearedAt !== undefined && clearedAt.revision <= revision && clearedAt.addedBytes <= addedBytes
    if (!isFull && isSame && addedBytes - (clearedAt?.addedBytes ?? 0) < limitBytes * WORTH) return undefined
    const target = to - from <= FEW ? to : from + Math.ceil((to - from) / 2)
    clearedAt = target === to ? { addedBytes, revision } : undefined
    return target
  }

  /** Begins a step if there is one to do. Returns whether a step is under way. */
  const step = (isAsked: boolean, isFull: boolean = false): boolean => {
    if (isBusy || isClosed) return isBusy
    // The caller that asks for room has just counted the space, while the last reported size may be old.
    const usedBytes = Math.max(host.usedBytes(), isAsked ? limitBytes * URGENT : 0)
    if (usedBytes < limitBytes * BEGIN && !isLong()) {
      aboveSinceMs = undefined
      return false
    }
    const nowMs = clock.monotonicMs()
    aboveSinceMs ??= nowMs
    if (!host.leads() && !isAsked && nowMs - aboveSinceMs < LEADER_FIRST_MS) return false
    const target = nextTarget(usedBytes, isFull)
    if (target === undefined) return false
    isBusy = true
    const from = host.store().compactedRevision
    host.compact(target, (problem) => {
      if (problem !== undefined) {
        clearedAt = undefined
        isBusy = false
        return diagnostics.log('warn', 'history-not-cleared', {
          to: target,
          code: problem.code,
          message: problem.message,
        })
      }
      return host.whenRemoved(target, () => {
        isBusy = false
        if (isClosed) return
        aboveSinceMs = undefined
        const fields = { from: Math.max(1, from), to: target, usedBytes, usedAfterBytes: host.usedBytes(), limitBytes }
        diagnostics.log('info', 'history-cleared', fields)
        step(false)
      })
    })
    return true
  }

  const again = (): void => {
    timer = clock.setTimer(LOOK_MS, () => {
      note()
      step(false)
      again()
    })
  }
  note()
  again()
  return {
    look() {
      const nowMs = clock.monotonicMs()
      if (isBusy || nowMs - lookedMs < LEAST_MS) return
      lookedMs = nowMs
      step(false)
    },
    makeRoom: (isFull) => step(true, isFull),
    close() {
      isClosed = true
      timer?.cancel()
    },
  }
}

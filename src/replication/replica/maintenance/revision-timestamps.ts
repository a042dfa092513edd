/**
 * The leader periodically logs the cluster time, so that revisions get timestamps (mvcc/revision-metadata.ts).
 *
 * Guarantees: (1) at most one entry per second; (2) no entry without a new write, except a space's first; (3) an idle
 * turn costs a few comparisons.
 */
import type { Result, Term } from '../../../platform/base/index.ts'
import type { MvccStore } from '../../../storage/mvcc/index.ts'
import { encodeClockNote } from '../../../protocol/wire/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

const NOTE_EVERY_MS = 1_000

export type RevisionTimestampsContext = {
  readonly clock: World['clock']
  readonly store: () => Pick<MvccStore, 'notes' | 'revision'>
  /** Whether all servers support revision timestamps and the cluster time is known. */
  readonly mayNote: () => boolean
  readonly propose: (bytes: Uint8Array, done: (result: Result<unknown>) => void) => void
}

export interface RevisionTimestamps {
  /**
   * Proposes a timestamp if due. `leads` is this server's term as leader, or undefined until all earlier terms are
   * applied.
   */
  turn(leads: Term | undefined): void
  close(): void
}

export function createRevisionTimestamps({
  clock,
  store,
  mayNote,
  propose,
}: RevisionTimestampsContext): RevisionTimestamps {
  let term: Term | undefined
  let timer: Timer | undefined
  let isUnderWay = false
  let hasFailed = false

  const isMissing = (): boolean => {
    const { notes, revision } = store()
    return notes.newest !== revision
  }

  const note = (): void => {
    if (term === undefined || isUnderWay || !isMissing() || !mayNote()) return
    isUnderWay = true
    propose(encodeClockNote({ term }), (result) => {
      isUnderWay = false
      hasFailed = !result.ok
    })
  }

  return {
    turn(leads) {
      term = leads
      if (leads === undefined || timer !== undefined || isUnderWay || !isMissing()) return
      // Propose a space's first timestamp at once: only later revisions get a time. After a rejection wait for the
      // timer, or a leader with a hung disk would retry in a tight loop.
      if (store().notes.newest === undefined && !hasFailed) return note()
      timer = clock.setTimer(NOTE_EVERY_MS, () => {
        timer = undefined
        note()
      })
    },
    close: () => timer?.cancel(),
  }
}

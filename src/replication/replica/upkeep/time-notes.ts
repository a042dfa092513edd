/**
 * Lets the leader note the time, so that one can ask later when a revision was made (storage/mvcc/revision-notes.ts).
 *
 * Promises: (1) it notes the time at most once a second; (2) if nothing was written since the last note it writes
 * nothing, except for the very first note of a space; (3) a turn in which there is nothing to do costs a few
 * comparisons.
 */
import type { Result, Term } from '../../../platform/base/index.ts'
import type { MvccStore } from '../../../storage/mvcc/index.ts'
import { encodeClockNote } from '../../../protocol/wire/index.ts'
import type { Timer, World } from '../../../platform/world/index.ts'

const NOTE_EVERY_MS = 1_000

export type TimeNotesContext = {
  readonly clock: World['clock']
  readonly store: () => Pick<MvccStore, 'notes' | 'revision'>
  /** Whether all servers know such notes, and the cluster has a time. */
  readonly mayNote: () => boolean
  readonly propose: (bytes: Uint8Array, done: (result: Result<unknown>) => void) => void
}

export interface TimeNotes {
  /** `leads` is the term in which this server leads, or undefined until everything from before that term is applied. */
  turn(leads: Term | undefined): void
  close(): void
}

export function createTimeNotes({ clock, store, mayNote, propose }: TimeNotesContext): TimeNotes {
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
      // Only what comes after the first note has a time, so that one does not wait. After a refusal it does, because
      // each proposal leads to another turn, and a leader whose disk hangs may refuse them all.
      if (store().notes.newest === undefined && !hasFailed) return note()
      timer = clock.setTimer(NOTE_EVERY_MS, () => {
        timer = undefined
        note()
      })
    },
    close: () => timer?.cancel(),
  }
}

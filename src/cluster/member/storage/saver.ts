/**
 * Saves a small file again and again, one save at a time. Changes during a save share the next one, and each caller is
 * told once a save has ended that began after its change.
 */
import type { Done } from '../../../platform/base/index.ts'

export interface Saver {
  /** Saves the changed contents. `done` is called with the outcome. */
  request(done: Done<void>): void
  /** Calls back once nothing is being written. Only then the directory may be unlocked. */
  whenIdle(callback: () => void): void
}

export function createSaver(save: (done: Done<void>) => void): Saver {
  let isSaving = false
  let unsaved: Done<void>[] = []
  let whenIdle: (() => void) | undefined

  const run = (): void => {
    if (isSaving) return
    isSaving = true
    const covered = unsaved
    unsaved = []
    save((saved) => {
      isSaving = false
      for (const tell of covered) tell(saved)
      if (unsaved.length > 0) run()
      else whenIdle?.()
    })
  }

  return {
    request(done) {
      unsaved.push(done)
      run()
    },
    whenIdle(callback) {
      if (isSaving) whenIdle = callback
      else callback()
    },
  }
}

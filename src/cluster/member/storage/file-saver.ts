/** Serializes and coalesces saves of a small file. Each caller is notified by a save that started after its change. */
import type { Done } from '../../../platform/base/index.ts'

export interface Saver {
  /** Schedules a save of the file. `done` gets the result of the save. */
  request(done: Done<void>): void
  /** Calls back once no save is in progress, so that the data directory can be unlocked. */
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
      for (const callback of covered) callback(saved)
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

/** The file from which a server's scrubs resume after a restart. It is best effort: without it they start again. */
import { ok, text, utf8, type Done } from '../../platform/base/index.ts'
import { UNTIL_WOKEN, type StepDone, type Tasks } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { ScrubCounts } from '../../protocol/wire/index.ts'

const SAVE_EVERY_MS = 5_000
const MAX_BYTES = 65_536

/** Each `after` is the id of the last blob read in the current placement group. */
export type ScrubProgress = {
  /** The monthly cycle. `turn` counts the placement groups' turns since the Unix epoch. */
  cycle?: { readonly turn: number; readonly after: string }
  /** The last scrub on demand, and the requests that it answers. */
  requested?: { readonly ids: readonly string[]; readonly after: string; readonly counts: ScrubCounts }
}

export interface ScrubFile {
  load(done: (progress: ScrubProgress) => void): void
  /** Writes now, or within a few seconds. */
  save(progress: ScrubProgress): void
}

export function openScrubFile({ disk, checksum }: World, tasks: Tasks, path: string): ScrubFile {
  let unsaved: ScrubProgress | undefined
  let isIdle = true
  const write = (progress: ScrubProgress, done: Done<void>): void => {
    const json = utf8(JSON.stringify(progress))
    disk.replace(path, [utf8(`${checksum(json)}\n`), json], done)
  }
  const step = (done: StepDone): void => {
    const progress = unsaved
    unsaved = undefined
    isIdle = progress === undefined
    if (progress === undefined) return done(ok(), UNTIL_WOKEN)
    return write(progress, (written) => {
      if (!written.ok) unsaved ??= progress
      done(written, SAVE_EVERY_MS)
    })
  }
  const saving = tasks.begin({ name: 'save-scrub', everyMs: UNTIL_WOKEN, step })
  return {
    load: (done) =>
      disk.readWhole(path, MAX_BYTES, (read) => {
        const [sum, json = ''] = read.ok ? text(read.value).split('\n') : []
        done(json !== '' && sum === String(checksum(utf8(json))) ? (JSON.parse(json) as ScrubProgress) : {})
      }),
    save(progress) {
      unsaved = progress
      if (isIdle) saving.wake()
    },
  }
}

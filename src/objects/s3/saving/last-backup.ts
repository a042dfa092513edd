/**
 * The time of the last full backup. `skein backup --files` records it in the object metadata space, and every server
 * polls it, even one without a replica of that space.
 */
import type { Result } from '../../../platform/base/index.ts'
import { err, ok } from '../../../platform/base/index.ts'
import { decodeCreation, encodeCreation, LAST_BACKUP_KEY, putting, range } from '../../metadata/index.ts'
import type { FilesStore } from '../../metadata/index.ts'
import type { EndStep, Tasks } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { failureOf } from '../handlers.ts'
import type { Store } from '../store.ts'

const LOOK_MS = 60_000
/** Poll soon after startup: without the value, an alert would resolve and fire again a minute later. */
const FIRST_LOOK_MS = 5_000
const PATIENCE_MS = 15_000

type Clock = Pick<World, 'clock'>

/** Records a backup at cluster time, because the backup host's clock may be wrong. */
export function noteBackup({ clock }: Clock, store: Store, untilMs: number, done: (noted: Result<void>) => void): void {
  const success = [putting(LAST_BACKUP_KEY, encodeCreation({ createdMs: Math.floor(clock.wallMs()) }))]
  store.commit({ compare: [], success, failure: [] }, { untilMs }, (noted) =>
    done(noted.ok ? ok() : err(failureOf(noted.error))),
  )
}

/** Returns a getter for the time of the last backup, in Unix milliseconds, or undefined if there was none. */
export function readLastBackup(
  { clock }: Clock,
  tasks: Tasks,
  store: Pick<FilesStore, 'read'>,
  exists: () => boolean,
): () => number | undefined {
  let lastMs: number | undefined
  const step = (ended: EndStep): void => {
    if (!exists()) return ended()
    return store.read([range(LAST_BACKUP_KEY)], clock.monotonicMs() + PATIENCE_MS, (answers) => {
      if (!answers.ok) return ended(answers)
      const [found] = answers.value[0]?.kvs ?? []
      const record = found && decodeCreation(found.value)
      lastMs = record?.ok === true ? record.value.createdMs : undefined
      return ended(ok(), LOOK_MS)
    })
  }
  tasks.begin({ name: 'read-last-backup', everyMs: FIRST_LOOK_MS, step })
  return () => lastMs
}

/**
 * When the last backup of everything was made. `skein backup --files` tells it to one server, and every server reads it
 * from the space for files, so that each of them can say so, also one without a copy of that space.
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
/**
 * A server that has just started looks earlier. Without its answer an alert would end, and begin anew a minute later.
 */
const FIRST_LOOK_MS = 5_000
const PATIENCE_MS = 15_000

type Clock = Pick<World, 'clock'>

/** The time is that of the cluster, because the machine that makes backups may have a wrong clock. */
export function noteBackup({ clock }: Clock, store: Store, untilMs: number, done: (noted: Result<void>) => void): void {
  const success = [putting(LAST_BACKUP_KEY, encodeCreation({ createdMs: Math.floor(clock.wallMs()) }))]
  store.commit({ compare: [], success, failure: [] }, { untilMs }, (noted) =>
    done(noted.ok ? ok() : err(failureOf(noted.error))),
  )
}

/**
 * Returns a function that says when the last backup was made, in milliseconds since 1970-01-01 UTC, or undefined if
 * there was none.
 */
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

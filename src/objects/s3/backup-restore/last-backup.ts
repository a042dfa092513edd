/**
 * The time of the last full backup. `skein backup create` records it in the object metadata space, and every server
 * polls it, even one without a replica of that space.
 */
import { err, ok, type Result } from '../../../platform/base/index.ts'
import { LAST_BACKUP_KEY, putOp, range } from '../../metadata/index.ts'
import type { MetadataStore } from '../../metadata/index.ts'
import type { StepDone, Tasks } from '../../../platform/tasks/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { NOTE_BACKUP_REQUEST, type NoteBackupRequest } from '../../../protocol/wire/index.ts'
import { failureOf } from '../admin-handlers.ts'
import type { Store } from '../store.ts'

const POLL_MS = 60_000
/**
 * Read the last backup's time soon after startup: while it is unknown, a backup alert would resolve and fire again a
 * minute later.
 */
const FIRST_POLL_MS = 5_000
const TIMEOUT_MS = 15_000

type Clock = Pick<World, 'clock'>

/** Records a backup at cluster time, because the backup host's clock may be wrong. A restore gives an earlier `madeMs`. */
export function recordBackup(
  { clock }: Clock,
  store: Store,
  { madeMs, lacksInstant, untilMs }: NoteBackupRequest & { readonly untilMs: number },
  done: (recorded: Result<NoteBackupRequest>) => void,
): void {
  const nowMs = Math.floor(clock.wallMs())
  const createdMs = madeMs > 0 ? Math.min(madeMs, nowMs) : nowMs
  const backup = { madeMs: createdMs, lacksInstant }
  // Servers before 0.9.0 read only the time, and skip the other field.
  const success = [putOp(LAST_BACKUP_KEY, NOTE_BACKUP_REQUEST.encode(backup))]
  store.commit({ compare: [], success, failure: [] }, { untilMs }, (recorded) =>
    done(recorded.ok ? ok(backup) : err(failureOf(recorded.error))),
  )
}

export type LastBackup = {
  /** Undefined if there was none. */
  readonly get: () => NoteBackupRequest | undefined
  /** For the server that has recorded one, so that monitoring need not wait for the next poll. */
  readonly set: (backup: NoteBackupRequest) => void
}

export function readLastBackup(
  { clock }: Clock,
  tasks: Tasks,
  store: Pick<MetadataStore, 'read'>,
  exists: () => boolean,
): LastBackup {
  let last: NoteBackupRequest | undefined
  const step = (ended: StepDone): void => {
    if (!exists()) return ended()
    return store.read([range(LAST_BACKUP_KEY)], clock.monotonicMs() + TIMEOUT_MS, (responses) => {
      if (!responses.ok) return ended(responses)
      const [found] = responses.value[0]?.kvs ?? []
      const record = found && NOTE_BACKUP_REQUEST.decode(found.value)
      last = record?.ok === true ? record.value : undefined
      return ended(ok(), POLL_MS)
    })
  }
  tasks.begin({ name: 'read-last-backup', everyMs: FIRST_POLL_MS, step })
  return { get: () => last, set: (backup) => void (last = backup) }
}

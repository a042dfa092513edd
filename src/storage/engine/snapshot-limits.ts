/** Limits an engine's open snapshots, each of which keeps pages from being reused. */
import { err, failure, ok, type Result } from '../../platform/base/index.ts'

const MAX_SNAPSHOTS = 4
/** Backup sessions open theirs within moments of each other, so these keep mostly the same pages. */
const MAX_SESSION_SNAPSHOTS = 2_048

export class SnapshotLimits {
  readonly #open = { ordinary: new Set<object>(), session: new Set<object>() }

  /** Counts a new snapshot, and returns an idempotent function that closes it. See `Engine.openSnapshot` for `max`. */
  admit(max: number | 'session' = MAX_SNAPSHOTS): Result<() => void> {
    const open = max === 'session' ? this.#open.session : this.#open.ordinary
    const limit = max === 'session' ? MAX_SESSION_SNAPSHOTS : MAX_SNAPSHOTS
    if (open.size >= (max === 'session' ? limit : max))
      return err(failure('too-many-requests', `${open.size} engine snapshots are open, the limit is ${limit}`))
    const snapshot = {}
    open.add(snapshot)
    return ok(() => void open.delete(snapshot))
  }
}

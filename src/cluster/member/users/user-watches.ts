/**
 * Restricts watches to keys that their user may read. When users or roles change, the sink cancels forbidden watches
 * before any event applied with that change is delivered.
 */
import { err } from '../../../platform/base/index.ts'
import type { Replica, WatchStream } from '../../../replication/replica/index.ts'
import type { Watching } from '../requests.ts'
import type { Caller, Credentials, Users } from './users.ts'

export function watchAs(
  users: Users,
  replica: Pick<Replica, 'onAuth'>,
  by: Credentials,
  sink: Watching,
  stream: WatchStream,
): WatchStream {
  /** The user who owns this watch stream, resolved when a watch is created. */
  let caller: Caller | undefined
  const stopListening = replica.onAuth(() => sink.onRights((keys) => users.refusalToContinue(caller, keys)))
  return {
    create(spec) {
      const refusal = users.refusalOfRead(by, spec)
      if (refusal !== undefined) return err(refusal)
      const found = users.callerOf(by)
      if (found.ok) caller = found.value
      return stream.create(spec)
    },
    cancel: (watchId) => stream.cancel(watchId),
    isSynced: (watchId) => stream.isSynced(watchId),
    whenSynced: (minRevision) => stream.whenSynced(minRevision),
    resume: (hasRest) => stream.resume(hasRest),
    close() {
      stopListening()
      stream.close()
    },
  }
}

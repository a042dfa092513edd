/**
 * Restricts watches to keys that their user may read. When users or roles change, the sink cancels forbidden watches
 * before any event applied with that change is delivered.
 */
import { err } from '../../../platform/base/index.ts'
import type { Replica, WatchStream } from '../../../replication/replica/index.ts'
import type { WatchCallbacks } from '../requests.ts'
import type { Caller, Credentials, Users } from './users.ts'

export function watchAs(
  users: Users,
  onAuth: Replica['onAuth'],
  credentials: Credentials,
  sink: WatchCallbacks,
  stream: WatchStream,
): WatchStream {
  /** The user who owns this watch stream, resolved when a watch is created. */
  let caller: Caller | undefined
  const stopListening = onAuth(() => sink.onPermissions((keys) => users.refusalToContinue(caller, keys)))
  return {
    create(spec) {
      const refusal = users.refusalOfRead(credentials, spec)
      if (refusal !== undefined) return err(refusal)
      const authenticated = users.callerOf(credentials)
      if (authenticated.ok) caller = authenticated.value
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

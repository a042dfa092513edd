/**
 * Restricts watches to the keys that their user may read. When users or roles change, the owner of the stream is asked
 * to end the watches that are not allowed any more. That happens before the stream is told anything that was applied
 * together with the change.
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
  /** The caller of all watches of the stream. It is looked up when the first watch is made. */
  let caller: Caller | undefined
  const stopListening = replica.onAuth(() => sink.onRights((keys) => users.refusalToGoOn(caller, keys)))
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
    whenSynced: () => stream.whenSynced(),
    resume: (hasRest) => stream.resume(hasRest),
    close() {
      stopListening()
      stream.close()
    },
  }
}

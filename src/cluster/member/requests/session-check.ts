/**
 * Rejects writes with stale client sessions, which deduplicate retries. A session id embeds the space's generation and
 * a log index. With another generation, a deleted space of the same name may already have applied the write. An index
 * that the log never reached means that the space was restored from a backup.
 */
import { failure, memoize, type ClusterId, type Failure } from '../../../platform/base/index.ts'
import type { Replica } from '../../../replication/replica/index.ts'
import { generationInSessionId, positionInSessionId, type ClientSession } from '../../../protocol/wire/index.ts'

export type SessionCheck = (
  session: ClientSession | undefined,
  deadlineMs: number,
  done: (refusal: Failure | undefined) => void,
) => void

const partsOf = memoize((id: Uint8Array) => ({
  generation: generationInSessionId(id),
  position: positionInSessionId(id) ?? 0,
}))

export function createSessionCheck(
  appliedIndex: () => number,
  replica: Pick<Replica, 'linearizable'>,
  generation: ClusterId,
): SessionCheck {
  return (session, deadlineMs, done) => {
    if (session === undefined) return done(undefined)
    const { generation: sessionGeneration, position } = partsOf(session.id)
    if (sessionGeneration === undefined) return done(undefined)
    if (sessionGeneration !== generation)
      return done(staleSession('it was opened in another space, or in an earlier one of the same name'))
    const isReached = (): boolean => position <= appliedIndex()
    if (isReached()) return done(undefined)
    // The session's log index is not applied here yet. It may come from a server that is further ahead, so catch up
    // before rejecting it.
    return replica.linearizable(deadlineMs, (confirmed) => {
      if (!confirmed.ok) done(failure('no-leader', confirmed.error.message))
      else
        done(
          isReached()
            ? undefined
            : staleSession(
                `its id names the log index ${position}, which this space has not reached, as after a restore`,
              ),
        )
    })
  }
}

function staleSession(why: string): Failure {
  return failure('session-stale', `the client session of the write does not belong to this space: ${why}`)
}

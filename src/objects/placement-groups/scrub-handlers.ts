/** The RPCs of a scrub on demand: a client asks one server, which passes the request on to all. */
import { toStatus } from '../../api/etcd/index.ts'
import type { UnaryHandler } from '../../api/listener/index.ts'
import type { AddressedServer } from '../../cluster/placement/index.ts'
import { err, failure, whenAll, type Done, type MemberId, type Result } from '../../platform/base/index.ts'
import type { ScrubRequest, ServerScrub } from '../../protocol/wire/index.ts'
import { NOTHING_SCRUBBED, SCRUB_REQUEST, SCRUB_RESPONSE, SERVER_SCRUB } from '../../protocol/wire/index.ts'
import type { Peers } from './peer-client.ts'

export type ScrubHandlersContext = {
  readonly self: MemberId
  readonly places: () => readonly AddressedServer[]
  readonly isServer: (token: string | undefined) => boolean
  /** Whether the object metadata space exists. */
  readonly exists: () => boolean
  readonly peers: Pick<Peers, 'scrub'>
  readonly scrubHere: (id: string, done: Done<ServerScrub>) => void
}

const NOT_A_PEER = failure('permission-denied', 'only servers of this cluster may ask one server for a scrub')
const AWAY = err(failure('unreachable', 'it is unreachable'))

/** The id is stored, and so is bounded. */
function requestIn(message: Uint8Array): Result<ScrubRequest> {
  const request = SCRUB_REQUEST.decode(message)
  if (!request.ok || /^[0-9a-f]{16}$/.test(request.value.id)) return request
  return err(failure('invalid-request', 'the id of a scrub must have 16 hex digits'))
}

export const serverScrubHandler =
  ({ isServer, scrubHere }: ScrubHandlersContext): UnaryHandler =>
  (message, call) => {
    const request = isServer(call.metadata.get('token')) ? requestIn(message) : err(NOT_A_PEER)
    if (!request.ok) return call.fail(toStatus(request.error))
    return scrubHere(request.value.id, (status) =>
      status.ok ? call.respond([SERVER_SCRUB.encode(status.value)]) : call.fail(toStatus(status.error)),
    )
  }

/** The caller must be authorized, after a read barrier. */
export const clusterScrubHandler =
  ({ self, places, exists, peers, scrubHere }: ScrubHandlersContext): UnaryHandler =>
  (message, call) => {
    const request = requestIn(message)
    if (!request.ok) return call.fail(toStatus(request.error))
    const asked = exists() ? places() : []
    const servers: ServerScrub[] = []
    const onAnswer = whenAll(asked.length, () => call.respond([SCRUB_RESPONSE.encode({ servers })]))
    for (const [at, { server, address, awayMs }] of asked.entries()) {
      const done: Done<ServerScrub> = (status) => {
        servers[at] = status.ok ? status.value : { ...NOTHING_SCRUBBED, memberId: server, error: status.error.message }
        onAnswer()
      }
      if (server === self) scrubHere(request.value.id, done)
      else if (address === undefined || awayMs > 0) done(AWAY)
      else peers.scrub(address, request.value, done)
    }
    return undefined
  }

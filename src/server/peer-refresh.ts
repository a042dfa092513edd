/**
 * Makes a peer bring its catalogue up to date, by asking for a space that cannot exist: a server responds with
 * `space-unknown` only after a linearizable read.
 */
import type { RefreshPeer, Spaces } from '../cluster/spaces/index.ts'
import { FORWARDED_METADATA, SHARDS_REQUEST, SPACE_PATHS } from '../protocol/wire/index.ts'
import type { Pool } from './connection-pool.ts'

export function createPeerRefresh(pool: Pool, spaces: Pick<Spaces, 'serverToken'>): RefreshPeer {
  const message = SHARDS_REQUEST.encode({ name: '', fresh: true })
  return ({ id, address }, deadlineMs, onRefreshed) => {
    // A data server would pass an unmarked call on to a home server.
    const headers = new Map([
      [FORWARDED_METADATA, '1'],
      ['token', spaces.serverToken()],
    ])
    const { connection, release } = pool.borrow(address)
    connection.call(
      // Another member may have taken over the address.
      {
        path: SPACE_PATHS.parts,
        metadata: (peer) => (peer?.memberId === id ? headers : undefined),
        message,
        deadlineMs,
      },
      ({ status }) => {
        release()
        if (status.metadata?.get('skein-code') === 'space-unknown') onRefreshed()
      },
    )
  }
}

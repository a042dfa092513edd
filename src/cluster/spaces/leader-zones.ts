/** Sets a strong space's preferred leader zone. The catalogue stores it, and leader-rebalancer.ts moves the leader. */
import { err, failure, ok, type Failure, type Result } from '../../platform/base/index.ts'
import type { ClientSession, LeadSpaceRequest, SpaceRecord, SpaceView } from '../../protocol/wire/index.ts'
import type { Levels, Metadata } from '../member/index.ts'
import { shardRequiredError, type ChangeCatalogue } from './placement-requests.ts'
import type { ReplicaLocations } from './replica-locations.ts'

export interface SpaceZones {
  /**
   * Sets the preferred leader zone; empty means any. Errors: space-unknown, space-kind, invalid-request (no replica
   * there), unimplemented, and those of any write.
   */
  lead(
    ask: LeadSpaceRequest,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: (result: Result<SpaceView>) => void,
  ): void
}

export type SpaceZonesContext = {
  readonly home: Pick<Metadata, 'spaces' | 'linearizable'>
  readonly served: Pick<ReplicaLocations, 'siteOf' | 'hasSite'>
  readonly levels: Pick<Levels, 'need'>
  /** Caps a deadline by the server's request timeout. */
  readonly limit: (deadlineMs: number) => number
  readonly change: ChangeCatalogue
}

export function createSpaceZones({ home, served, levels, limit, change }: SpaceZonesContext): SpaceZones {
  const find = ({ name, zone }: LeadSpaceRequest): Result<SpaceRecord> => {
    const space = home.spaces().find((one) => one.name === name)
    if (space === undefined)
      return err(name === 'default' ? ofDefault() : (shardRequiredError(name, home.spaces()) ?? unknown(name)))
    if (space.kind === 'available')
      return err(failure('space-kind', `the space ${name} is available, and has no leader`))
    const servers = space.copies.flatMap(({ server, state }) => (state === 'leaving' ? [] : server))
    const zones = servers.map((server) => served.siteOf(server).zone)
    // Accept a zone with no known replica if one of the replicas' servers has not announced its zone yet.
    if (zone === '' || zones.includes(zone) || !servers.every(served.hasSite)) return ok(space)
    const known = [...new Set(zones)].filter((one) => one !== '')
    const where = known.length === 0 ? 'their servers were started without --zone' : `they are in ${known.join(', ')}`
    const way = 'move a replica there with skein space move'
    return err(
      failure('invalid-request', `no replica of ${name} is in the zone ${JSON.stringify(zone)}: ${where}; ${way}`),
    )
  }

  return {
    lead: (ask, session, deadlineMs, done) =>
      home.linearizable(limit(deadlineMs), (fresh) => {
        const space = fresh.ok ? find(ask) : fresh
        if (!space.ok) return done(space)
        const { number } = space.value
        return levels.need('zones', deadlineMs, (allowed) =>
          allowed.ok ? change({ type: 'lead', number, zone: ask.zone }, session, deadlineMs, done) : done(allowed),
        )
      }),
  }
}

const unknown = (name: string): Failure => failure('space-unknown', `there is no space ${JSON.stringify(name)}`)

function ofDefault(): Failure {
  const way = "etcd's MoveLeader moves it once: etcdctl move-leader MEMBER-ID"
  return failure('invalid-request', `the leader of the space default cannot be kept in a zone; ${way}`)
}

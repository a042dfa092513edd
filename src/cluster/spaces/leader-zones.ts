/** Sets a strong space's preferred leader zone. The catalogue stores it, and leader-rebalancer.ts moves the leader. */
import { err, failure, ok, type Failure, type Result } from '../../platform/base/index.ts'
import type { ClientSession, LeadSpaceRequest, SpaceRecord, SpaceView } from '../../protocol/wire/index.ts'
import type { Metadata } from '../member/index.ts'
import { shardRequiredError, type ChangeCatalogue } from './placement-requests.ts'
import type { ReplicaLocations } from './replica-locations.ts'

export interface SpaceZones {
  /**
   * Sets the preferred leader zone; empty means any. Errors: space-unknown, space-kind, invalid-request (no replica
   * there), unimplemented, and those of any write.
   */
  lead(
    request: LeadSpaceRequest,
    session: ClientSession | undefined,
    deadlineMs: number,
    done: (result: Result<SpaceView>) => void,
  ): void
}

export type SpaceZonesContext = {
  readonly home: Pick<Metadata, 'spaces' | 'linearizable'>
  readonly served: Pick<ReplicaLocations, 'siteOf' | 'hasSite'>
  /** Caps a deadline by the server's request timeout. */
  readonly limit: (deadlineMs: number) => number
  readonly change: ChangeCatalogue
}

export function createSpaceZones({ home, served, limit, change }: SpaceZonesContext): SpaceZones {
  const find = ({ name, zone }: LeadSpaceRequest): Result<SpaceRecord> => {
    const space = home.spaces().find((space) => space.name === name)
    if (space === undefined)
      return err(
        name === 'default' ? defaultSpaceFailure() : (shardRequiredError(name, home.spaces()) ?? unknownSpace(name)),
      )
    if (space.kind === 'available')
      return err(failure('space-kind', `cannot set a leader zone: the space ${name} is available, and has no leader`))
    const servers = space.copies.flatMap(({ server, state }) => (state === 'leaving' ? [] : server))
    const zones = servers.map((server) => served.siteOf(server).zone)
    // Accept a zone with no known replica if one of the replicas' servers has not announced its zone yet.
    if (zone === '' || zones.includes(zone) || !servers.every(served.hasSite)) return ok(space)
    const knownZones = [...new Set(zones)].filter((candidate) => candidate !== '').toSorted()
    const zonesText =
      knownZones.length === 0 ? 'their servers were started without --zone' : `they are in ${knownZones.join(', ')}`
    const advice = 'move a replica there with skein space move'
    return err(
      failure(
        'invalid-request',
        `no replica of ${name} is in the zone ${JSON.stringify(zone)}: ${zonesText}; ${advice}`,
      ),
    )
  }

  return {
    lead: (request, session, deadlineMs, done) =>
      home.linearizable(limit(deadlineMs), (barrier) => {
        const space = barrier.ok ? find(request) : barrier
        if (!space.ok) return done(space)
        const { number } = space.value
        return change({ type: 'lead', number, zone: request.zone }, session, deadlineMs, done)
      }),
  }
}

const unknownSpace = (name: string): Failure => failure('space-unknown', `there is no space ${JSON.stringify(name)}`)

function defaultSpaceFailure(): Failure {
  const advice = "etcd's MoveLeader moves it once: etcdctl move-leader MEMBER-ID"
  return failure('invalid-request', `the leader of the space default cannot be kept in a zone; ${advice}`)
}

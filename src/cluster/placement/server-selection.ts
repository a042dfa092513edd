/**
 * Chooses servers for replicas: prefers a zone and machine that the space's other replicas do not use, then the server
 * with the fewest replicas.
 */
import type { MemberId } from '../../platform/base/index.ts'
import { memberId } from '../../platform/base/index.ts'
import type { SpaceRecord } from '../../protocol/wire/index.ts'
import { MAX_LISTED_REPLICAS } from '../../protocol/wire/index.ts'
import type { Address, World } from '../../platform/world/index.ts'
import type { ReplicaList } from './replica-lifecycle.ts'
import type { Loads } from './server-load.ts'

/** A server's status and failure domain, as input to replica placement. */
export type PlacementServer = {
  readonly server: MemberId
  /** How long the server has been unreachable, in milliseconds. 0 if it can be reached. */
  readonly awayMs: number
  /** An operator has asked to move all replicas off this server. */
  readonly isDrained: boolean
  /** True if the server's disk is full: existing replicas stay, but no new one can catch up there. */
  readonly isFull: boolean
  /**
   * The server's failure domains. Empty if not configured; servers with an empty name do not count as sharing a domain.
   */
  readonly zone: string
  readonly machine: string
}

/** A server and its address, if it has announced one. */
export type AddressedServer = PlacementServer & { readonly address: Address | undefined }

type Load = Loads['of']

/** Draws a random non-zero 64-bit replica id, so that ids are effectively unique. */
export function randomReplicaId({ random }: Pick<World, 'random'>): MemberId {
  const bytes = random.bytes(8)
  const drawn = new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(0)
  return memberId(drawn === 0n ? 1n : drawn)
}

/**
 * Chooses servers for a new space's replicas, preferred leader first. Returns fewer than `wanted` in a small cluster.
 */
export function placeNew(
  wanted: number,
  sites: readonly PlacementServer[],
  spaces: readonly Pick<SpaceRecord, 'copies'>[],
): readonly MemberId[] {
  const { copies, firsts } = countReplicas(spaces)
  const chosen: PlacementServer[] = []
  while (chosen.length < wanted) {
    const eligible = sites.filter((site) => !site.isDrained && !chosen.includes(site))
    const best = [...eligible].sort((a, b) => penalty(a) - penalty(b) || compare(a, b, chosen, copies))[0]
    if (best === undefined) break
    chosen.push(best)
  }
  return chosen
    .sort((a, b) => penalty(a) - penalty(b) || firsts(a.server) - firsts(b.server) || compareIds(a.server, b.server))
    .map(({ server }) => server)
}

/** Placement penalty: an unreachable or full server is chosen last, both for a replica and as initial leader. */
const penalty = ({ awayMs, isFull }: PlacementServer): number => (awayMs > 0 ? 2 : isFull ? 1 : 0)

/** Whether the server can take a replica of the space: it never holds two, even during a move. */
export const canHostReplica = (server: MemberId, copies: ReplicaList, mayReturn: boolean = false): boolean =>
  copies.every((copy) => copy.server !== server || (mayReturn && copy.state === 'leaving'))

/**
 * Returns the best server for another replica. A server that can take back its leaving replica already has the data and
 * counts as unloaded, unless that replica left a full disk and so was never complete.
 */
export function chooseServerFor(
  { number, copies }: SpaceRecord,
  staying: ReplicaList,
  { sites, mayReturn = false }: { readonly sites: readonly PlacementServer[]; readonly mayReturn?: boolean },
  loads: Loads,
): MemberId | undefined {
  const others = sites.filter(({ server }) => staying.some((copy) => copy.server === server))
  const hasData = (server: MemberId): boolean =>
    copies.some((copy) => copy.server === server && copy.state === 'leaving' && copy.reason !== 'full')
  const eligible = sites.filter(
    ({ server, awayMs, isDrained, isFull }) =>
      awayMs === 0 &&
      !isDrained &&
      !isFull &&
      canHostReplica(server, copies, mayReturn) &&
      (hasData(server) || loads.fits(server, number)),
  )
  const work: Load = (server) => (hasData(server) ? 0 : loads.of(server))
  return [...eligible].sort((a, b) => compare(a, b, others, work))[0]?.server
}

function compare(a: PlacementServer, b: PlacementServer, others: readonly PlacementServer[], load: Load): number {
  return (
    failureDomainOverlap(a, others) - failureDomainOverlap(b, others) ||
    load(a.server) - load(b.server) ||
    compareIds(a.server, b.server)
  )
}

/**
 * Scores how many of the space's replicas share a failure domain with `site`. A shared machine outweighs any number of
 * shared zones.
 */
export function failureDomainOverlap(site: PlacementServer, others: readonly PlacementServer[]): number {
  const inZone = others.filter(({ zone }) => zone !== '' && zone === site.zone).length
  const onMachine = others.filter(({ machine }) => machine !== '' && machine === site.machine).length
  return onMachine * (MAX_LISTED_REPLICAS + 1) + inZone
}

/**
 * Counts each server's non-leaving replicas and initial leaderships. Avoids temporary arrays, as it runs once for each
 * of 256 placement groups.
 */
function countReplicas(spaces: readonly Pick<SpaceRecord, 'copies'>[]): {
  readonly copies: Load
  readonly firsts: Load
} {
  const counts = new Map<MemberId, { copies: number; firsts: number }>()
  for (const { copies } of spaces)
    for (const copy of copies) {
      let count = counts.get(copy.server)
      if (count === undefined) counts.set(copy.server, (count = { copies: 0, firsts: 0 }))
      if (copy.state !== 'leaving') count.copies++
      if (copy === copies[0]) count.firsts++
    }
  return { copies: (server) => counts.get(server)?.copies ?? 0, firsts: (server) => counts.get(server)?.firsts ?? 0 }
}

export const compareIds = (a: MemberId, b: MemberId): number => (a < b ? -1 : a > b ? 1 : 0)

/**
 * Chooses servers for replicas: prefers a zone and machine that the space's other replicas do not use, then the server
 * with the fewest replicas.
 */
import type { MemberId } from '../../platform/base/index.ts'
import { memberId, memoize } from '../../platform/base/index.ts'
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

const MACHINE_WEIGHT = MAX_LISTED_REPLICAS + 1
/** An unusable server is worse than any sharing of failure domains. */
const PENALTY_WEIGHT = MACHINE_WEIGHT ** 2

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
  return createPlacer(sites, spaces)(wanted)
}

/** Like `placeNew` for many spaces in a row: each call counts the replicas that earlier calls placed. */
export function createPlacer(
  sites: readonly PlacementServer[],
  spaces: readonly Pick<SpaceRecord, 'copies'>[],
): (wanted: number) => readonly MemberId[] {
  const counts = new Map(
    sites.filter(({ isDrained }) => !isDrained).map((site) => [site.server, { site, replicas: 0, firsts: 0 }]),
  )
  for (const { copies } of spaces)
    for (const copy of copies) {
      const count = counts.get(copy.server)
      if (count !== undefined && copy.state !== 'leaving') count.replicas++
      if (count !== undefined && copy === copies[0]) count.firsts++
    }
  const candidates = [...counts.values()].sort((a, b) => compareIds(a.site.server, b.site.server))
  return (wanted) => {
    const chosen: typeof candidates = []
    while (chosen.length < wanted) {
      const others = chosen.map(({ site }) => site)
      let best: (typeof candidates)[number] | undefined
      let bestCost = Infinity
      for (const one of candidates) {
        const cost = penalty(one.site) * PENALTY_WEIGHT + failureDomainOverlap(one.site, others)
        if (cost > bestCost || (cost === bestCost && one.replicas >= (best?.replicas ?? 0)) || chosen.includes(one))
          continue
        best = one
        bestCost = cost
      }
      if (best === undefined) break
      chosen.push(best)
    }
    chosen.sort(
      (a, b) => penalty(a.site) - penalty(b.site) || a.firsts - b.firsts || compareIds(a.site.server, b.site.server),
    )
    for (const one of chosen) one.replicas++
    if (chosen[0] !== undefined) chosen[0].firsts++
    return chosen.map(({ site }) => site.server)
  }
}

function minBy<T>(all: readonly T[], compare: (a: T, b: T) => number): T | undefined {
  return all.length === 0 ? undefined : all.reduce((best, one) => (compare(one, best) < 0 ? one : best))
}

const sitesById = memoize((sites: readonly PlacementServer[]) => new Map(sites.map((site) => [site.server, site])))

export const siteOf = (sites: readonly PlacementServer[], server: MemberId): PlacementServer | undefined =>
  sitesById(sites).get(server)

/** The servers of these replicas, without those that have left the cluster. */
export function sitesOf(sites: readonly PlacementServer[], copies: ReplicaList): readonly PlacementServer[] {
  const byId = sitesById(sites)
  const found = copies.map(({ server }) => byId.get(server))
  return found.every((site) => site !== undefined) ? found : found.filter((site) => site !== undefined)
}

/** The servers that can take a new replica now. */
const openSites = memoize((sites: readonly PlacementServer[]) =>
  sites.filter(({ awayMs, isDrained, isFull }) => awayMs === 0 && !isDrained && !isFull),
)

const openDomains = memoize((sites: readonly PlacementServer[]) => ({
  zone: [...new Set(openSites(sites).map(({ zone }) => zone))],
  machine: [...new Set(openSites(sites).map(({ machine }) => machine))],
}))

/**
 * A lower bound of `failureDomainOverlap` over the servers that can take a replica. It spares a search of all servers
 * for each space, if there are fewer zones or machines than replicas.
 */
export function leastOverlap(sites: readonly PlacementServer[], others: readonly PlacementServer[]): number {
  const { zone, machine } = openDomains(sites)
  return fewestIn(others, 'machine', machine) * MACHINE_WEIGHT + fewestIn(others, 'zone', zone)
}

function fewestIn(others: readonly PlacementServer[], domain: 'zone' | 'machine', names: readonly string[]): number {
  if (names.length > others.length) return 0
  let fewest = others.length
  for (const name of names) fewest = Math.min(fewest, countIn(others, domain, name))
  return fewest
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
  const others = sitesOf(sites, staying)
  const hasData = (server: MemberId): boolean =>
    copies.some((copy) => copy.server === server && copy.state === 'leaving' && copy.reason !== 'full')
  const candidates = openSites(sites)
    .filter(
      ({ server }) => canHostReplica(server, copies, mayReturn) && (hasData(server) || loads.fits(server, number)),
    )
    .map((site) => ({
      server: site.server,
      overlap: failureDomainOverlap(site, others),
      work: hasData(site.server) ? 0 : loads.of(site.server),
    }))
  return minBy(candidates, (a, b) => a.overlap - b.overlap || a.work - b.work || compareIds(a.server, b.server))?.server
}

/**
 * Scores how many of the space's replicas share a failure domain with `site`. A shared machine outweighs any number of
 * shared zones. The replica on `except` is not counted.
 */
export function failureDomainOverlap(
  site: PlacementServer,
  others: readonly PlacementServer[],
  except?: PlacementServer,
): number {
  return countIn(others, 'machine', site.machine, except) * MACHINE_WEIGHT + countIn(others, 'zone', site.zone, except)
}

function countIn(
  sites: readonly PlacementServer[],
  domain: 'zone' | 'machine',
  name: string,
  except?: PlacementServer,
): number {
  let count = 0
  if (name !== '')
    for (const site of sites) if (site !== except && (domain === 'zone' ? site.zone : site.machine) === name) count++
  return count
}

export const compareIds = (a: MemberId, b: MemberId): number => (a < b ? -1 : a > b ? 1 : 0)

/**
 * Chooses servers for replicas: prefers a zone and machine that the space's other replicas do not use, then its leader
 * zone if they are all outside it, then the server with the fewest replicas, among their partners if they have enough.
 */
import { memberId, memoize, type MemberId } from '../../platform/base/index.ts'
import { MAX_LISTED_REPLICAS, type SpaceRecord } from '../../protocol/wire/index.ts'
import type { Address, World } from '../../platform/world/index.ts'
import { partnerCost, type Servers } from './partner-preference.ts'
import type { ReplicaList } from './replica-lifecycle.ts'
import type { Loads } from './server-load.ts'

/** A server's status and failure domain, as input to replica placement. */
export type PlacementServer = {
  readonly server: MemberId
  /** How long the server has been unreachable, in milliseconds. 0 if it can be reached. */
  readonly awayMs: number
  /** An operator has asked to move all replicas off this server. */
  readonly isDrained: boolean
  /** Drained only to shrink the cluster, which is never worth a replica: each waits for its successor. */
  readonly isSurplus?: boolean
  /** Drained only because it is replaced, so no operator has asked for fewer servers. */
  readonly isReplaced?: boolean
  /** Its replacement has been added, and cannot take replicas yet. */
  readonly awaitsSuccessor?: boolean
  /** Its replacement has never started. It takes a replica of a new space that would otherwise have too few. */
  readonly isLastResort?: boolean
  /** True if the server's disk is full: existing replicas stay, but no new one can catch up there. */
  readonly isFull: boolean
  /** Only its partners reach it. It keeps its replicas, but would not learn of a new one. */
  readonly isIsolated?: boolean
  /** It has joined and is not ready yet, so a platform may still discard it. */
  readonly isBackfilling?: boolean
  /** Set until the newcomers vote. `repairs`: it takes missing replicas, but founds no space. */
  readonly admits?: 'repairs' | 'nothing' | undefined
  /**
   * The server's failure domains. Empty if not configured; servers with an empty name do not count as sharing a domain.
   */
  readonly zone: string
  readonly machine: string
}

/** A server and its address, if it has announced one. */
export type AddressedServer = PlacementServer & { readonly address: Address | undefined }

/** Whether the server may be the target of a move that repairs nothing. */
export const isEstablished = ({ admits, isBackfilling }: PlacementServer): boolean =>
  admits === undefined && isBackfilling !== true

const MACHINE_WEIGHT = MAX_LISTED_REPLICAS + 1
/** An unusable server is worse than any sharing of failure domains. */
const PENALTY_WEIGHT = MACHINE_WEIGHT ** 2

/** Draws a random non-zero 64-bit replica id, so that ids are effectively unique. */
export function randomReplicaId({ random }: Pick<World, 'random'>): MemberId {
  const bytes = random.bytes(8)
  const id = new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(0)
  return memberId(id === 0n ? 1n : id)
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
    sites
      .filter(({ isDrained, admits }) => !isDrained && admits === undefined)
      .map((site) => [site.server, { site, replicas: 0, firsts: 0, lists: [] as Servers[] }]),
  )
  for (const { copies } of spaces)
    for (const replica of copies) {
      const count = counts.get(replica.server)
      count?.lists.push(copies)
      if (count !== undefined && replica.state !== 'leaving') count.replicas++
      if (count !== undefined && replica === copies[0]) count.firsts++
    }
  const candidates = [...counts.values()].sort((a, b) => compareIds(a.site.server, b.site.server))
  const lastResorts = sites.filter(
    (site) => site.isLastResort === true && site.admits === undefined && penalty(site) === 0,
  )
  return (wanted) => {
    const chosen: typeof candidates = []
    const quorum = Math.floor(wanted / 2) + 1
    while (chosen.length < wanted) {
      const others = chosen.map(({ site }) => site)
      const workOf = partnerCost(others, (server) => counts.get(server)?.lists ?? [])
      let best: (typeof candidates)[number] | undefined
      let [bestCost, bestWork] = [Infinity, Infinity]
      for (const candidate of candidates) {
        const isRisky = candidate.site.isBackfilling === true && chosen.length < quorum
        const cost =
          (2 * penalty(candidate.site) + Number(isRisky)) * PENALTY_WEIGHT +
          failureDomainOverlap(candidate.site, others)
        if (cost > bestCost || (cost === bestCost && candidate.replicas >= bestWork) || chosen.includes(candidate))
          continue
        const work = workOf(candidate.site.server, candidate.replicas)
        if (cost === bestCost && work >= bestWork) continue
        best = candidate
        bestCost = cost
        bestWork = work
      }
      if (best === undefined) break
      chosen.push(best)
    }
    chosen.sort(
      (a, b) => penalty(a.site) - penalty(b.site) || a.firsts - b.firsts || compareIds(a.site.server, b.site.server),
    )
    const list = chosen.map(({ site }) => site)
    for (const candidate of chosen) {
      candidate.replicas++
      candidate.lists.push(list)
    }
    if (chosen[0] === undefined) return []
    chosen[0].firsts++
    return [...list, ...lastResorts].slice(0, wanted).map(({ server }) => server)
  }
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
  sites.filter((site) => !site.isDrained && site.admits !== 'nothing' && penalty(site) === 0),
)

const openDomains = memoize((sites: readonly PlacementServer[]) => ({
  zone: [...new Set(openSites(sites).map(({ zone }) => zone))],
  machine: [...new Set(openSites(sites).map(({ machine }) => machine))],
}))

/** Whether a server in the zone can take a new replica now. */
export const isZoneOpen = (sites: readonly PlacementServer[], zone: string): boolean =>
  openDomains(sites).zone.includes(zone)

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
const penalty = ({ awayMs, isFull, isIsolated }: PlacementServer): number =>
  awayMs > 0 || isIsolated === true ? 2 : isFull ? 1 : 0

/** Whether the server can take a replica of the space: it never holds two, even during a move. */
export const canHostReplica = (server: MemberId, copies: ReplicaList, mayReturn: boolean = false): boolean =>
  copies.every((replica) => replica.server !== server || (mayReturn && replica.state === 'leaving'))

/**
 * Returns the best server for another replica. A server that can take back its leaving replica already has the data and
 * counts as unloaded, unless that replica left a full disk and so was never complete. Of equally safe servers, one that
 * keeps the space in its leader zone wins, then one that `canReceive`; the caller waits if the result cannot.
 */
export function chooseServerFor(
  { number, copies, leadZone }: SpaceRecord,
  staying: ReplicaList,
  { sites, mayReturn = false, canReceive }: Choice,
  loads: Loads,
): MemberId | undefined {
  const others = sitesOf(sites, staying)
  const workOf = partnerCost(others, loads.listsOn)
  const hasData = (server: MemberId): boolean =>
    copies.some((replica) => replica.server === server && replica.state === 'leaving' && replica.reason !== 'full')
  const needsLeaderZone = leadZone !== undefined && others.every(({ zone }) => zone !== leadZone)
  let best: MemberId | undefined
  let [bestCost, bestWork] = [Infinity, Infinity]
  for (const site of openSites(sites)) {
    const { server } = site
    const missesLeaderZone = needsLeaderZone && site.zone !== leadZone
    const misfit =
      4 * failureDomainOverlap(site, others) + 2 * Number(missesLeaderZone) + Number(site.admits === 'repairs')
    if (misfit > bestCost || !canHostReplica(server, copies, mayReturn)) continue
    const isReturning = mayReturn && hasData(server)
    const cost = canReceive?.(server) === false ? misfit + 1 : misfit
    const work = isReturning ? 0 : workOf(server, loads.of(server))
    const isBetter = best === undefined || (cost - bestCost || work - bestWork || compareIds(server, best)) < 0
    if (!isBetter || !(isReturning || loads.fits(server, number))) continue
    best = server
    bestCost = cost
    bestWork = work
  }
  return best
}

type Choice = {
  readonly sites: readonly PlacementServer[]
  readonly mayReturn?: boolean | undefined
  readonly canReceive?: (server: MemberId) => boolean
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

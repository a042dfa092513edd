/**
 * Chooses servers for copies. A copy goes to a zone and a machine that the space's other copies do not use, if there is
 * one. Among several servers it goes to the one with the fewest copies.
 */
import type { MemberId } from '../base/index.ts'
import { memberId } from '../base/index.ts'
import type { SpaceRecord } from '../wire/index.ts'
import { MAX_LISTED_COPIES } from '../wire/index.ts'
import type { Address, World } from '../world/index.ts'
import type { Copies } from './life.ts'
import type { Loads } from './loads.ts'

/** What is known of a server that may have copies. */
export type Site = {
  readonly server: MemberId
  /** How long the server has been unreachable, in milliseconds. 0 if it can be reached. */
  readonly awayMs: number
  /** A person has asked that the server has no copies. */
  readonly isDrained: boolean
  /** Its disk is full. Copies that it has stay, but none can be filled there. */
  readonly isFull: boolean
  /**
   * The zone and the machine, each of which can fail as a whole. The name is empty if the server was not told any, and
   * an empty name equals no other.
   */
  readonly zone: string
  readonly machine: string
}

/** A server and its address, if it has told one. */
export type ServerPlace = Site & { readonly address: Address | undefined }

type Load = Loads['of']

/** Ids are drawn at random from 2^64 - 1 numbers, so that no two copies ever get the same one. */
export function drawCopyId({ random }: Pick<World, 'random'>): MemberId {
  const bytes = random.bytes(8)
  const drawn = new DataView(bytes.buffer, bytes.byteOffset).getBigUint64(0)
  return memberId(drawn === 0n ? 1n : drawn)
}

/**
 * Chooses the servers for the copies of a new space. The first of them is to lead. There are fewer copies if the
 * cluster has fewer servers.
 */
export function placeNew(
  wanted: number,
  sites: readonly Site[],
  spaces: readonly Pick<SpaceRecord, 'copies'>[],
): readonly MemberId[] {
  const { copies, firsts } = countCopies(spaces)
  const chosen: Site[] = []
  while (chosen.length < wanted) {
    const able = sites.filter((site) => !site.isDrained && !chosen.includes(site))
    const best = [...able].sort((a, b) => hindrance(a) - hindrance(b) || compare(a, b, chosen, copies))[0]
    if (best === undefined) break
    chosen.push(best)
  }
  return chosen
    .sort(
      (a, b) => hindrance(a) - hindrance(b) || firsts(a.server) - firsts(b.server) || compareIds(a.server, b.server),
    )
    .map(({ server }) => server)
}

/**
 * Ranks servers by how unsuitable they are for a copy. One that is away or full gets a copy only if there are no
 * others, and never leads first.
 */
const hindrance = ({ awayMs, isFull }: Site): number => (awayMs > 0 ? 2 : isFull ? 1 : 0)

/** No server has two copies of a space, not even during a move. */
export const isFree = (server: MemberId, copies: Copies, mayReturn: boolean = false): boolean =>
  copies.every((copy) => copy.server !== server || (mayReturn && copy.state === 'leaving'))

/**
 * Returns the best server for another copy of the space. One that can take back its own has the data already, so it
 * counts as an empty server. But a copy that has left because the disk was full never had everything.
 */
export function chooseFor(
  { number, copies }: SpaceRecord,
  staying: Copies,
  { sites, mayReturn = false }: { readonly sites: readonly Site[]; readonly mayReturn?: boolean },
  loads: Loads,
): MemberId | undefined {
  const others = sites.filter(({ server }) => staying.some((copy) => copy.server === server))
  const hasData = (server: MemberId): boolean =>
    copies.some((copy) => copy.server === server && copy.state === 'leaving' && copy.reason !== 'full')
  const able = sites.filter(
    ({ server, awayMs, isDrained, isFull }) =>
      awayMs === 0 &&
      !isDrained &&
      !isFull &&
      isFree(server, copies, mayReturn) &&
      (hasData(server) || loads.fits(server, number)),
  )
  const work: Load = (server) => (hasData(server) ? 0 : loads.of(server))
  return [...able].sort((a, b) => compare(a, b, others, work))[0]?.server
}

function compare(a: Site, b: Site, others: readonly Site[], load: Load): number {
  return crowding(a, others) - crowding(b, others) || load(a.server) - load(b.server) || compareIds(a.server, b.server)
}

/**
 * Ranks a server by how many of the space's copies would fail together with one there. A common machine is worse than
 * any number of common zones.
 */
export function crowding(site: Site, others: readonly Site[]): number {
  const inZone = others.filter(({ zone }) => zone !== '' && zone === site.zone).length
  const onMachine = others.filter(({ machine }) => machine !== '' && machine === site.machine).length
  return onMachine * (MAX_LISTED_COPIES + 1) + inZone
}

/**
 * Counts the copies that stay on each server, and those that are the first of their spaces. It makes no lists, because
 * it runs for each of 256 shards in turn.
 */
function countCopies(spaces: readonly Pick<SpaceRecord, 'copies'>[]): { readonly copies: Load; readonly firsts: Load } {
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

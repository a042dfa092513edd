/** Tracks each server's replica count and free capacity while several moves are planned together. */
import type { GroupId, MemberId } from '../../platform/base/index.ts'
import type { SpaceReplica, SpaceRecord } from '../../protocol/wire/index.ts'

/** Disk capacity as reported by the servers. */
export type Capacity = {
  /** The server's free bytes; Infinity if it has not reported. */
  readonly of: (server: MemberId) => number
  readonly sizeOf: (space: GroupId) => number
}

export type Loads = {
  /** The server's replica count once all moves are done. */
  readonly of: (server: MemberId) => number
  /** The replica lists that include the server. */
  readonly listsOn: (server: MemberId) => readonly (readonly SpaceReplica[])[]
  /** Number of replicas leaving the server. */
  readonly leaving: (server: MemberId) => number
  /** Whether the server has capacity for `times` the space's size, on top of its incoming replicas. */
  readonly fits: (server: MemberId, space: GroupId, times?: number) => boolean
  /** Whether the server has capacity for the space, ignoring its incoming replicas. */
  readonly mayFit: (server: MemberId, space: GroupId) => boolean
  /** Updates the per-server replica counts when a space's replica list changes. */
  readonly replace: (space: GroupId, before: readonly SpaceReplica[], after: readonly SpaceReplica[]) => void
}

type ServerCounts = {
  staying: number
  leaving: number
  incomingBytes: number
  readonly lists: (readonly SpaceReplica[])[]
}

const UNLIMITED: Capacity = { of: () => Number.POSITIVE_INFINITY, sizeOf: () => 0 }

export function createLoads(
  spaces: readonly Pick<SpaceRecord, 'number' | 'copies'>[],
  { of: freeBytesOf, sizeOf }: Capacity = UNLIMITED,
): Loads {
  const counts = new Map<MemberId, ServerCounts>()
  const count = (space: GroupId, copies: readonly SpaceReplica[], delta: number): void => {
    for (const { state, server } of copies) {
      let load = counts.get(server)
      if (load === undefined) counts.set(server, (load = { staying: 0, leaving: 0, incomingBytes: 0, lists: [] }))
      if (delta > 0) load.lists.push(copies)
      if (state === 'leaving') load.leaving += delta
      else load.staying += delta
      if (state === 'joining') load.incomingBytes += delta * sizeOf(space)
    }
  }
  for (const { number, copies } of spaces) count(number, copies, 1)
  return {
    of: (server) => counts.get(server)?.staying ?? 0,
    listsOn: (server) => counts.get(server)?.lists ?? [],
    leaving: (server) => counts.get(server)?.leaving ?? 0,
    fits: (server, space, times = 1) =>
      freeBytesOf(server) - (counts.get(server)?.incomingBytes ?? 0) >= times * sizeOf(space),
    mayFit: (server, space) => freeBytesOf(server) >= sizeOf(space),
    replace(space, before, after) {
      count(space, before, -1)
      count(space, after, 1)
    },
  }
}

/** Chooses the servers to read a blob from, and decides which unreachable ones may still have it. */
import { err, failure, type MemberId } from '../../platform/base/index.ts'
import type { ChunkStore, BlobName, BlobReader } from '../../storage/blobs/index.ts'
import type { AddressedServer } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Source } from './blob-reader.ts'
import type { Peers } from './peer-client.ts'
import type { GroupReplica } from './records.ts'
import type { PlacementMap } from './placement-map.ts'

/**
 * Repair does not wait for a replica that is leaving its placement group and has been down this long. A restart takes
 * less.
 */
const GONE_MS = 60_000

export type SourcesContext = {
  readonly world: Pick<World, 'endOfTurn'>
  readonly self: MemberId
  readonly map: Pick<PlacementMap, 'get'>
  readonly peers: Pick<Peers, 'read'>
  readonly places: () => readonly AddressedServer[]
}

/** The blob's remote replicas, reachable ones first. */
export function remoteReplicas({ self, places, peers, map }: SourcesContext, blob: BlobName): readonly Source[] {
  const replicas = map.get(blob.group)?.copies
  return places()
    .flatMap(({ server, address, awayMs }) => {
      const mayHave =
        server !== self && (replicas === undefined || replicas.some((replica) => replica.server === server))
      return address !== undefined && mayHave ? [{ address, awayMs }] : []
    })
    .sort((a, b) => a.awayMs - b.awayMs)
    .map(({ address }) => sourceOf((name, from, to) => peers.read(address, name, from, to)))
}

/**
 * All repair sources for a chunk: current replicas, other servers (former replicas), and intact local blocks. Data is
 * lost only if all of them lack it, which cannot be concluded while a replica is unreachable. The first source rotates
 * by `chunk`, to spread the load.
 */
export function repairSources(
  context: SourcesContext,
  chunks: ChunkStore,
  blob: BlobName,
  chunk: number,
): readonly Source[] {
  const { world, self, places, peers, map } = context
  const servers = places()
  const replicas = map.get(blob.group)?.copies ?? []
  const placeOf = (id: MemberId): AddressedServer | undefined => servers.find(({ server }) => server === id)
  const isReached = (place: AddressedServer | undefined): boolean => place?.address !== undefined && place.awayMs === 0
  const localSource = sourceOf(chunks.read)
  const awaited = replicas
    .filter(
      (replica) =>
        replica.server !== self && !isReached(placeOf(replica.server)) && isExpected(replica, placeOf(replica.server)),
    )
    .map(({ server }) => sourceOf(() => unreachableReader(world, server)))
  const reached = servers.flatMap((place): { source: Source; isListed: boolean }[] => {
    const { server, address } = place
    if (server === self || address === undefined || !isReached(place)) return []
    const isListed = replicas.some((replica) => replica.server === server)
    const read: Source['read'] = (name, from, to) => peers.read(address, name, from, to)
    return [{ source: sourceOf(isListed ? read : failureAsNotFound(read)), isListed }]
  })
  const inOrder = reached.filter(({ isListed }) => isListed)
  const first = (Number.parseInt(blob.id.slice(0, 8), 16) + Math.floor(chunk)) % Math.max(1, inOrder.length)
  const listed = [...inOrder.slice(first), ...inOrder.slice(0, first)]
  const others = reached.filter(({ isListed }) => !isListed)
  return [...[...listed, ...others].map(({ source }) => source), localSource, ...awaited]
}

/** This server and all that it reaches, whatever the placement map says: that cannot be loaded without a quorum. */
export function survivingSources({ self, places, peers }: SourcesContext, chunks: ChunkStore): readonly Source[] {
  const others = places().flatMap(({ server, address, awayMs }) =>
    server !== self && address !== undefined && awayMs === 0 ? [address] : [],
  )
  const remote = (address: string): Source =>
    sourceOf(failureAsNotFound((name, from, to) => peers.read(address, name, from, to)))
  return [sourceOf(chunks.read), ...others.map(remote)]
}

const sourceOf = (read: Source['read']): Source => ({ read, onFailure() {} })

/** Whether an unreachable replica is likely to return. */
const isExpected = ({ state }: GroupReplica, place: AddressedServer | undefined): boolean =>
  state !== 'leaving' || (place !== undefined && place.awayMs <= GONE_MS)

/**
 * Treats any failure of a non-replica as not-found: it is unlikely to have the blob, so repair does not wait for it.
 */
const failureAsNotFound =
  (read: Source['read']): Source['read'] =>
  (blob, from, to) => {
    const reading = read(blob, from, to)
    return {
      next: (done) => reading.next((result) => done(result.ok ? result : ABSENT)),
      close: reading.close,
    }
  }

const ABSENT = err(failure('not-found', 'cannot read the blob: this server has no replica of the placement group'))

function unreachableReader({ endOfTurn }: Pick<World, 'endOfTurn'>, server: MemberId): BlobReader {
  let isClosed = false
  return {
    next: (done) =>
      endOfTurn(() => {
        if (!isClosed)
          done(
            err(failure('connection-lost', `cannot read the blob: the server ${server.toString(16)} is unreachable`)),
          )
      }),
    close: () => void (isClosed = true),
  }
}

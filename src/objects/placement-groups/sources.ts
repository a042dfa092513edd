/** Chooses the servers that are asked for a blob, and decides what their silence means. */
import type { MemberId } from '../../platform/base/index.ts'
import { err, failure } from '../../platform/base/index.ts'
import type { ChunkStore, BlobName, BlobReading } from '../../storage/blobs/index.ts'
import type { ServerPlace } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { Source } from './blob-reading.ts'
import type { Peers } from './peers.ts'
import type { ShardCopy } from './records.ts'
import type { ShardMap } from './shard-map.ts'

/** A server that is to lose its copy and is away for longer than this is not waited for. A restart takes less time. */
const GONE_MS = 60_000

export type SourcesContext = {
  readonly world: Pick<World, 'endOfTurn'>
  readonly self: MemberId
  readonly map: Pick<ShardMap, 'get'>
  readonly peers: Pick<Peers, 'read'>
  readonly places: () => readonly ServerPlace[]
}

/** The copies of a blob on other servers, those that are reached first. */
export function othersWith({ self, places, peers, map }: SourcesContext, blob: BlobName): readonly Source[] {
  const copies = map.get(blob.shard)?.copies
  return places()
    .flatMap(({ server, address, awayMs }) => {
      const mayHave = server !== self && (copies === undefined || copies.some((copy) => copy.server === server))
      return address !== undefined && mayHave ? [{ address, awayMs }] : []
    })
    .sort((a, b) => a.awayMs - b.awayMs)
    .map(({ address }) => sourceOf((name, from, to) => peers.read(address, name, from, to)))
}

/**
 * Everything from which a missing or damaged chunk can be made again: the copies of its shard, servers that had one
 * earlier, and the undamaged blocks on this disk. If all of them say that they do not have it, the content is lost. As
 * long as a server is away that should have a copy, nobody can say so. Each `chunk` begins at another server, so that
 * they share the work.
 */
export function everySource(
  context: SourcesContext,
  chunks: ChunkStore,
  blob: BlobName,
  chunk: number,
): readonly Source[] {
  const { world, self, places, peers, map } = context
  const servers = places()
  const copies = map.get(blob.shard)?.copies ?? []
  const placeOf = (id: MemberId): ServerPlace | undefined => servers.find(({ server }) => server === id)
  const isReached = (place: ServerPlace | undefined): boolean => place?.address !== undefined && place.awayMs === 0
  const own = sourceOf(chunks.read)
  const awaited = copies
    .filter(
      (copy) => copy.server !== self && !isReached(placeOf(copy.server)) && isExpected(copy, placeOf(copy.server)),
    )
    .map(({ server }) => sourceOf(() => silent(world, server)))
  const reached = servers.flatMap((place): { source: Source; isListed: boolean }[] => {
    const { server, address } = place
    if (server === self || address === undefined || !isReached(place)) return []
    const isListed = copies.some((copy) => copy.server === server)
    const read: Source['read'] = (name, from, to) => peers.read(address, name, from, to)
    return [{ source: sourceOf(isListed ? read : ignoringSilence(read)), isListed }]
  })
  const inOrder = reached.filter(({ isListed }) => isListed)
  const first = (Number.parseInt(blob.id.slice(0, 8), 16) + Math.floor(chunk)) % Math.max(1, inOrder.length)
  const listed = [...inOrder.slice(first), ...inOrder.slice(0, first)]
  const others = reached.filter(({ isListed }) => !isListed)
  return [...[...listed, ...others].map(({ source }) => source), own, ...awaited]
}

const sourceOf = (read: Source['read']): Source => ({ read, onFailure() {} })

/** Whether the server will probably return with its copy. */
const isExpected = ({ state }: ShardCopy, place: ServerPlace | undefined): boolean =>
  state !== 'leaving' || (place !== undefined && place.awayMs <= GONE_MS)

/** A server without a copy of the shard can have the blob by luck only, so nobody waits for its answer. */
const ignoringSilence =
  (read: Source['read']): Source['read'] =>
  (blob, from, to) => {
    const reading = read(blob, from, to)
    return {
      next: (done) => reading.next((result) => done(result.ok ? result : ABSENT)),
      close: reading.close,
    }
  }

const ABSENT = err(failure('not-found', 'this server has no copy of the shard'))

function silent({ endOfTurn }: Pick<World, 'endOfTurn'>, server: MemberId): BlobReading {
  let isClosed = false
  return {
    next: (done) =>
      endOfTurn(() => {
        if (!isClosed) done(err(failure('connection-lost', `the server ${server.toString(16)} is away`)))
      }),
    close: () => void (isClosed = true),
  }
}

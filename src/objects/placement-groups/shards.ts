/** Wires up blob storage on one server. It stays idle until the object metadata space exists. */
import type { LeveledFunction, MemberId, Result } from '../../platform/base/index.ts'
import { err, failure, ok } from '../../platform/base/index.ts'
import type { ChunkStore, BlobName, Blobs } from '../../storage/blobs/index.ts'
import type { ServerPlace } from '../../cluster/placement/index.ts'
import type { ShardTallies } from '../../protocol/wire/index.ts'
import type { Tasks } from '../../platform/tasks/index.ts'
import { UNTIL_WOKEN } from '../../platform/tasks/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { ShardsFigures } from './figures.ts'
import { addUp } from './figures.ts'
import { collectGarbage } from './garbage.ts'
import { hearWrites } from './heard-writes.ts'
import { endHolds } from './holds.ts'
import { createInspection, listTallies } from './inspection.ts'
import type { Keeper } from './keeper.ts'
import { createKeeper } from './keeper.ts'
import type { MovesContext } from './moves.ts'
import { moveShards } from './moves.ts'
import { createOwnClock } from './own-clock.ts'
import { readCopies } from './blob-reading.ts'
import { createBlobs } from './blobs.ts'
import type { PeersContext } from './peers.ts'
import { createPeers } from './peers.ts'
import type { ChunkServices } from './serving.ts'
import { chunkServices } from './serving.ts'
import { createRooms } from './rooms.ts'
import { createShardMap } from './shard-map.ts'
import type { ReadingContext } from './shard-reading.ts'
import { everySource } from './sources.ts'
import type { InspectFiles, FilesSpaceContext, Follower } from '../metadata/index.ts'
import { BLOB_RECORDS, createFilesSpace, createBlobLeases } from '../metadata/index.ts'

/** How often a server checks whether the object metadata space has been created. */
const LOOK_MS = 5_000
const UNREACHED = err(failure('no-leader', 'object metadata (.files) could not be read'))
const PATIENCE_MS = 10_000

export type ShardsContext = FilesSpaceContext &
  Pick<PeersContext, 'lineTo'> &
  Pick<ReadingContext, 'pageRecords'> &
  Pick<MovesContext, 'leads' | 'plan'> & {
    readonly world: World
    readonly tasks: Tasks
    readonly self: MemberId
    readonly places: () => readonly ServerPlace[]
    /** The expected number of blob servers, including those not started yet. */
    readonly expected: () => number
    readonly isServer: (token: string | undefined) => boolean
    readonly need: (what: LeveledFunction, deadlineMs: number, done: (result: Result<void>) => void) => void
    /** Other watchers of the object metadata space to start on this server. */
    readonly followers: readonly Follower[]
    /** The duration of one full scrub cycle. */
    readonly scrubMs?: number
    /** Returns the local disk's free space for blobs. */
    readonly roomBytes: () => number
    /** Opens the local chunk store for one generation of the object metadata space. */
    readonly openChunks: (life: string) => ChunkStore
  }

export type Shards = {
  readonly blobs: Blobs
  readonly services: ChunkServices
  readonly inspect: InspectFiles
  readonly figures: () => ShardsFigures
  /** Whether the cached placement map has a replica on the server. */
  readonly hasFiles: (server: MemberId) => boolean
  /** Whether the server may have a replica. True until a fresh read finds none. */
  readonly mayHaveFiles: (server: MemberId) => boolean
  /** Starts reconciling the local disk now, if the object metadata space exists. */
  readonly look: () => void
  readonly close: () => void
}

export function createShards(given: ShardsContext): Shards {
  const own = createOwnClock(given.world.clock)
  const context = { ...given, world: { ...given.world, clock: own.clock } }
  const { world, tasks, self, places, leads, plan, openChunks, roomBytes, store, followers } = context
  const files = createFilesSpace(context)
  const peers = createPeers(context)
  let chunks: ChunkStore | undefined
  let keeper: Keeper | undefined
  let waiting: ((chunks: ChunkStore | undefined) => void)[] = []
  let isClosed = false
  const ends: (() => void)[] = []

  const map = createShardMap({
    ...context,
    files,
    onChange: (shard, before) => keeper?.onShard(shard, before),
    onNew: ({ number }) => keeper?.begin(number),
    onLoad: () => keeper?.compareAll(),
  })
  const readAnywhere =
    (here: ChunkStore): Blobs['read'] =>
    (blob, from, to) =>
      readCopies(blob, from, to, everySource({ world, self, places, peers, map }, here, blob, from / here.chunkBytes))

  const ownTallies = (): ShardTallies => listTallies(keeper?.tallies, roomBytes())
  const survey = { self, places, ownTallies, askTallies: peers.tallies }
  const rooms = createRooms({ ...survey, world, map })
  const onDamage = (blob: BlobName): void => keeper?.check(blob)
  const onMissing = (blob: BlobName): void => keeper?.miss(blob)

  /**
   * Each generation of the space has its own directory, so that another generation's blobs are not deleted as orphans.
   */
  const open = (done: (chunks: ChunkStore | undefined) => void): void => {
    if (chunks !== undefined || isClosed) return done(chunks)
    waiting.push(done)
    if (waiting.length > 1) return undefined
    return store.life(world.clock.monotonicMs() + PATIENCE_MS, (life) => {
      if (life.ok && !isClosed) {
        chunks = hearWrites(openChunks(life.value.toString(16)), (blob) => keeper?.onWritten(blob))
        keeper = createKeeper({ ...context, files, readAnywhere: readAnywhere(chunks), map, chunks })
        const working = [
          collectGarbage({ ...context, files }),
          endHolds({ world, tasks, files, leads, leastRoomBytes: rooms.askLeast }),
          moveShards({ world, tasks, map, leads, plan, rooms }),
        ]
        ends.push(keeper.close, ...working.map(({ end }) => end))
        map.look()
        // The initial listing is limited to one record, because each anti-entropy pass reads its own.
        const { onBlob, compareAll } = keeper
        ends.push(files.follow({ prefix: BLOB_RECORDS, most: 1, onRead: compareAll, onChange: onBlob }))
        ends.push(...followers.map(files.follow))
      }
      const told = waiting
      waiting = []
      for (const tell of told) tell(chunks)
    })
  }

  /** Poll, because the space may be created later or not be known to this server yet. */
  const opening = tasks.begin({
    name: 'open-files',
    everyMs: LOOK_MS,
    step(ended) {
      if (!files.exists()) return ended()
      return open((opened) => ended(opened === undefined ? UNREACHED : ok(), UNTIL_WOKEN))
    },
  })

  return {
    blobs: createBlobs({
      world,
      self,
      files,
      map,
      leases: createBlobLeases(world, files),
      peers,
      places,
      open,
      onDamage,
    }),
    services: chunkServices({ ...context, open, ownTallies, onDamage, onMissing }),
    inspect: createInspection({ ...survey, world, files, expected: context.expected }),
    figures: () => addUp(map, keeper, context),
    hasFiles: map.isOn,
    mayHaveFiles: map.mayBeOn,
    look: opening.wake,
    close() {
      isClosed = true
      opening.end()
      map.close()
      files.close()
      for (const end of ends) end()
      own.close()
    },
  }
}

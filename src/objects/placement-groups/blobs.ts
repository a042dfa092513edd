/** The blob store: writes each blob to the replicas of its placement group, and reads it from them. */
import { failure, type Failure, type MemberId } from '../../platform/base/index.ts'
import type { ChunkStore, BlobName, BlobReader, Blobs, WrittenBlob } from '../../storage/blobs/index.ts'
import { copyBlob } from '../../storage/blobs/index.ts'
import type { AddressedServer } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import { createBlobAllocator, type ReservedBlob } from './blob-allocator.ts'
import { readReplicas } from './blob-reader.ts'
import { createBlobUpload, PIECE_BYTES, type IsDurable, type Target } from './blob-upload.ts'
import type { Peers } from './peer-client.ts'
import { isDurable, type GroupReplica, type PlacementGroupRecord } from './records.ts'
import { createGroupChooser, writableServers } from './group-chooser.ts'
import type { PlacementMap } from './placement-map.ts'
import { groupIn } from './group-scan.ts'
import { repairSources, remoteReplicas } from './read-sources.ts'
import { targetsOf } from './write-targets.ts'
import { blobKey, range, placementGroupKey, type MetadataSpace, type BlobLeases } from '../metadata/index.ts'

const TIMEOUT_MS = 15_000
/** Uploads are sent in at least this many network messages per chunk. */
const MIN_PIECES = 16

export type BlobsContext = {
  readonly world: World
  readonly self: MemberId
  readonly files: MetadataSpace
  readonly map: PlacementMap
  readonly leases: BlobLeases
  readonly peers: Peers
  readonly places: () => readonly AddressedServer[]
  /** Calls back with the local chunk store, or undefined if it cannot be opened now. */
  readonly open: (done: (chunks: ChunkStore | undefined) => void) => void
  /** Called when a read finds the local replica corrupt or incomplete. */
  readonly onDamage: (blob: BlobName) => void
}

type ServerView = Pick<BlobsContext, 'self' | 'places'>

/**
 * Whether a blob is durable. Replicas in `having` have it, those in `going` may still get it, and `tried` are all it
 * was sent to.
 */
function isDurableIn(
  context: ServerView,
  shard: PlacementGroupRecord,
  having: readonly MemberId[],
  going: readonly MemberId[] = having,
  tried: readonly MemberId[] = having,
): boolean {
  return isDurable(shard, having, () => {
    const reached = writableServers(context)
    // A replica added since the upload began counts as available for the blob. One whose write failed does not.
    const isNew = ({ id, server }: GroupReplica): boolean => reached.has(server) && !tried.includes(id)
    return [...going, ...shard.copies.filter(isNew).map(({ id }) => id)]
  })
}

/** Checks durability against the current replica set, which may have changed since the upload began. */
const durabilityCheck =
  (context: ServerView & Pick<BlobsContext, 'map'>, blob: BlobName, targets: readonly Target[]): IsDurable =>
  (having, going) => {
    const shard = context.map.get(blob.shard)
    const tried = targets.map(({ id }) => id)
    return shard !== undefined && isDurableIn(context, shard, having, going, tried)
  }

export function createBlobs(context: BlobsContext): Blobs {
  const { world, self, files, map, leases, open, onDamage } = context
  const untilMs = (): number => world.clock.monotonicMs() + TIMEOUT_MS

  const choice = createGroupChooser(context)
  const names = createBlobAllocator({ world, files, leases, choice })

  const giveUp = (blob: BlobName): void => names.giveUp([blob])

  const discard = ({ blob, lease }: ReservedBlob): void => {
    lease.release()
    giveUp(blob)
  }

  const begin: Blobs['begin'] = ({ onRoom, onFailure }) => {
    /** The upload's blob id and lease, set once the blob's metadata record has been written. */
    let named: ReservedBlob | undefined
    let isOver = false
    let sizeBytes = 0
    const abandon = (): void => {
      if (isOver) return
      isOver = true
      if (named !== undefined) discard(named)
    }
    const fail = (why: Failure): void => {
      abandon()
      onFailure(why)
    }
    const upload = createBlobUpload(world, { onRoom, onFailure: fail })
    open((own) =>
      map.whenMade((made) => {
        if (isOver) return undefined
        if (!made.ok) return upload.fail(made.error)
        return names.take((taken) => {
          // The client has disconnected. Delete the blob's record now: other uploads may keep its lease alive for long.
          if (isOver) return taken === undefined ? undefined : discard(taken)
          named = taken
          const shard = taken === undefined ? undefined : map.get(taken.blob.shard)
          if (taken === undefined || shard === undefined) return upload.fail(TOO_FEW_SERVERS)
          const targets = targetsOf(context, choice, shard, own)
          const pieceBytes = own === undefined ? undefined : Math.min(PIECE_BYTES, own.chunkBytes / MIN_PIECES)
          return upload.open(taken.blob, targets, durabilityCheck(context, taken.blob, targets), pieceBytes)
        })
      }),
    )
    return {
      get waitingBytes() {
        return upload.waitingBytes
      },
      write(bytes) {
        sizeBytes += bytes.length
        return upload.write(bytes)
      },
      finish: (done) =>
        upload.finish((copies, isSafe) => {
          const shard = named === undefined ? undefined : map.get(named.blob.shard)
          if (named === undefined || shard === undefined || isOver) return undefined
          const { blob, lease } = named
          const written = { ...blob, sizeBytes, copies, shardRevision: shard.revision }
          const end = (): void => {
            isOver = true
            lease.release()
          }
          if (isSafe) {
            end()
            return done(written)
          }
          return relocate(written, (copy) => {
            if (isOver) return copy === undefined ? undefined : giveUp(copy)
            end()
            return copy === undefined ? onFailure(TOO_FEW_SERVERS) : done(copy)
          })
        }),
      drop() {
        upload.drop()
        abandon()
      },
    }
  }

  /** Reads a blob, preferring the local replica. */
  const read: Blobs['read'] = (blob, from, to) => {
    let reading: BlobReader | undefined
    let isClosed = false
    return {
      next(done) {
        if (reading !== undefined) return reading.next(done)
        return open((own) =>
          map.whenMade(() => {
            if (isClosed) return undefined
            const isHere = map.get(blob.shard)?.copies.some(({ server }) => server === self) === true
            const here = isHere && own !== undefined ? [{ read: own.read, onFailure: () => onDamage(blob) }] : []
            reading = readReplicas(blob, from, to, [...here, ...remoteReplicas(context, blob)])
            return reading.next(done)
          }),
        )
      },
      close() {
        isClosed = true
        reading?.close()
      },
    }
  }

  /** Copies the blob to a new blob in a freshly chosen placement group, and abandons the original. */
  const relocate = (blob: WrittenBlob, done: (copy: WrittenBlob | undefined) => void): void =>
    open((own) => {
      const end = (copy: WrittenBlob | undefined): void => {
        giveUp(blob)
        done(copy)
      }
      if (own === undefined) return end(undefined)
      // Ask every server: those that have the blob may have left its placement group.
      const reading = readReplicas(blob, 0, blob.sizeBytes, repairSources(context, own, blob, 0))
      return copyBlob(begin, reading, (copy) => end(copy.ok ? copy.value : undefined))
    })

  const secure: Blobs['secure'] = (blob, done) => {
    const ranges = [range(placementGroupKey(blob.shard)), range(blobKey(blob))]
    files.read(ranges, untilMs(), (answers) => {
      const [stored, record] = answers.ok ? answers.value : []
      const shard = groupIn(stored)
      if (shard === undefined || record?.kvs.length !== 1 || shard.revision === blob.shardRevision) {
        giveUp(blob)
        return done(undefined)
      }
      if (isDurableIn(context, shard, blob.copies)) return done({ ...blob, shardRevision: shard.revision })
      return relocate(blob, done)
    })
  }

  return { begin, giveUp, read, secure }
}

const TOO_FEW_SERVERS = failure('no-leader', 'too few servers that could store the content can be reached')

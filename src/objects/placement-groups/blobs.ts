/** The blob store: writes each blob to the replicas of its placement group, and reads it from them. */
import type { Failure, MemberId } from '../../platform/base/index.ts'
import { failure } from '../../platform/base/index.ts'
import type { ChunkStore, BlobName, BlobReading, Blobs, WrittenBlob } from '../../storage/blobs/index.ts'
import { copyBlob } from '../../storage/blobs/index.ts'
import type { ServerPlace } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import type { NamedBlob } from './blob-names.ts'
import { createBlobNames } from './blob-names.ts'
import { readCopies } from './blob-reading.ts'
import type { IsEnough, Target } from './blob-upload.ts'
import { createBlobUpload, PIECE_BYTES } from './blob-upload.ts'
import type { Peers } from './peers.ts'
import type { ShardCopy, ShardRecord } from './records.ts'
import { isSafe } from './records.ts'
import { createShardChoice, reachedNow } from './shard-choice.ts'
import type { ShardMap } from './shard-map.ts'
import { shardIn } from './shard-reading.ts'
import { everySource, othersWith } from './sources.ts'
import { targetsOf } from './targets.ts'
import type { FilesSpace, BlobLeases } from '../metadata/index.ts'
import { blobKey, range, shardKey } from '../metadata/index.ts'

const PATIENCE_MS = 15_000
/** The minimum number of messages per chunk. */
const LEAST_PIECES = 16

export type BlobsContext = {
  readonly world: World
  readonly self: MemberId
  readonly files: FilesSpace
  readonly map: ShardMap
  readonly leases: BlobLeases
  readonly peers: Peers
  readonly places: () => readonly ServerPlace[]
  /** Calls back with the local chunk store, or undefined if it cannot be opened now. */
  readonly open: (done: (chunks: ChunkStore | undefined) => void) => void
  /** Called when a read finds the local replica corrupt or incomplete. */
  readonly onDamage: (blob: BlobName) => void
}

type Asking = Pick<BlobsContext, 'self' | 'places'>

/**
 * Whether a blob is durable. Replicas in `having` have it, those in `going` may still get it, and `tried` are all it
 * was sent to.
 */
function isSafeIn(
  context: Asking,
  shard: ShardRecord,
  having: readonly MemberId[],
  going: readonly MemberId[] = having,
  tried: readonly MemberId[] = having,
): boolean {
  return isSafe(shard, having, () => {
    const reached = reachedNow(context)
    // A replica added since the upload began could have taken the blob. One that failed could not.
    const isNew = ({ id, server }: ShardCopy): boolean => reached.has(server) && !tried.includes(id)
    return [...going, ...shard.copies.filter(isNew).map(({ id }) => id)]
  })
}

/** Checks durability against the current replica set, which may have changed since the upload began. */
const judging =
  (context: Asking & Pick<BlobsContext, 'map'>, blob: BlobName, targets: readonly Target[]): IsEnough =>
  (having, going) => {
    const shard = context.map.get(blob.shard)
    const tried = targets.map(({ id }) => id)
    return shard !== undefined && isSafeIn(context, shard, having, going, tried)
  }

export function createBlobs(context: BlobsContext): Blobs {
  const { world, self, files, map, leases, open, onDamage } = context
  const untilMs = (): number => world.clock.monotonicMs() + PATIENCE_MS

  const choice = createShardChoice(context)
  const names = createBlobNames({ world, files, leases, choice })

  const giveUp = (blob: BlobName): void => names.giveUp([blob])

  const discard = ({ blob, lease }: NamedBlob): void => {
    lease.release()
    giveUp(blob)
  }

  const begin: Blobs['begin'] = ({ onRoom, onFailure }) => {
    /** Set once the blob's record has been written. */
    let named: NamedBlob | undefined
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
          // The client has disconnected. Delete the record now: other uploads may keep its lease alive for long.
          if (isOver) return taken === undefined ? undefined : discard(taken)
          named = taken
          const shard = taken === undefined ? undefined : map.get(taken.blob.shard)
          if (taken === undefined || shard === undefined) return upload.fail(UNREACHED)
          const targets = targetsOf(context, choice, shard, own)
          const pieceBytes = own === undefined ? undefined : Math.min(PIECE_BYTES, own.chunkBytes / LEAST_PIECES)
          return upload.open(taken.blob, targets, judging(context, taken.blob, targets), pieceBytes)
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
          return copyAway(written, (copy) => {
            if (isOver) return copy === undefined ? undefined : giveUp(copy)
            end()
            return copy === undefined ? onFailure(UNREACHED) : done(copy)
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
    let reading: BlobReading | undefined
    let isClosed = false
    return {
      next(done) {
        if (reading !== undefined) return reading.next(done)
        return open((own) =>
          map.whenMade(() => {
            if (isClosed) return undefined
            const isHere = map.get(blob.shard)?.copies.some(({ server }) => server === self) === true
            const here = isHere && own !== undefined ? [{ read: own.read, onFailure: () => onDamage(blob) }] : []
            reading = readCopies(blob, from, to, [...here, ...othersWith(context, blob)])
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
  const copyAway = (blob: WrittenBlob, done: (copy: WrittenBlob | undefined) => void): void =>
    open((own) => {
      const end = (copy: WrittenBlob | undefined): void => {
        giveUp(blob)
        done(copy)
      }
      if (own === undefined) return end(undefined)
      // Ask every server: those that have the blob may have left its placement group.
      const reading = readCopies(blob, 0, blob.sizeBytes, everySource(context, own, blob, 0))
      return copyBlob(begin, reading, (copy) => end(copy.ok ? copy.value : undefined))
    })

  const secure: Blobs['secure'] = (blob, done) => {
    const ranges = [range(shardKey(blob.shard)), range(blobKey(blob))]
    files.read(ranges, untilMs(), (answers) => {
      const [stored, record] = answers.ok ? answers.value : []
      const shard = shardIn(stored)
      if (shard === undefined || record?.kvs.length !== 1 || shard.revision === blob.shardRevision) {
        giveUp(blob)
        return done(undefined)
      }
      if (isSafeIn(context, shard, blob.copies)) return done({ ...blob, shardRevision: shard.revision })
      return copyAway(blob, done)
    })
  }

  return { begin, giveUp, read, secure }
}

const UNREACHED = failure('no-leader', 'too few servers that could take the content can be reached')

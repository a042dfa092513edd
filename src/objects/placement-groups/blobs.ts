/** The blob store: writes each blob to the replicas of its placement group, and reads it from them. */
import { err, failure, type Failure, type MemberId } from '../../platform/base/index.ts'
import type { ChunkStore, BlobName, BlobReader, Blobs, WrittenBlob } from '../../storage/blobs/index.ts'
import { copyBlob } from '../../storage/blobs/index.ts'
import type { AddressedServer } from '../../cluster/placement/index.ts'
import type { World } from '../../platform/world/index.ts'
import { createBlobAllocator, TOO_FEW_SERVERS, type ReservedBlob } from './blob-allocator.ts'
import { readReplicas } from './blob-reader.ts'
import { createBlobUpload, PIECE_BYTES, type IsDurable, type Target } from './blob-upload.ts'
import type { Peers } from './peer-client.ts'
import { isDurable, type GroupReplica, type PlacementGroupRecord } from './records.ts'
import { createGroupChooser, newcomersAmong, writableServers } from './group-chooser.ts'
import type { PlacementMap } from './placement-map.ts'
import { groupIn } from './group-scan.ts'
import { repairSources, remoteReplicas, survivingSources } from './read-sources.ts'
import { targetsOf } from './write-targets.ts'
import { blobKey, range, placementGroupKey, type MetadataSpace, type BlobLeases } from '../metadata/index.ts'

const TIMEOUT_MS = 15_000
/** Uploads are sent in at least this many network messages per chunk. */
const MIN_PIECES = 16

export type BlobsContext = {
  readonly world: World
  readonly self: MemberId
  readonly metadata: MetadataSpace
  readonly map: PlacementMap
  readonly leases: BlobLeases
  readonly peers: Peers
  readonly places: () => readonly AddressedServer[]
  /** Calls back with the local chunk store, or undefined if it cannot be opened now. */
  readonly open: (done: (chunks: ChunkStore | undefined) => void) => void
  /** Called when a read finds the local replica corrupt or incomplete. */
  readonly onDamage: (blob: BlobName) => void
  /** Whether an upload waits for all reachable replicas, and not only for enough. */
  readonly waitsForAll?: boolean
}

type ServerView = Pick<BlobsContext, 'self' | 'places'>

/**
 * Whether a blob is durable. Replicas in `having` have it, those in `going` may still get it, and `tried` are all it
 * was sent to.
 */
function isDurableIn(
  context: ServerView,
  group: PlacementGroupRecord,
  holders: readonly MemberId[],
  candidates: readonly MemberId[] = holders,
  tried: readonly MemberId[] = holders,
): boolean {
  const writable = (): readonly MemberId[] => {
    const reached = writableServers(context)
    // A replica added since the upload began counts as available for the blob. One whose write failed does not.
    const isNew = ({ id, server }: GroupReplica): boolean => reached.has(server) && !tried.includes(id)
    return [...candidates, ...group.copies.filter(isNew).map(({ id }) => id)]
  }
  return isDurable(group, holders, writable, newcomersAmong(context))
}

/** Checks durability against the current replica set, which may have changed since the upload began. */
const durabilityCheck =
  (context: ServerView & Pick<BlobsContext, 'map'>, blob: BlobName, targets: readonly Target[]): IsDurable =>
  (holders, candidates) => {
    const group = context.map.get(blob.group)
    const tried = targets.map(({ id }) => id)
    return group !== undefined && isDurableIn(context, group, holders, candidates, tried)
  }

function readSurviving(context: BlobsContext, blob: BlobName, from: number, to: number): BlobReader {
  let reading: BlobReader | undefined
  let isClosed = false
  return {
    next: (done) =>
      context.open((chunks) => {
        if (isClosed) return undefined
        if (chunks === undefined) return done(err(failure('no-leader', 'this server cannot open its blobs yet')))
        reading ??= readReplicas(blob, from, to, survivingSources(context, chunks))
        return reading.next(done)
      }),
    close() {
      isClosed = true
      reading?.close()
    },
  }
}

export function createBlobs(context: BlobsContext): Blobs {
  const { world, self, metadata, map, leases, open, onDamage } = context
  const untilMs = (): number => world.clock.monotonicMs() + TIMEOUT_MS

  const choice = createGroupChooser(context)
  const names = createBlobAllocator({ world, metadata, leases, choice })

  const giveUp = (blob: BlobName): void => names.abandon([blob])

  const discard = ({ blob, lease }: ReservedBlob): void => {
    lease.release()
    giveUp(blob)
  }

  const begin: Blobs['begin'] = ({ onRoom, onFailure, rewriteBytes }) => {
    /** The upload's blob id and lease, set once the blob's metadata record has been written. */
    let named: ReservedBlob | undefined
    let isFinished = false
    let sizeBytes = 0
    const abandon = (): void => {
      if (isFinished) return
      isFinished = true
      if (named !== undefined) discard(named)
    }
    const fail = (reason: Failure): void => {
      abandon()
      onFailure(reason)
    }
    const upload = createBlobUpload(world, { onRoom, onFailure: fail }, context.waitsForAll)
    open((localChunks) =>
      map.whenCreated((reserved) => {
        if (isFinished) return undefined
        if (!reserved.ok) return upload.fail(reserved.error)
        return names.take((allocated) => {
          if (!allocated.ok) return upload.fail(allocated.error)
          const taken = allocated.value
          // The client has disconnected. Delete the blob's record now: other uploads may keep its lease alive for long.
          if (isFinished) return discard(taken)
          named = taken
          const group = map.get(taken.blob.group)
          if (group === undefined) return upload.fail(TOO_FEW_SERVERS)
          const targets = targetsOf(context, choice, group, localChunks, rewriteBytes)
          const pieceBytes =
            localChunks === undefined ? undefined : Math.min(PIECE_BYTES, localChunks.chunkBytes / MIN_PIECES)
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
          const group = named === undefined ? undefined : map.get(named.blob.group)
          if (named === undefined || group === undefined || isFinished) return undefined
          const { blob, lease } = named
          const written = { ...blob, sizeBytes, copies, groupRevision: group.revision }
          const end = (): void => {
            isFinished = true
            lease.release()
          }
          if (isSafe) {
            end()
            return done(written)
          }
          return relocate(written, (copy) => {
            if (isFinished) return copy === undefined ? undefined : giveUp(copy)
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
  const read: Blobs['read'] = (blob, from, to, options) => {
    if (options?.serializable === true) return readSurviving(context, blob, from, to)
    let reading: BlobReader | undefined
    let isClosed = false
    return {
      next(done) {
        if (reading !== undefined) return reading.next(done)
        return open((localChunks) =>
          map.whenCreated(() => {
            if (isClosed) return undefined
            const isLocal = map.get(blob.group)?.copies.some(({ server }) => server === self) === true
            const here =
              isLocal && localChunks !== undefined ? [{ read: localChunks.read, onFailure: () => onDamage(blob) }] : []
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
    open((localChunks) => {
      const end = (copy: WrittenBlob | undefined): void => {
        giveUp(blob)
        done(copy)
      }
      if (localChunks === undefined) return end(undefined)
      // Ask every server: those that have the blob may have left its placement group.
      const reading = readReplicas(blob, 0, blob.sizeBytes, repairSources(context, localChunks, blob, 0))
      return copyBlob(begin, reading, (copy) => end(copy.ok ? copy.value : undefined))
    })

  const secure: Blobs['ensureReplicated'] = (blob, done) => {
    const ranges = [range(placementGroupKey(blob.group)), range(blobKey(blob))]
    metadata.read(ranges, untilMs(), (responses) => {
      const [stored, record] = responses.ok ? responses.value : []
      const group = groupIn(stored)
      if (group === undefined || record?.kvs.length !== 1 || group.revision === blob.groupRevision) {
        giveUp(blob)
        return done(undefined)
      }
      if (isDurableIn(context, group, blob.copies)) return done({ ...blob, groupRevision: group.revision })
      return relocate(blob, done)
    })
  }

  return { begin, abandon: giveUp, read, ensureReplicated: secure }
}

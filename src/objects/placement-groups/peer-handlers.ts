/** The server side of blob transfers: handles chunk reads and writes from peers. */
import { EMPTY, err, excerpt, failure, type Failure, type Result } from '../../platform/base/index.ts'
import {
  isDataLoss,
  PLACEMENT_GROUPS,
  type ChunkStore,
  type BlobName,
  type BlobWriter,
} from '../../storage/blobs/index.ts'
import { toStatus } from '../../api/etcd/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import type { StreamHandler, UnaryHandler } from '../../api/listener/index.ts'
import type { BlobRange, BlobStatsResponse } from '../../protocol/wire/index.ts'
import { BLOB_PATHS, BLOB_RANGE, BLOB_STATS_RESPONSE } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'

export type ChunkServices = {
  readonly unary: ReadonlyMap<string, UnaryHandler>
  readonly streaming: ReadonlyMap<string, StreamHandler>
}

export type ServingContext = {
  readonly world: World
  /** Whether an auth token belongs to a server of this cluster. */
  readonly isServer: (token: string | undefined) => boolean
  /** Calls back with the local chunk store, or undefined if it cannot be opened now. */
  readonly open: (done: (chunks: ChunkStore | undefined) => void) => void
  /** Returns this server's statistics per placement group. */
  readonly localStats: () => BlobStatsResponse
  readonly scrub: UnaryHandler
  /** Called when a peer's read finds the local replica corrupt. */
  readonly onDamage: (blob: BlobName) => void
  /** Called when a peer's read finds a chunk missing locally. */
  readonly onMissing: (blob: BlobName) => void
}

const NOT_A_PEER = failure('permission-denied', 'only servers of this cluster may request blobs')
/** The last message of a blob write stream, sent once the blob is on disk. Earlier, empty messages are acks. */
const DONE: Readonly<Uint8Array> = Uint8Array.of(1)
const CLOSED = failure('no-leader', 'this server is still listing the blobs on its disk')

/** Validates the blob name strictly, because it becomes a file path. */
function rangeIn(message: Uint8Array): Result<BlobRange> {
  const range = BLOB_RANGE.decode(message)
  if (!range.ok || (range.value.group < PLACEMENT_GROUPS && /^[0-9a-f]{32}$/.test(range.value.id))) return range
  return err(
    failure(
      'invalid-request',
      `the blob id ${excerpt(range.value.id)} or its placement group ${range.value.group} is invalid`,
    ),
  )
}

export function chunkServices({ world, isServer, open, localStats, scrub, ...found }: ServingContext): ChunkServices {
  const read: UnaryHandler = (message, call) => {
    if (!isServer(call.metadata.get('token'))) return call.fail(toStatus(NOT_A_PEER))
    const range = rangeIn(message)
    if (!range.ok) return call.fail(toStatus(range.error))
    return open((chunks) => {
      if (chunks === undefined) return call.fail(toStatus(CLOSED))
      const { group, id, from, to } = range.value
      const reading = chunks.read(range.value, from, to)
      return reading.next((read) => {
        reading.close()
        if (read.ok) return call.respond([read.value])
        // Repair the local replica now: the reading peer just fails over, and the next scrub may be a month away.
        if (read.error.code === 'not-found') found.onMissing({ group, id })
        else if (isDataLoss(read.error)) found.onDamage({ group, id })
        return call.fail(toStatus(read.error))
      })
    })
  }

  const stats: UnaryHandler = (_message, call) => {
    if (isServer(call.metadata.get('token'))) call.respond([BLOB_STATS_RESPONSE.encode(localStats())])
    else call.fail(toStatus(NOT_A_PEER))
  }

  const write: StreamHandler = (call) => {
    let writer: BlobWriter | undefined
    let isFinished = false
    let isComplete = false
    /** Blob data buffered until the local chunk store is open. */
    let buffered: Uint8Array[] = []
    let isNamed = false
    /** The number of data messages from the peer that are not yet acknowledged. */
    let unacked = 0
    const fail = (reason: Failure): void => {
      if (isFinished) return
      isFinished = true
      call.finish(toStatus(reason))
    }
    const isAllowed = isServer(call.metadata.get('token'))
    if (!isAllowed) world.endOfTurn(() => fail(NOT_A_PEER))
    /** Acknowledges each data message, as flow control that paces the sending peer to this server's disk. */
    const acknowledge = (): void => {
      // Safe after the gRPC call has finished: `send` is then a no-op.
      for (; unacked > 0; unacked--) call.send(EMPTY)
    }
    const take = (to: BlobWriter, bytes: Uint8Array): void => {
      unacked++
      if (to.write(bytes)) acknowledge()
    }
    const finish = (): void =>
      writer?.finish(() => {
        if (isFinished) return
        isFinished = true
        call.send(DONE)
        call.finish({ code: GRPC_STATUS.ok, message: '' })
      })
    const begin = (message: Uint8Array): void => {
      const name = rangeIn(message)
      if (!name.ok) return fail(name.error)
      return open((chunks) => {
        if (isFinished) return undefined
        if (chunks === undefined) return fail(CLOSED)
        const { group, id, rewriteBytes = 0 } = name.value
        writer = chunks.begin(
          { group, id },
          { onRoom: acknowledge, onFailure: fail, ...(rewriteBytes > 0 && { rewriteBytes }) },
        )
        const first = buffered
        buffered = []
        for (const bytes of first) take(writer, bytes)
        return isComplete ? finish() : undefined
      })
    }
    return {
      onMessage(message) {
        if (isFinished || !isAllowed) return undefined
        if (!isNamed) {
          isNamed = true
          return begin(message)
        }
        if (writer === undefined) buffered.push(message)
        else take(writer, message)
        return undefined
      },
      onHalfClose() {
        isComplete = true
        if (!isFinished) finish()
      },
      onWritable() {},
      onCancel() {
        isFinished = true
        writer?.drop()
      },
    }
  }

  return {
    unary: new Map([
      [BLOB_PATHS.read, read],
      [BLOB_PATHS.tallies, stats],
      [BLOB_PATHS.scrub, scrub],
    ]),
    streaming: new Map([[BLOB_PATHS.write, write]]),
  }
}

/** Takes blobs from other servers, and gives them what is on the disk here. */
import type { Failure, Result } from '../../platform/base/index.ts'
import { EMPTY, err, failure } from '../../platform/base/index.ts'
import type { ChunkStore, BlobName, BlobWriter } from '../../storage/blobs/index.ts'
import { SHARDS } from '../../storage/blobs/index.ts'
import { toStatus } from '../../api/etcd/index.ts'
import { GRPC_STATUS } from '../../protocol/http/index.ts'
import type { StreamHandler, UnaryHandler } from '../../api/listener/index.ts'
import type { BlobRange, ShardTallies } from '../../protocol/wire/index.ts'
import { CHUNKS_PATHS, decodeBlobRange, encodeShardTallies } from '../../protocol/wire/index.ts'
import type { World } from '../../platform/world/index.ts'
import { isGone } from './blob-reading.ts'

export type ChunkServices = {
  readonly unary: ReadonlyMap<string, UnaryHandler>
  readonly streaming: ReadonlyMap<string, StreamHandler>
}

export type ServingContext = {
  readonly world: World
  /** Whether a server of this cluster calls. */
  readonly isServer: (token: string | undefined) => boolean
  /** Calls back with the blobs on this disk, or with nothing if they are not open now. */
  readonly open: (done: (chunks: ChunkStore | undefined) => void) => void
  /** What this server has of each shard. */
  readonly ownTallies: () => ShardTallies
  /** Another server has found that the copy on this disk is damaged. */
  readonly onDamage: (blob: BlobName) => void
  /** Another server has found that something of the blob is not on this disk. */
  readonly onMissing: (blob: BlobName) => void
}

const FOREIGN = failure('permission-denied', 'only servers of this cluster may ask for parts of files')
/** The answer once the whole blob is on disk. Before it come empty messages. */
const DONE: Readonly<Uint8Array> = Uint8Array.of(1)
const CLOSED = failure('no-leader', 'this server does not know yet which files it has')

/** The names become paths, so nothing else may be in them. */
function rangeIn(message: Uint8Array): Result<BlobRange> {
  const range = decodeBlobRange(message)
  if (!range.ok || (range.value.shard < SHARDS && /^[0-9a-f]{32}$/.test(range.value.id))) return range
  return err(failure('invalid-request', 'there is no part with such a name'))
}

export function chunkServices({ world, isServer, open, ownTallies, ...found }: ServingContext): ChunkServices {
  const read: UnaryHandler = (message, call) => {
    if (!isServer(call.metadata.get('token'))) return call.fail(toStatus(FOREIGN))
    const asked = rangeIn(message)
    if (!asked.ok) return call.fail(toStatus(asked.error))
    return open((chunks) => {
      if (chunks === undefined) return call.fail(toStatus(CLOSED))
      const { shard, id, from, to } = asked.value
      const reading = chunks.read(asked.value, from, to)
      return reading.next((read) => {
        reading.close()
        if (read.ok) return call.respond([read.value])
        // The other server reads on elsewhere, and nobody else would hear of the damage for a month.
        if (read.error.code === 'not-found') found.onMissing({ shard, id })
        else if (isGone(read.error)) found.onDamage({ shard, id })
        return call.fail(toStatus(read.error))
      })
    })
  }

  const tallies: UnaryHandler = (_message, call) => {
    if (isServer(call.metadata.get('token'))) call.respond([encodeShardTallies(ownTallies())])
    else call.fail(toStatus(FOREIGN))
  }

  const write: StreamHandler = (call) => {
    let writer: BlobWriter | undefined
    let isOver = false
    let isWhole = false
    /** The bytes that came before the blobs on this disk were open. */
    let early: Uint8Array[] = []
    let isNamed = false
    /** How many messages were not acknowledged yet. */
    let owed = 0
    const fail = (why: Failure): void => {
      if (isOver) return
      isOver = true
      call.finish(toStatus(why))
    }
    const isAllowed = isServer(call.metadata.get('token'))
    if (!isAllowed) world.endOfTurn(() => fail(FOREIGN))
    /**
     * Tells the other server for each message that it was taken, so that it never sends much more than the disk takes.
     */
    const acknowledge = (): void => {
      // After the end of the call this does nothing.
      for (; owed > 0; owed--) call.send(EMPTY)
    }
    const take = (to: BlobWriter, bytes: Uint8Array): void => {
      owed++
      if (to.write(bytes)) acknowledge()
    }
    const finish = (): void =>
      writer?.finish(() => {
        if (isOver) return
        isOver = true
        call.send(DONE)
        call.finish({ code: GRPC_STATUS.ok, message: '' })
      })
    const begin = (message: Uint8Array): void => {
      const name = rangeIn(message)
      if (!name.ok) return fail(name.error)
      return open((chunks) => {
        if (isOver) return undefined
        if (chunks === undefined) return fail(CLOSED)
        const { shard, id } = name.value
        writer = chunks.begin({ shard, id }, { onRoom: acknowledge, onFailure: fail })
        const first = early
        early = []
        for (const bytes of first) take(writer, bytes)
        return isWhole ? finish() : undefined
      })
    }
    return {
      onMessage(message) {
        if (isOver || !isAllowed) return undefined
        if (!isNamed) {
          isNamed = true
          return begin(message)
        }
        if (writer === undefined) early.push(message)
        else take(writer, message)
        return undefined
      },
      onHalfClose() {
        isWhole = true
        if (!isOver) finish()
      },
      onWritable() {},
      onCancel() {
        isOver = true
        writer?.drop()
      },
    }
  }

  return {
    unary: new Map([
      [CHUNKS_PATHS.read, read],
      [CHUNKS_PATHS.tallies, tallies],
    ]),
    streaming: new Map([[CHUNKS_PATHS.write, write]]),
  }
}

/**
 * Rewrites a snapshot of the object metadata for a backup command from before 0.8.0, which would save pointers without
 * their packs, and report success. It gets each packed object as an inline one. Its pin keeps the packs meanwhile.
 */
import { toStatus } from '../api/etcd/index.ts'
import type { StreamCall, StreamHandler, StreamHandlers } from '../api/listener/index.ts'
import type { PackPointer, StoredBlob } from '../objects/metadata/index.ts'
import {
  decodePointer,
  encodeBlobList,
  INLINE_CONTENT,
  PACKS,
  VERSION_BLOB_LISTS,
  VERSION_CONTENT,
} from '../objects/metadata/index.ts'
import { classifyValues, readPacked, type PackContext, type PointerEntry } from '../objects/s3/index.ts'
import { concatBytes, EMPTY, err, failure, fromLatin1, latin1, ok, spaceId } from '../platform/base/index.ts'
import type { AnyFailure, Done, Failure } from '../platform/base/index.ts'
import type { World } from '../platform/world/index.ts'
import { SNAPSHOT_RESPONSE, type KeyValue } from '../protocol/etcd/index.ts'
import { GRPC_STATUS, type GrpcStatus } from '../protocol/http/index.ts'
import { createBackupDecoder, createBackupEncoder } from '../protocol/wire/index.ts'
import { isDataLoss, SIZES } from '../storage/blobs/index.ts'
import { liveRecordOf, recordOfPair } from '../storage/mvcc/index.ts'

/** The content in one block of the rewritten snapshot, beyond which it ends. */
const BLOCK_BYTES = 524_288
/** Those commands do not repeat a snapshot that fails, so a read is retried through an election. */
const ATTEMPTS = 5
const RETRY_MS = 1_000
/**
 * A blob list that belongs to no object, and names a `standInFor` each lost block of a pack. The command then fails to
 * read them, exits as it does for any lost blob, and keeps its older backups. The key sorts after all content.
 */
const LOST_PACKS_KEY = `${VERSION_BLOB_LISTS}!lost-packs`
/** As many as an object may have parts. */
const MAX_LOST_BLOCKS = 10_000
const BLOCK_DIGITS = 4

export type UnpackContext = Omit<PackContext, 'clock'> & {
  readonly world: Pick<World, 'clock' | 'checksum' | 'hasher'>
}

function entryOf({ key: keyBytes, modRevision, value }: KeyValue): PointerEntry | undefined {
  const pointer = decodePointer(value)
  if (pointer === undefined) return undefined
  const key = latin1(keyBytes)
  const isContent = key.startsWith(INLINE_CONTENT) || key.startsWith(VERSION_CONTENT)
  return isContent ? { key, revision: modRevision, pointer } : undefined
}

/**
 * A blob that never existed: the command would not read the pack itself if a newer one had saved that to its target. Each
 * loss keeps its own id, because a prune keeps the snapshot that has what a later one lacks.
 */
function standInFor({ pack, offset }: PackPointer): StoredBlob {
  const inverted = pack.id.replaceAll(/./g, (digit) => (15 - Number.parseInt(digit, 16)).toString(16))
  const block = Math.floor(offset / SIZES.blockBytes).toString(16)
  return { group: pack.group, id: inverted.slice(0, -BLOCK_DIGITS) + block.padStart(BLOCK_DIGITS, '0'), sizeBytes: 1 }
}

/** Replaces the pointers among `pairs` by their content. One whose content is lost stays, and is passed to `onLoss`. */
function unpack(
  { world, store, blobs }: UnpackContext,
  pairs: readonly KeyValue[],
  onLoss: (pointer: PackPointer) => void,
  done: Done<readonly KeyValue[], AnyFailure>,
): void {
  const found = pairs.flatMap((pair, at) => {
    const entry = entryOf(pair)
    return entry === undefined ? [] : [{ ...entry, at, pair }]
  })
  classifyValues({ clock: world.clock, store, blobs }, found, (kinds) => {
    if (!kinds.ok) return done(kinds)
    // If the object has changed since the snapshot, only the pack can show that the value was a pointer.
    const entries = found.filter((_, i) => kinds.value[i] !== 'content')
    const pointers = entries.map(({ pointer }) => pointer)
    return readPacked({ blobs }, pointers, (contents) => {
      const unpacked = [...pairs]
      for (const { at, pair, pointer } of entries) {
        const content = contents.get(pointer) as Uint8Array | Failure
        if (content instanceof Uint8Array) unpacked[at] = { ...pair, value: content }
        else if (isDataLoss(content)) onLoss(pointer)
        else return done(err(content))
      }
      return done(ok(unpacked))
    })
  })
}

/** Removes the pairs of the next block from `pending`. */
function takeBlock(pending: KeyValue[]): readonly KeyValue[] {
  let [count, sizeBytes] = [0, 0]
  for (const { key, value } of pending) {
    if (sizeBytes >= BLOCK_BYTES || (count > 0 && latin1(key) === LOST_PACKS_KEY)) break
    sizeBytes += key.length + (decodePointer(value)?.length ?? value.length)
    count++
  }
  return pending.splice(0, count)
}

/** Serves `call` from the snapshot that `source` streams. */
export function unpackedSnapshot(context: UnpackContext, call: StreamCall, source: StreamHandler): StreamHandlers {
  const { world } = context
  const encoder = createBackupEncoder(world)
  const pending: KeyValue[] = []
  const lost = new Map<string, StoredBlob>()
  const onLoss = (pointer: PackPointer): void => {
    const standIn = standInFor(pointer)
    if (lost.size < MAX_LOST_BLOCKS) lost.set(standIn.id, standIn)
  }
  let state: 'ready' | 'reading' | 'closed' = 'ready'
  let isBlocked = false
  let isSourceComplete = false
  let hasLostKey = false
  let space = spaceId(1)
  /** The source's estimate. Zero would mark the last message. */
  let remainingBytes = 1

  const send = (blob: Uint8Array): void => {
    if (!call.send(SNAPSHOT_RESPONSE.encode({ remainingBytes, blob }))) isBlocked = true
  }
  const finish = (status: GrpcStatus): void => {
    if (state === 'closed') return
    state = 'closed'
    call.finish(status)
  }
  const abort = (reason: Failure): void => {
    finish(toStatus(reason))
    if (!isSourceComplete) handlers.onCancel()
  }
  const holdPlaceOfLostKey = (): void => {
    if (hasLostKey) return
    hasLostKey = true
    const key = fromLatin1(LOST_PACKS_KEY)
    pending.push({ key, value: new Uint8Array(), createRevision: 1, modRevision: 1, version: 1, lease: 0n })
  }
  const decoder = createBackupDecoder(world, {
    onHeader(header) {
      space = spaceId(header.space)
      send(encoder.header(header))
    },
    onPairs(records) {
      for (const { key, value } of records) {
        const live = liveRecordOf(key, value)
        if (live?.type !== 'pair') continue
        const name = latin1(live.pair.key)
        if (name > LOST_PACKS_KEY) holdPlaceOfLostKey()
        if (!name.startsWith(PACKS)) pending.push(live.pair)
      }
    },
  })

  const sendBlock = (pairs: readonly KeyValue[]): void => {
    const records = pairs.flatMap((pair) => {
      if (latin1(pair.key) !== LOST_PACKS_KEY) return [recordOfPair(space, pair)]
      const value = encodeBlobList({ blobs: Array.from(lost.values()) })
      return lost.size > 0 ? [recordOfPair(space, { ...pair, value })] : []
    })
    if (records.length > 0) send(encoder.block(records))
  }
  const read = (pairs: readonly KeyValue[], attempt: number): void =>
    unpack(context, pairs, onLoss, (unpacked) => {
      if (state === 'closed') return undefined
      if (!unpacked.ok && attempt < ATTEMPTS) return void world.clock.setTimer(RETRY_MS, () => read(pairs, attempt + 1))
      if (!unpacked.ok)
        return abort(failure('no-leader', `packed objects could not be read: ${unpacked.error.message}`))
      state = 'ready'
      sendBlock(unpacked.value)
      // One block of pointers can take the client longer to read than the source waits.
      if (!isSourceComplete) handlers.onMessage(EMPTY)
      return proceed()
    })
  const proceed = (): void => {
    if (state !== 'ready' || isBlocked) return undefined
    if (pending.length > 0) {
      state = 'reading'
      return read(takeBlock(pending), 1)
    }
    if (!isSourceComplete) return handlers.onWritable()
    remainingBytes = 0
    send(encoder.end())
    return finish({ code: GRPC_STATUS.ok, message: '' })
  }

  /** Returns false to pause the source until its pairs are sent. */
  const receive = (message: Uint8Array): boolean => {
    if (state === 'closed') return false
    const part = SNAPSHOT_RESPONSE.decode(message)
    if (part.ok) remainingBytes = Math.max(1, part.value.remainingBytes)
    const problem = part.ok ? decoder.push(part.value.blob) : part.error
    if (problem !== undefined) abort(problem)
    else if (pending.length > 0) proceed()
    return state === 'ready' && !isBlocked
  }
  const onSourceEnd = (status: GrpcStatus): void => {
    isSourceComplete = true
    if (status.code !== GRPC_STATUS.ok) return finish(status)
    const trailer = decoder.finish()
    if (!trailer.ok) return abort(trailer.error)
    holdPlaceOfLostKey()
    return proceed()
  }
  const handlers = source(intercepted(call, receive, onSourceEnd))
  return {
    onMessage: (message) => handlers.onMessage(message),
    onHalfClose: () => handlers.onHalfClose(),
    onWritable() {
      isBlocked = false
      proceed()
    },
    onCancel() {
      state = 'closed'
      if (!isSourceComplete) handlers.onCancel()
    },
  }
}

const intercepted = (call: StreamCall, send: StreamCall['send'], finish: StreamCall['finish']): StreamCall => ({
  metadata: call.metadata,
  commonName: call.commonName,
  deadlineMs: call.deadlineMs,
  get cancelled() {
    return call.cancelled
  },
  send,
  sendParts: (parts) => send(concatBytes(parts)),
  finish,
  pause: () => call.pause(),
  resume: () => call.resume(),
})

/** The local blob store: writes, reads, repairs and removes the chunk files on one server's disk. */
import { failure, ok, type Done, type Failure } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'
import {
  BLOCK_CHECKSUM_BYTES,
  chunkOf,
  directoryOf,
  pathOf,
  SIZES,
  TEMP_SUFFIX,
  type ChunkContext,
  type Sizes,
} from './layout.ts'
import { readBlob } from './blob-reader.ts'
import { createBlobWriter } from './blob-writer.ts'
import { createSemaphore } from './semaphore.ts'
import type { ChunkName, ChunkStore, BlobEvents, BlobName, BlobWriter, BlobWrite } from './types.ts'

/** Maximum number of concurrent disk operations. */
const MAX_CONCURRENT_IO = 2
const MAX_RECENT_BLOBS = 100_000
/**
 * New blobs are rejected above this write backlog. An upload completes once two servers have it, so the slowest of
 * three disks could otherwise fall behind without bound.
 */
const MAX_BACKLOG_BYTES = 268_435_456
/** The same limit for small blobs, each of which takes a file descriptor and several turns of the disk. */
const MAX_BACKLOG_BLOBS = 1_024

type ActiveWriter = ReturnType<typeof createBlobWriter>

/** Creates the blob store. It starts no new chunk unless `freeBytes()` is positive, or a rewrite fits its room. */
export function createChunkStore(
  world: World,
  directory: string,
  sizes: Sizes = SIZES,
  freeBytes: () => number = () => Number.POSITIVE_INFINITY,
  rewriteRoomBytes: () => number = freeBytes,
): ChunkStore {
  const { disk, checksum } = world
  const hasFreeSpace = (): boolean => freeBytes() > 0
  const context: ChunkContext = {
    disk,
    checksum,
    endOfTurn: world.endOfTurn,
    sizes,
    directory,
    semaphore: createSemaphore(MAX_CONCURRENT_IO),
    hasRoom: hasFreeSpace,
  }
  /** Placement groups whose directory is known to exist. */
  const createdDirectories = new Set<number>()
  /**
   * Active writers by blob id, and by chunk number if they repair one. Their temporary files must not be removed as
   * crash leftovers.
   */
  const writing = new Map<string, Map<number | undefined, ActiveWriter>>()
  /** The writers that have all their bytes, and wait only for the disk. */
  const flushing = new Set<ActiveWriter>()
  let backlogBytes = 0
  /** Ids of recently completed blobs. */
  const completed = new Set<string>()

  const makeDirectory = (group: number, done: Done<void>): void => {
    if (createdDirectories.has(group)) return world.endOfTurn(() => done(ok()))
    return disk.makeDirectory(directoryOf(context, group), (result) => {
      if (result.ok) createdDirectories.add(group)
      done(result)
    })
  }

  /** Removes chunk files last to first, so that an interrupted removal leaves a prefix of the blob's chunks. */
  const removeAll = (paths: readonly string[], done: Done<void>): void => {
    const path = paths.at(-1)
    if (path === undefined) return world.endOfTurn(() => done(ok()))
    return context.semaphore<void>(
      (release) => disk.remove(path, release),
      (removed) => {
        if (removed.ok || removed.error.code === 'not-found') removeAll(paths.slice(0, -1), done)
        else done(removed)
      },
    )
  }

  const removeChunks = (blob: BlobName, chunks: number, done: Done<void>): void =>
    removeAll(
      Array.from({ length: chunks }, (_, number) => pathOf(context, { blob, number })),
      done,
    )

  const write = (blob: BlobName, events: BlobWrite, chunk: number | undefined): BlobWriter => {
    const { rewriteBytes } = events
    let isReleased = false
    const release = (): void => {
      isReleased = true
      flushing.delete(writer)
      const writers = writing.get(blob.id)
      writers?.delete(chunk)
      if (writers?.size === 0) writing.delete(blob.id)
    }
    const writer: ActiveWriter = createBlobWriter(
      rewriteBytes === undefined ? context : { ...context, hasRoom: () => rewriteBytes <= rewriteRoomBytes() },
      blob,
      {
        ...events,
        onBuffered: (addedBytes) => void (backlogBytes += addedBytes),
        onEnd(chunks) {
          // A failed chunk repair must not remove the blob's other chunks.
          if (chunks === 0 || chunk !== undefined) release()
          else removeChunks(blob, chunks, release)
        },
      },
      chunk,
    )
    writing.set(blob.id, (writing.get(blob.id) ?? new Map<number | undefined, ActiveWriter>()).set(chunk, writer))
    makeDirectory(blob.group, writer.begin)
    return {
      get waitingBytes() {
        return writer.waitingBytes
      },
      write: writer.write,
      finish(done) {
        if (!isReleased) flushing.add(writer)
        writer.finish(() => {
          release()
          if (chunk === undefined) remember(blob)
          done()
        })
      },
      drop: writer.drop,
    }
  }

  const remember = ({ id }: BlobName): void => {
    completed.add(id)
    const [oldest] = completed
    if (completed.size > MAX_RECENT_BLOBS && oldest !== undefined) completed.delete(oldest)
  }

  const store: ChunkStore = {
    begin(blob, events) {
      const keepsUp = backlogBytes < MAX_BACKLOG_BYTES && flushing.size < MAX_BACKLOG_BLOBS
      return keepsUp ? write(blob, events, undefined) : rejectWrite(world, events, TOO_SLOW)
    },
    stateOf: (blob) => (writing.has(blob.id) ? 'coming' : completed.has(blob.id) ? 'here' : undefined),
    restore({ blob, number }, events) {
      const writers = writing.get(blob.id)
      if (writers !== undefined && (writers.has(undefined) || writers.has(number)))
        return rejectWrite(
          world,
          events,
          failure('already-exists', `cannot restore the chunk: the blob ${blob.id} is being written`),
        )
      return write(blob, events, number)
    },
    read: (blob, from, to) => readBlob(context, blob, from, to),
    remove(blob, chunks, done) {
      // Abort the blob's active writers, or they would report success although its first chunks are gone.
      completed.delete(blob.id)
      for (const writer of Array.from(writing.get(blob.id)?.values() ?? [])) writer.fail(REMOVED)
      removeChunks(blob, chunks, done)
    },
    list(group, done) {
      const within = directoryOf(context, group)
      context.semaphore<string[]>(
        (release) => disk.list(within, release),
        (names) => {
          if (!names.ok) return done(names.error.code === 'not-found' ? ok([]) : names)
          const left = names.value.filter((name) => {
            const chunk = name.endsWith(TEMP_SUFFIX) ? chunkOf(group, name.slice(0, -TEMP_SUFFIX.length)) : undefined
            return chunk !== undefined && !writing.has(chunk.blob.id)
          })
          const chunks = names.value.flatMap((name): ChunkName[] => {
            const chunk = chunkOf(group, name)
            return chunk === undefined ? [] : [chunk]
          })
          return removeAll(
            left.map((name) => `${within}/${name}`),
            (removed) => done(removed.ok ? ok(chunks) : removed),
          )
        },
      )
    },
    hasSize: (chunk, contentBytes, done) => hasSize(context, chunk, contentBytes, done),
    sync: (group, done) =>
      context.semaphore<void>((release) => disk.syncDirectory(directoryOf(context, group), release), done),
    hasRoom: hasFreeSpace,
    chunkBytes: sizes.chunkBytes,
  }
  return store
}

function rejectWrite(world: World, { onFailure }: BlobEvents, why: Failure): BlobWriter {
  world.endOfTurn(() => onFailure(why))
  return { waitingBytes: 0, write: () => false, finish() {}, drop() {} }
}

function hasSize(context: ChunkContext, chunk: ChunkName, contentBytes: number, done: Done<boolean>): void {
  const fileBytes = contentBytes + Math.ceil(contentBytes / context.sizes.blockBytes) * BLOCK_CHECKSUM_BYTES
  const measure = (release: Done<number>): void =>
    context.disk.open(pathOf(context, chunk), { create: false }, (opened) => {
      if (!opened.ok) return release(opened)
      const file = opened.value
      return file.size((size) => file.close(() => release(size)))
    })
  context.semaphore<number>(measure, (size) => done(size.ok ? ok(size.value === fileBytes) : size))
}

const REMOVED = failure('not-found', 'the blob was removed while it was being written')
const TOO_SLOW = failure('too-many-requests', 'the disk does not keep up with incoming blobs')

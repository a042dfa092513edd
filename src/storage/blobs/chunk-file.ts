/**
 * Writes one chunk file. It is renamed into place only when complete and synced, so a crash leaves no partial chunk.
 */
import { err, failure, ok, type Done, type Result } from '../../platform/base/index.ts'
import type { DiskFile } from '../../platform/world/index.ts'
import { BLOCK_CHECKSUM_BYTES, pathOf, TEMP_SUFFIX, addBlockChecksums, type ChunkContext } from './layout.ts'
import type { ChunkName } from './types.ts'

export interface ChunkFile {
  /** Appends whole blocks to the chunk file, with checksums. Only the chunk's last block may be shorter. */
  append(pieces: readonly Uint8Array[], done: Done<void>): void
  /** Syncs the chunk file and renames it into place. The rename is durable only after the directory is synced. */
  complete(done: Done<void>): void
  drop(): void
}

const NO_SPACE: Result<never> = err(
  failure(
    'disk-full',
    'object content cannot be stored: the rest of the disk is reserved for the log and the database',
  ),
)

export function openChunkFile(context: ChunkContext, name: ChunkName, done: Done<ChunkFile>): void {
  const { disk, semaphore } = context
  if (!context.hasRoom()) return context.endOfTurn(() => done(NO_SPACE))
  const path = pathOf(context, name)
  semaphore<DiskFile>(
    (release) => disk.open(`${path}${TEMP_SUFFIX}`, { create: true }, release),
    (opened) => {
      if (!opened.ok) return done(opened)
      const file = opened.value
      // Truncate the temporary file: an earlier attempt to write this chunk may have left a longer one.
      return semaphore<void>(
        (release) => file.truncate(0, release),
        (emptied) => {
          if (emptied.ok) return done(ok(chunkFile(context, name, path, file)))
          file.close(() => {})
          return done(emptied)
        },
      )
    },
  )
}

function chunkFile(context: ChunkContext, name: ChunkName, path: string, file: DiskFile): ChunkFile {
  const { disk, semaphore, sizes } = context
  let blocks = 0
  let isWriting = false
  let isDropped = false
  const discard = (): void => file.close(() => disk.remove(`${path}${TEMP_SUFFIX}`, () => {}))
  return {
    append(pieces, done) {
      const blobs = addBlockChecksums(context, name, blocks, pieces)
      const offset = blocks * (BLOCK_CHECKSUM_BYTES + sizes.blockBytes)
      let sizeBytes = 0
      for (const piece of pieces) sizeBytes += piece.length
      blocks += Math.ceil(sizeBytes / sizes.blockBytes)
      isWriting = true
      semaphore<void>(
        (release) => file.write(offset, blobs, release),
        (written) => {
          isWriting = false
          if (isDropped) discard()
          done(written)
        },
      )
    },
    complete(done) {
      const named: Done<void> = (result) => {
        if (!result.ok) disk.remove(`${path}${TEMP_SUFFIX}`, () => {})
        done(result)
      }
      semaphore<void>(
        (release) => file.datasync(release),
        (synced) =>
          file.close((closed) => {
            if (synced.ok && closed.ok) disk.rename(`${path}${TEMP_SUFFIX}`, path, named)
            else named(synced.ok ? closed : synced)
          }),
      )
    },
    drop() {
      isDropped = true
      // If a write is still queued, it closes and removes the temporary file when it completes.
      if (!isWriting) discard()
    },
  }
}

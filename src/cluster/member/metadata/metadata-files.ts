/**
 * A data server's metadata on disk: a snapshot, and the delta since. Both files are checksummed and replaced atomically,
 * so damage is never mistaken for a torn write. The snapshot is renewed once the delta's rewrites have cost as much.
 */
import { err, failure, latin1, ok, writeU32, type Done, type Result } from '../../../platform/base/index.ts'
import type { MetadataUpdate } from '../../../replication/replica/index.ts'
import type { MetadataRecord, StoredMetadata } from '../../../protocol/wire/index.ts'
import { decodeStoredMetadata, encodeStoredMetadata } from '../../../protocol/wire/index.ts'
import { replaceWithin, type World } from '../../../platform/world/index.ts'

/** Several times the largest metadata that the limits on users, permissions and spaces allow. */
const MAX_FILE_BYTES = 134_217_728
const CHECKSUM_BYTES = 4

type Change = { readonly changed: readonly MetadataRecord[]; readonly all: readonly MetadataRecord[] }

export interface MetadataFiles {
  /** Reads the snapshot and the delta, in that order. Returns neither if one is damaged. */
  load(done: Done<readonly MetadataUpdate[]>): void
  /** Stores the metadata at `index`. One call at a time. Errors: those of the disk. */
  save(index: number, change: Change, done: Done<void>): void
  remove(done: () => void): void
}

export function openMetadataFiles(world: World, directory: string): MetadataFiles {
  const { disk } = world
  const [snapshotPath, deltaPath] = [`${directory}/metadata`, `${directory}/metadata-delta`]
  let snapshotIndex = 0
  const delta = new Map<string, MetadataRecord>()
  /** What may still be written to the delta file before the next snapshot. */
  let budgetBytes = 0

  const read = (path: string, done: Done<StoredMetadata | undefined>): void =>
    disk.readWhole(path, MAX_FILE_BYTES, (file) => {
      if (file.ok) done(decodeFile(world, file.value))
      else done(file.error.code === 'not-found' ? ok(undefined) : file)
    })

  const write = (path: string, stored: StoredMetadata, done: Done<number>): void => {
    const bytes = encodeStoredMetadata(stored)
    replaceWithin(disk, path, [checksumOf(world, bytes), bytes], MAX_FILE_BYTES, (saved) => {
      // After a failure the file may be the old or the new one, so only a snapshot can follow.
      if (!saved.ok) budgetBytes = 0
      done(saved.ok ? ok(bytes.length) : saved)
    })
  }

  return {
    load: (done) =>
      read(snapshotPath, (snapshot) =>
        read(deltaPath, (deltaFile) => {
          const error = !snapshot.ok ? snapshot.error : deltaFile.ok ? undefined : deltaFile.error
          if (error !== undefined && error.code !== 'protocol-error') return done(err(error))
          if (error !== undefined)
            world.diagnostics.log('warn', 'metadata-damaged', { directory, message: error.message })
          if (!snapshot.ok || !deltaFile.ok || snapshot.value === undefined) return done(ok([]))
          const deltas =
            deltaFile.value?.since === snapshot.value.index ? [{ ...deltaFile.value, isSnapshot: false }] : []
          return done(ok([{ ...snapshot.value, isSnapshot: true }, ...deltas]))
        }),
      ),
    save(index, { changed, all }, done) {
      if (budgetBytes > 0) {
        for (const record of changed) delta.set(latin1(record.key), record)
        return write(deltaPath, { since: snapshotIndex, index, records: Array.from(delta.values()) }, (written) => {
          if (written.ok) budgetBytes -= written.value
          done(written.ok ? ok() : written)
        })
      }
      return write(snapshotPath, { since: 0, index, records: all }, (written) => {
        if (!written.ok) return done(written)
        ;[snapshotIndex, budgetBytes] = [index, written.value]
        delta.clear()
        // The old delta names another snapshot and is ignored, but it may be the file that was damaged.
        return disk.remove(deltaPath, () => done(ok()))
      })
    },
    remove: (done) => disk.remove(snapshotPath, () => disk.remove(deltaPath, done)),
  }
}

function checksumOf(world: World, bytes: Uint8Array): Uint8Array {
  const checksum = new Uint8Array(CHECKSUM_BYTES)
  writeU32(checksum, 0, world.checksum(bytes))
  return checksum
}

function decodeFile(world: World, file: Uint8Array): Result<StoredMetadata> {
  const bytes = file.subarray(CHECKSUM_BYTES)
  const isIntact = checksumOf(world, bytes).every((byte, at) => byte === file[at])
  return isIntact
    ? decodeStoredMetadata(bytes)
    : err(failure('protocol-error', 'the cluster metadata file is damaged: its checksum is wrong'))
}

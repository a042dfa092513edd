/**
 * A data server's read-only copy of the metadata, kept in one file that is replaced atomically.
 *
 * Guarantees: (1) the metadata equals the home group's at `index`; (2) it never goes back, not even after a crash, which
 * could otherwise revive a deleted user: a change is durable before it is visible.
 */
import type { Done, Result } from '../../../platform/base/index.ts'
import { err, failure, ok, writeU32 } from '../../../platform/base/index.ts'
import type { MetadataUpdate, MetadataView } from '../../../replication/replica/index.ts'
import { openMetadataView } from '../../../replication/replica/index.ts'
import type { StoredMetadata } from '../../../protocol/wire/index.ts'
import { decodeStoredMetadata, encodeStoredMetadata } from '../../../protocol/wire/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { HOME_SPACE } from '../groups/home-group.ts'
import type { ServerOptions } from '../types.ts'
import { EMPTY_TABLE, updateTable } from './record-table.ts'

const FILE = 'metadata'
/** Several times the largest metadata that the limits on users, permissions and spaces allow. */
const MAX_FILE_BYTES = 134_217_728
const CHECKSUM_BYTES = 4

export interface MetadataStore {
  /** The home group's log index of the metadata, or 0 if there is none yet. */
  readonly index: number
  readonly view: MetadataView | undefined
  /** Reads the file. Without an intact one the store stays empty, and the feed sends a snapshot. */
  load(done: Done<void>): void
  /**
   * Applies an update that was requested at an index not above the present one. On success the metadata is at least as
   * new as the update. Errors: those of the disk.
   */
  apply(update: MetadataUpdate, done: Done<void>): void
  /** Applies nothing more, and calls back once no write is in progress. */
  close(done: () => void): void
  /** Deletes the file of a closed store. */
  remove(done: () => void): void
}

export function createMetadataStore(
  world: World,
  { dataDirectory, metadataWitness }: Pick<ServerOptions, 'dataDirectory' | 'metadataWitness'>,
  onChange: (before: MetadataView | undefined) => void,
): MetadataStore {
  const path = `${dataDirectory}/${FILE}`
  let table = EMPTY_TABLE
  let index = 0
  let view: MetadataView | undefined
  /** Calls of `apply` and `close` that wait for the write in progress. Undefined if there is none. */
  let waiting: (() => void)[] | undefined
  let isClosed = false

  const apply = (update: MetadataUpdate, done: Done<void>, isDurable = false): void => {
    if (waiting !== undefined) return void waiting.push(() => apply(update, done))
    if (isClosed) return done(err(failure('stopping', 'this server is shutting down')))
    // Replies overtake each other, and a home server may lag behind the one that was asked before.
    if (update.index <= index) return done(ok())
    const next = updateTable(table, update)
    const before = view
    const after = openMetadataView(next.table, HOME_SPACE, before && { view: before, changed: next.changed })
    const adopt = (): void => {
      ;({ table } = next)
      ;({ index } = update)
      view = after
      metadataWitness?.(index, table)
      if (next.changed.length > 0) onChange(before)
    }
    if (isDurable || next.changed.length === 0) {
      adopt()
      return done(ok())
    }
    waiting = []
    return world.disk.replace(path, encodeFile(world, { index: update.index, records: next.table.rows }), (saved) => {
      const queued = waiting ?? []
      waiting = undefined
      if (saved.ok && !isClosed) adopt()
      done(isClosed ? err(failure('stopping', 'this server is shutting down')) : saved)
      for (const resume of queued) resume()
    })
  }

  return {
    get index() {
      return index
    },
    get view() {
      return view
    },
    load: (done) =>
      world.disk.readWhole(path, MAX_FILE_BYTES, (read) => {
        if (!read.ok) return done(read.error.code === 'not-found' ? ok() : read)
        const stored = decodeFile(world, read.value)
        if (stored.ok) return apply({ ...stored.value, isSnapshot: true }, done, true)
        world.diagnostics.log('warn', 'metadata-damaged', { path, message: stored.error.message })
        return done(ok())
      }),
    apply: (update, done) => apply(update, done),
    close(done) {
      isClosed = true
      if (waiting === undefined) done()
      else waiting.push(done)
    },
    remove: (done) => world.disk.remove(path, done),
  }
}

function checksumOf(world: World, bytes: Uint8Array): Uint8Array {
  const checksum = new Uint8Array(CHECKSUM_BYTES)
  writeU32(checksum, 0, world.checksum(bytes))
  return checksum
}

function encodeFile(world: World, stored: StoredMetadata): readonly Uint8Array[] {
  const bytes = encodeStoredMetadata(stored)
  return [checksumOf(world, bytes), bytes]
}

function decodeFile(world: World, file: Uint8Array): Result<StoredMetadata> {
  const bytes = file.subarray(CHECKSUM_BYTES)
  const isIntact = checksumOf(world, bytes).every((byte, at) => byte === file[at])
  return isIntact ? decodeStoredMetadata(bytes) : err(failure('protocol-error', 'its checksum is wrong'))
}

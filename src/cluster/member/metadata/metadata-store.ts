/**
 * A data server's read-only copy of the metadata.
 *
 * Guarantees: (1) the metadata equals the home group's at `index`; (2) it never goes back, not even after a crash, which
 * could otherwise revive a deleted user: a change is durable before it is visible.
 */
import { err, failure, invariant, ok, type Done } from '../../../platform/base/index.ts'
import { createMetadataDecoder, type MetadataUpdate, type MetadataView } from '../../../replication/replica/index.ts'
import type { EngineReader } from '../../../storage/engine/index.ts'
import type { World } from '../../../platform/world/index.ts'
import { HOME_SPACE } from '../groups/home-group.ts'
import type { ServerOptions } from '../types.ts'
import { openMetadataFiles } from './metadata-files.ts'
import { EMPTY_TABLE, updateTable } from './record-table.ts'

const STOPPING = failure('stopping', 'cannot store an update of the cluster metadata: this server is shutting down')

export interface MetadataStore {
  /** The home group's log index of the metadata, or 0 if there is none yet. */
  readonly index: number
  readonly view: MetadataView | undefined
  /** Reads the files. If one is damaged the store stays empty, and the feed sends a snapshot. */
  load(done: Done<void>): void
  /**
   * Applies an update that was requested at an index not above the present one. On success the metadata is at least as
   * new as the update. Errors: those of the disk.
   */
  apply(update: MetadataUpdate, done: Done<void>): void
  /** Applies nothing more, and calls back once no write is in progress. */
  close(done: () => void): void
  /** Deletes the files of a closed store. */
  remove(done: () => void): void
}

export function createMetadataStore(
  world: World,
  {
    dataDirectory,
    metadataWitness,
  }: Pick<ServerOptions, 'dataDirectory'> & {
    readonly metadataWitness?: (index: number, records: EngineReader) => void
  },
  onChange: (before: MetadataView | undefined) => void,
): MetadataStore {
  const files = openMetadataFiles(world, dataDirectory)
  const decode = createMetadataDecoder(HOME_SPACE)
  let table = EMPTY_TABLE
  let index = 0
  let view: MetadataView | undefined
  /** Calls of `apply` and `close` that wait for the write in progress. Undefined if there is none. */
  let waiting: (() => void)[] | undefined
  let isClosed = false

  const apply = (update: MetadataUpdate, done: Done<void>, isDurable = false): void => {
    if (waiting !== undefined) return void waiting.push(() => apply(update, done))
    if (isClosed) return done(err(STOPPING))
    // Replies overtake each other, and a home server may lag behind the one that was asked before.
    if (update.index <= index) return done(ok())
    const next = updateTable(table, update)
    const before = view
    const adopt = (): void => {
      invariant(update.index > index, 'metadata-never-back', () => `${update.index} after ${index}`)
      ;({ table } = next)
      ;({ index } = update)
      if (next.changed.length > 0)
        view = decode(
          table,
          next.changed.map(({ key }) => key),
        )
      metadataWitness?.(index, table)
      if (next.changed.length > 0) onChange(before)
    }
    if (isDurable || next.changed.length === 0) {
      adopt()
      return done(ok())
    }
    waiting = []
    return files.save(update.index, { changed: next.changed, all: next.table.rows }, (saved) => {
      const queued = waiting ?? []
      waiting = undefined
      if (saved.ok && !isClosed) adopt()
      done(isClosed ? err(STOPPING) : saved)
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
      files.load((stored) => {
        if (!stored.ok) return done(stored)
        const last = stored.value.at(-1)
        if (last === undefined) return done(ok())
        // Listeners must not see the snapshot without the delta.
        const { rows } = stored.value.reduce((merged, update) => updateTable(merged, update).table, EMPTY_TABLE)
        return apply({ index: last.index, isSnapshot: true, records: rows }, done, true)
      }),
    apply: (update, done) => apply(update, done),
    close(done) {
      isClosed = true
      if (waiting === undefined) done()
      else waiting.push(done)
    },
    remove: files.remove,
  }
}

/**
 * Builds a space's records from an etcd's history, preserving revisions, versions and lease ids. etcd orders changes by
 * revision and a space also by key, so the caller supplies an external sort.
 */
import { compareBytes, EMPTY, equalBytes, writeU32, type SpaceId } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { BackupPair } from '../../protocol/wire/index.ts'
import { compactionRecord } from './compaction.ts'
import {
  attachedKey,
  keyCountRecord,
  keyFits,
  leaseCountKey,
  newestKey,
  newestOfSuperseded,
  revisionKey,
  revisionValue,
  supersededKey,
  userKeyOf,
} from './key-layout.ts'
import { leaseRecord, type Lease } from './leases.ts'
import { encodeStored, encodeTombstone, isTombstone, storedLease } from './version-encoding.ts'

/** External sort of key-value pairs by key. */
export interface PairSorter {
  /** Adds a copy of the key-value pair to the sort. Keys are unique. */
  add(key: Uint8Array, value: Uint8Array): void
  sorted(): Generator<BackupPair>
}

/** One change from an etcd's history. `pair` is undefined for a deletion. */
export type ImportedChange = {
  readonly main: number
  readonly sub: number
  readonly key: Uint8Array
  readonly pair: KeyValue | undefined
}

export interface Import {
  /** Adds the next change, in revision order. Returns false if the key is too long for a space. */
  add(change: ImportedChange): boolean
  /**
   * Builds a change's revision index record. The caller writes these in revision order, before the records of `rest`.
   */
  indexed(change: Pick<ImportedChange, 'main' | 'sub' | 'key'>, isDeletion: boolean): BackupPair
  /** Yields the version, lease and count records in engine key order. Returns the number of live keys. */
  rest(): Generator<BackupPair, number>
}

/**
 * Builds an imported space's compaction record, which sorts first. Old versions are already removed up to revision
 * `finished`.
 */
export function importedCompaction(space: SpaceId, compacted: number, finished: number): BackupPair {
  return compactionRecord(space, { compacted, finished, target: finished, main: 0, sub: 0 })
}

export function createImport(
  space: SpaceId,
  leases: ReadonlyMap<bigint, Lease>,
  { versions, attached }: { readonly versions: PairSorter; readonly attached: PairSorter },
): Import {
  return {
    add({ main, sub, key, pair }) {
      if (!keyFits(key)) return false
      const stored = pair === undefined ? encodeTombstone(main, sub) : encodeStored(pair, sub)
      versions.add(supersededKey(newestKey(space, key), main, sub), stored)
      return true
    },
    indexed: ({ main, sub, key }, isDeletion) => ({
      key: revisionKey(space, main, sub),
      value: revisionValue(key, isDeletion),
    }),
    *rest() {
      let keys = 0
      let newest: Uint8Array = EMPTY
      for (const { key, value } of versions.sorted()) {
        // A key's versions sort newest first. The newest is stored under an engine key without a revision.
        const of = newestOfSuperseded(key)
        if (equalBytes(of, newest)) {
          yield { key, value }
          continue
        }
        newest = of.slice()
        yield { key: newest, value }
        if (isTombstone(value)) continue
        keys++
        const lease = storedLease(value)
        if (leases.has(lease)) attached.add(attachedKey(space, lease, userKeyOf(newest)), EMPTY)
      }
      const sorted = Array.from(leases.values(), (lease) => leaseRecord(space, lease))
      yield* sorted.sort((a, b) => compareBytes(a.key, b.key))
      yield* attached.sorted()
      const leaseCount = new Uint8Array(4)
      writeU32(leaseCount, 0, leases.size)
      yield { key: leaseCountKey(space), value: leaseCount }
      yield keyCountRecord(space, keys)
      return keys
    },
  }
}

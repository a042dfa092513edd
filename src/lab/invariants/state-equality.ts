/**
 * Invariant: replicas at the same applied index have identical state: keys and versions, leases, the phases and sizes
 * of secondary indexes, and the records of proposals, sessions, members and alarms. The revision is compared at every
 * index, the rest by hash about every 24 entries, when two replicas stop at the same index.
 */
import { crc32, EMPTY, utf8, type SpaceId } from '../../platform/base/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import { replicaPrefix, type MvccStore } from '../../storage/mvcc/index.ts'
import { loadBounds } from '../../replication/replica/index.ts'
import type { ReportViolation } from './raft-model.ts'

const SAMPLE_EVERY = 24
/**
 * Record types excluded from the state hash: only the applied index, whose record carries an extra flag on a replica
 * that received a snapshot.
 */
const OWN_KINDS: ReadonlySet<number> = new Set([0])

export interface StateEquality {
  applied(name: string, index: number, engine: EngineReader, store: MvccStore): void
}

export function createStateEquality(report: ReportViolation, space: SpaceId): StateEquality {
  const samples = new Map<number, { readonly name: string; readonly parts: StateDigests }>()
  const revisions = new Map<number, { readonly name: string; readonly revision: number }>()
  let newest = 0
  return {
    applied(name, index, engine, store) {
      // The next log entry is partly applied, so this replica's state cannot be compared with others.
      if (!store.isWhole()) return
      const { revision } = store
      const first = revisions.get(index)
      if (first === undefined) revisions.set(index, { name, revision })
      else if (first.revision !== revision)
        report(
          'state equal',
          `${name} is at revision ${revision} with ${index} applied, and ${first.name} was at ${first.revision} there`,
        )
      const known = samples.get(index)
      if (known === undefined) {
        if (index < newest + SAMPLE_EVERY) return
        newest = index
        samples.set(index, { name, parts: digestsOf(engine, store, space) })
        return
      }
      if (known.name === name) return
      const parts = digestsOf(engine, store, space)
      for (const part of Object.keys(parts) as (keyof StateDigests)[])
        if (parts[part] !== known.parts[part])
          report('state equal', `${known.name} and ${name} have applied ${index}, and their ${part} differ`)
    },
  }
}

export type StateDigests = {
  readonly keys: string
  readonly leases: number
  readonly indexes: string
  readonly records: number
}

export function digestsOf(engine: EngineReader, store: MvccStore, space: SpaceId): StateDigests {
  // After a split, each replica deletes the handed-over keys at its own pace, so hash only the shard's own range.
  const end = loadBounds(engine, space)?.end ?? EMPTY
  const cursor = store.hash(0, crc32, () => ({ after: -1, end }))
  while (!cursor.step(100_000));
  const result = cursor.result()
  const keys = result.ok ? `${result.value.hash} at ${store.revision} above ${result.value.compactedRevision}` : 'none'
  let leases = 0
  store.leases.visit(undefined, 1_000_000, ({ id, ttl, remaining }) => {
    leases = crc32(utf8(`${id}:${ttl}:${remaining}`), leases)
    store.leases.visitKeys(id, undefined, 1_000_000, (key) => (leases = crc32(key, leases)))
  })
  const indexes = JSON.stringify([
    store
      .indexes()
      .map(({ id, phase, entryCount, segments }) => [
        id,
        phase,
        entryCount,
        segments?.generation,
        segments?.conversion?.entryCount,
      ]),
    store.tableGuards.all(),
  ])
  return { keys, leases, indexes, records: recordsOf(engine, space) }
}

function recordsOf(engine: EngineReader, space: SpaceId): number {
  const prefix = replicaPrefix(space)
  const end = prefix.slice()
  end[end.length - 1] = (end.at(-1) ?? 0) + 1
  const cursor = engine.scan(prefix, end)
  let digest = 0
  while (cursor.next()) {
    if (OWN_KINDS.has(cursor.key[prefix.length] ?? 0)) continue
    digest = crc32(cursor.value, crc32(cursor.key, digest))
  }
  cursor.close()
  return digest
}

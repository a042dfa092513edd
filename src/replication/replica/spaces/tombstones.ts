/**
 * A deleted space's tombstone keeps its name taken until its replicas are fenced (`cluster/spaces/deletion-fence.ts`).
 * The record is keyed by the name, and holds the space's number and then its servers, each as a u64.
 */
import { concatBytes, EMPTY, failure, groupId, memberId, text, utf8 } from '../../../platform/base/index.ts'
import type { Failure, GroupId, MemberId, SpaceId } from '../../../platform/base/index.ts'
import type { SpaceRecord } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { readU64, recordEnd, recordKey, u64 } from '../metadata-records.ts'

const FIELD_BYTES = 8

export type Tombstone = { readonly number: GroupId; readonly servers: readonly MemberId[] }
type Generation = Pick<SpaceRecord, 'name' | 'number'>

export interface Tombstones {
  readonly get: (name: string) => Tombstone | undefined
  /** The names that tombstones hold, by the number of the deleted space. */
  readonly names: () => ReadonlyMap<GroupId, string>
  /** `records` are those of the space, or of all its shards. */
  add(deleted: Generation, records: readonly SpaceRecord[], writer: EngineWriter): void
  /** Leaves the tombstone of another generation, because a proposal can arrive late. */
  remove(fenced: Generation, writer: EngineWriter): void
  checkFree(name: string): Failure | undefined
}

const numberIn = (stored: Uint8Array): GroupId => groupId(Number(readU64(stored, 0)))

export function openTombstones(engine: EngineReader, space: SpaceId): Tombstones {
  const keyOf = (name: string): Uint8Array => recordKey(space, 'tombstone', utf8(name))
  const get = (name: string): Tombstone | undefined => {
    const stored = engine.get(keyOf(name))
    if (stored === undefined) return undefined
    const servers: MemberId[] = []
    for (let at = FIELD_BYTES; at < stored.length; at += FIELD_BYTES) servers.push(memberId(readU64(stored, at)))
    return { number: numberIn(stored), servers }
  }
  return {
    get,
    names() {
      const names = new Map<GroupId, string>()
      const prefix = recordKey(space, 'tombstone', EMPTY)
      const cursor = engine.scan(prefix, recordEnd(space, 'tombstone'))
      while (cursor.next()) names.set(numberIn(cursor.value), text(cursor.key.subarray(prefix.length)))
      cursor.close()
      return names
    },
    add({ name, number }, records, writer) {
      const servers = new Set(records.flatMap(({ copies }) => copies.map(({ server }) => server)))
      writer.put(keyOf(name), concatBytes([BigInt(number), ...servers].map(u64)))
    },
    remove({ name, number }, writer) {
      if (get(name)?.number === number) writer.remove(keyOf(name))
    },
    checkFree: (name) => get(name) && failure('space-exists', `the space ${JSON.stringify(name)} is being deleted`),
  }
}

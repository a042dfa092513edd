/**
 * Every kind of engine record declares its owner, with which it ends, or a bound in bytes. A census finds the records that
 * have outlived their owners. The tables are exhaustive, so a new kind does not compile without a declaration.
 */
import { crdtKindOf } from '../../replication/crdt/index.ts'
import { kindOfRecord, MAX_SESSIONS } from '../../replication/replica/index.ts'
import type { EngineReader } from '../../storage/engine/index.ts'
import { recordKindOf, spaceInterval } from '../../storage/mvcc/index.ts'
import type { SpaceId } from '../../platform/base/index.ts'

/**
 * A `change` is a put or delete that is live or not yet compacted. A `server` is one that was ever a member, and an
 * `incarnation` any run of one that has written to the space.
 */
export type Owner =
  | 'change'
  | 'lease'
  | 'queue'
  | 'server'
  | 'space'
  | 'user'
  | 'transaction'
  | 'crdt'
  | 'index'
  | 'incarnation'

/** `each` is the most records of one owner, and `shared` the number of those that have none. */
type Declaration =
  | { readonly owner: Owner; readonly each: number; readonly shared: number }
  | { readonly maxBytes: number }
  | { readonly owner: Owner; readonly bytesEach: number; readonly sharedBytes: number }
type Table<KindOf extends (key: Uint8Array) => string | undefined> = Readonly<
  Record<Exclude<ReturnType<KindOf>, 'replica' | undefined>, Declaration>
>

const ownedBy = (owner: Owner, each: number = 1, shared: number = 0): Declaration => ({ owner, each, shared })
const SMALL: Declaration = { maxBytes: 4_096 }
const NEVER_STORED: Declaration = { maxBytes: 0 }

const STORE: Table<typeof recordKindOf> = {
  meta: SMALL,
  revision: ownedBy('change'),
  version: ownedBy('change'),
  lease: ownedBy('lease'),
  attached: ownedBy('change'),
  leases: SMALL,
  queue: ownedBy('queue', 1, 1),
  ready: ownedBy('queue', Number.MAX_SAFE_INTEGER),
  time: ownedBy('change', 1, 2),
  user: ownedBy('change', 1, 1),
  holder: ownedBy('lease'),
  // A space remembers up to 256 definitions, including dropped ones.
  index: { maxBytes: 256 * 8_192 },
  entry: ownedBy('index', Number.MAX_SAFE_INTEGER),
  stamps: { maxBytes: 256 * 64 * 1_000 },
  table: { maxBytes: 10_000 * 1_300 },
}

const REPLICA: Table<typeof kindOfRecord> = {
  position: SMALL,
  window: ownedBy('server'),
  // Deduplication needs these after their clients have gone. Larger responses end with the history, when room is
  // short, or within two days once there are 64 sessions.
  session: { maxBytes: MAX_SESSIONS * 660 },
  sessionByUse: { maxBytes: MAX_SESSIONS * 80 },
  sessionCount: SMALL,
  sessionForgotten: SMALL,
  sessionBody: ownedBy('change'),
  time: SMALL,
  uptime: SMALL,
  timer: { maxBytes: 65_536 },
  compactionReason: SMALL,
  alarm: ownedBy('server', 2),
  member: ownedBy('server'),
  memberRemoved: ownedBy('server'),
  voters: SMALL,
  follow: SMALL,
  restore: SMALL,
  space: ownedBy('space'),
  lastSpace: SMALL,
  drained: ownedBy('server'),
  spaceRoot: ownedBy('space'),
  spaceRight: ownedBy('user', Number.MAX_SAFE_INTEGER),
  userNumber: ownedBy('user'),
  lastUser: SMALL,
  spaceReserved: ownedBy('space'),
  mark: ownedBy('server'),
  identity: SMALL,
  tombstone: ownedBy('space'),
  scaling: { maxBytes: 262_144 },
  auth: SMALL,
  authUser: ownedBy('user'),
  authRole: ownedBy('user'),
  bounds: SMALL,
  cuts: { maxBytes: 65_536 },
  lock: ownedBy('transaction'),
  sharedUsers: NEVER_STORED,
  settings: NEVER_STORED,
  later: NEVER_STORED,
}

/** It has no safe bound: without an actor's entry, a replica would accept that actor's deleted values again. */
const VERSION_VECTOR: Declaration = { owner: 'incarnation', bytesEach: 16, sharedBytes: 32 }

const CRDT: Table<typeof crdtKindOf> = {
  vector: VERSION_VECTOR,
  floor: VERSION_VECTOR,
  cell: ownedBy('crdt'),
  time: SMALL,
  end: ownedBy('crdt'),
}

function declarationOf(key: Uint8Array): readonly [kind: string, declaration: Declaration] {
  const [store, replica, crdt] = [recordKindOf(key), kindOfRecord(key), crdtKindOf(key)]
  if (replica !== undefined) return [`replica ${replica}`, REPLICA[replica]]
  if (store !== undefined && store !== 'replica') return [store, STORE[store]]
  return crdt === undefined ? [`unknown ${key[3]}`, NEVER_STORED] : [`CRDT ${crdt}`, CRDT[crdt]]
}

/** Describes the kinds of a space's records that exceed their declarations, given how many owners exist. */
export function undeclaredRecords(
  reader: EngineReader,
  space: SpaceId,
  owners: Readonly<Partial<Record<Owner, number>>>,
): readonly string[] {
  const kinds = new Map<string, { readonly declaration: Declaration; count: number; sizeBytes: number }>()
  const { start, end } = spaceInterval(space)
  const cursor = reader.scan(start, end)
  while (cursor.next()) {
    const [kind, declaration] = declarationOf(cursor.key)
    const found = kinds.get(kind) ?? { declaration, count: 0, sizeBytes: 0 }
    found.count++
    found.sizeBytes += cursor.key.length + cursor.value.length
    kinds.set(kind, found)
  }
  cursor.close()
  return Array.from(kinds).flatMap(([kind, { declaration, count, sizeBytes }]) => {
    if ('maxBytes' in declaration)
      return sizeBytes > declaration.maxBytes ? [`${sizeBytes} bytes of the kind ${kind}`] : []
    const { owner } = declaration
    const ownerCount = owners[owner] ?? 0
    if ('bytesEach' in declaration) {
      const maxBytes = ownerCount === 0 ? 0 : ownerCount * declaration.bytesEach + declaration.sharedBytes
      return sizeBytes > maxBytes
        ? [`${sizeBytes} bytes of the kind ${kind}, for ${ownerCount} of its owner ${owner}`]
        : []
    }
    const { each, shared } = declaration
    return count > ownerCount * each + shared
      ? [`${count} records of the kind ${kind}, for ${ownerCount} of its owner ${owner}`]
      : []
  })
}

/**
 * Every kind of replicated record is either restored with a cluster or left behind for a stated reason. The kinds come
 * from the code, so a new one fails here until it is decided. Add one that returns to `replicated-state.testkit.ts` too.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { isSaved } from '../../src/ops/backup/saved-objects.ts'
import { spaceId } from '../../src/platform/base/index.ts'
import { recordToRestore } from '../../src/replication/replica/index.ts'
import { kindOfRecord, type RecordKind } from '../../src/replication/replica/metadata-records.ts'
import { replicaPrefix } from '../../src/storage/mvcc/index.ts'
import { recordKindOf } from '../../src/storage/mvcc/key-layout.ts'

/** `copied`: the record itself returns. Anything else says how its meaning returns, or why it does not. */
const COPIED = 'copied'
const OF_OLD_SERVERS = 'describes the old servers'
const OF_OLD_CLIENTS = 'deduplicates requests to the old cluster'
const WITH_SPACE = 'returns when the space is created again'
const DERIVED = 'is derived from the copied records'

const METADATA: Readonly<Record<RecordKind, string>> = {
  position: 'the number of voters is set again, if there were data servers',
  window: OF_OLD_CLIENTS,
  session: OF_OLD_CLIENTS,
  sessionByUse: OF_OLD_CLIENTS,
  sessionCount: OF_OLD_CLIENTS,
  sessionForgotten: OF_OLD_CLIENTS,
  sessionBody: OF_OLD_CLIENTS,
  time: 'the new leader keeps its own time',
  uptime: 'the waiting periods of maintenance start again',
  timer: 'the waiting periods of maintenance start again',
  compactionReason: 'it describes a limit of the old servers',
  alarm: OF_OLD_SERVERS,
  member: OF_OLD_SERVERS,
  memberRemoved: OF_OLD_SERVERS,
  voters: 'is set again',
  follow: 'a restore follows an etcd only with --follow',
  restore: 'describes an earlier restore',
  space: WITH_SPACE,
  lastSpace: WITH_SPACE,
  drained: OF_OLD_SERVERS,
  spaceRoot: WITH_SPACE,
  spaceRight: WITH_SPACE,
  userNumber: COPIED,
  lastUser: COPIED,
  tombstone: OF_OLD_SERVERS,
  spaceReserved: 'describes an earlier restore',
  mark: OF_OLD_SERVERS,
  identity: 'is drawn anew; skein backup adopt hands over the target',
  scaling: 'the policy is set again',
  auth: COPIED,
  authUser: COPIED,
  authRole: COPIED,
  bounds: WITH_SPACE,
  cuts: WITH_SPACE,
  lock: 'is not part of a snapshot of a sharded space, which waits for its intents',
  sharedUsers: WITH_SPACE,
  settings: WITH_SPACE,
  later: 'wraps a record of the store',
}

const STORE: Readonly<Record<NonNullable<ReturnType<typeof recordKindOf>>, string>> = {
  meta: DERIVED,
  replica: 'see the metadata',
  revision: DERIVED,
  version: COPIED,
  lease: COPIED,
  attached: DERIVED,
  leases: DERIVED,
  queue: DERIVED,
  ready: DERIVED,
  time: COPIED,
  user: COPIED,
  holder: COPIED,
  index: COPIED,
  entry: DERIVED,
  stamps: DERIVED,
  table: DERIVED,
}

const NOT_SAVED_OF_OBJECTS: Readonly<Record<string, string>> = {
  'c/': DERIVED,
  'y/': DERIVED,
  'n/': 'is counted again',
  'q/': 'the lifecycle rules run again',
  's/': OF_OLD_SERVERS,
  'm/': OF_OLD_SERVERS,
  'g/': 'is garbage',
  'h/': 'pins the blobs of a running backup',
  'u/': 'incomplete uploads are not saved',
  't/fence': OF_OLD_CLIENTS,
  't/backup': 'is set to the time of the restored snapshot',
  't/packing': 'returns with the first pack',
  't/sweep': 'a sweep is due at once',
  't/replicas': 'returns with any replication factor but the default',
}

const SPACE = spaceId(1)

function check(
  fates: Readonly<Record<string, string>>,
  head: Uint8Array,
  kindOf: (key: Uint8Array) => string | undefined,
): void {
  const keys = Array.from({ length: 256 }, (_, byte) => Uint8Array.of(...head, byte))
  const found = keys.flatMap((key) => {
    const kind = kindOf(key)
    return kind === undefined ? [] : [[kind, recordToRestore(SPACE, { key, value: key }, true) !== undefined] as const]
  })
  const stated = Object.entries(fates).map(([kind, fate]) => [kind, fate === COPIED] as const)
  assert.deepEqual(Object.fromEntries(found), Object.fromEntries(stated))
}

test('a restore accounts for every kind of metadata record', () => check(METADATA, replicaPrefix(SPACE), kindOfRecord))

test('a restore accounts for every kind of record in the store', () =>
  check(STORE, replicaPrefix(SPACE).subarray(0, -1), recordKindOf))

test('a backup accounts for every key prefix of the object metadata', () => {
  const root = new URL('../../../src/objects/', import.meta.url)
  const sources = readdirSync(root, { recursive: true, encoding: 'utf8' }).filter((name) =>
    /(?<!test|testkit)\.ts$/.test(name),
  )
  const prefixes = sources.flatMap((name) =>
    Array.from(
      readFileSync(new URL(name, root), 'utf8').matchAll(/^(?:export )?const [A-Z_]+\b.*'([a-z]\/[a-z]*)'\)?$/gm),
      ([, prefix = '']) => prefix,
    ),
  )
  assert.deepEqual(
    [...new Set(prefixes.filter((prefix) => !isSaved(prefix)))].toSorted(),
    Object.keys(NOT_SAVED_OF_OBJECTS).toSorted(),
  )
})

/**
 * Converts an etcd snapshot to a Skein backup with the same revisions, history, leases, users and roles. Members,
 * alarms and the log position are dropped.
 *
 * The file is read twice, because the header comes first, then the revision index, then the versions by key.
 */
import type { Failure, Result } from '../../../platform/base/index.ts'
import {
  EMPTY,
  failure,
  MAX_SUPPORTED_LEVEL,
  SkeinError,
  spaceId,
  term,
  text,
  utf8,
} from '../../../platform/base/index.ts'
import type { Lease, PairSorter } from '../../../storage/mvcc/index.ts'
import { createImport, importedCompaction, MAX_KEY_BYTES } from '../../../storage/mvcc/index.ts'
import { KEY_VALUE } from '../../../protocol/etcd/index.ts'
import type { BackupPair, BoltFile, EtcdBucket, HashFunctions } from '../../../protocol/wire/index.ts'
import {
  USERS_LEVEL,
  createBackupEncoder,
  ETCD_LEASE,
  ETCD_USER,
  decodeRevision,
  ROLE_RECORD,
  AUTH_RECORD,
  USER_RECORD,
  ETCD_BUCKETS,
  etcdNumber,
} from '../../../protocol/wire/index.ts'
import { encodePosition, positionKey, recordKey } from '../metadata-records.ts'

/** Group and space ids of the `default` space, the same in every cluster. */
const HOME = { group: 1, space: 1 } as const
const SPACE = spaceId(HOME.space)
const BLOCK_BYTES = 64 * 1024
const BLOCK_PAIRS = 512
/** Size limit of an imported value, because the backup decoder rejects larger blocks. */
const MAX_PAIR_BYTES = 15 * 1024 * 1024
/** The conversion yields after this many key-value pairs, so that the caller can cancel it. */
const PAIRS_PER_STEP = 2_000

export type EtcdSummary = {
  /** The oldest etcd version that writes snapshots of this format, such as `3.5`. */
  readonly version: string
  readonly revision: number
  readonly compactedRevision: number
  readonly keys: number
  readonly versions: number
  readonly leases: number
  readonly users: number
}

/** Infers from a snapshot's `meta` bucket which etcd version wrote it. */
export function etcdVersionOf(db: BoltFile): string {
  const meta = pairsOf(db, 'meta')
  const stored = meta.get('storageVersion')
  if (stored !== undefined && stored.length > 0) return text(stored).replace(/^(\d+\.\d+)\..*$/, '$1')
  return meta.has('term') ? '3.5' : '3.4 or older'
}

/**
 * Yields the backup's chunks; an empty chunk only yields control. Throws SkeinError: `backup-damaged`, `data-newer`
 * (unknown bbolt buckets), or `invalid-request` (a key or value too long for Skein).
 */
export function* backupOfEtcd(
  db: BoltFile,
  sorters: { readonly versions: PairSorter; readonly attached: PairSorter },
  hashFunctions: HashFunctions,
): Generator<Uint8Array, EtcdSummary> {
  rejectUnknownBuckets(db)
  const meta = pairsOf(db, 'meta')
  const finished = etcdNumber(meta.get('finishedCompactRev')) ?? -1
  const compacted = Math.max(finished, etcdNumber(meta.get('scheduledCompactRev')) ?? -1)
  const leases = leasesOf(db)
  const store = createImport(SPACE, leases, sorters)

  let revision = Math.max(1, compacted)
  let versions = 0
  let tooLong = 0
  let firstLong = ''
  const observeRevision = (main: number): void => {
    revision = Math.max(revision, main)
  }
  for (const change of changesOf(db, observeRevision)) {
    if (++versions % PAIRS_PER_STEP === 0) yield EMPTY
    const isLong = !store.add(change) || (change.pair?.value.length ?? 0) > MAX_PAIR_BYTES
    if (isLong && ++tooLong === 1) firstLong = JSON.stringify(text(change.key.subarray(0, 60)))
  }
  if (tooLong > 0) {
    const what = `${tooLong} versions of keys are too long for Skein, first of ${firstLong}`
    const limits = `a key has at most ${MAX_KEY_BYTES} bytes, and a value ${MAX_PAIR_BYTES}`
    throw refused('invalid-request', `${what}: ${limits}`, 'Delete these keys in etcd, compact it, and save it again.')
  }

  const encoder = createBackupEncoder(hashFunctions)
  const users = pairsOf(db, 'authUsers')
  const position = { index: Math.max(1, etcdNumber(meta.get('consistent_index')) ?? 1), term: 1 }
  const level = users.size > 0 ? USERS_LEVEL : 0
  yield encoder.header({
    ...HOME,
    ...position,
    clusterId: 0n,
    memberId: 0n,
    revision,
    compactedRevision: compacted,
    level,
  })

  let keys = 0
  const records = function* (): Generator<BackupPair> {
    if (compacted >= 0) yield importedCompaction(SPACE, compacted, finished)
    const config = {
      voters: [],
      votersOutgoing: [],
      learners: [],
      learnersNext: [],
      autoLeave: false,
      level: MAX_SUPPORTED_LEVEL,
    }
    yield { key: positionKey(SPACE), value: encodePosition({ restored: false, term: term(position.term), config }) }
    yield* userRecords(db, users)
    for (const change of changesOf(db)) yield store.indexed(change, change.pair === undefined)
    keys = yield* store.rest()
  }
  let block: BackupPair[] = []
  let sizeBytes = 0
  for (const pair of records()) {
    if (block.length > 0 && (sizeBytes + pair.value.length > BLOCK_BYTES || block.length >= BLOCK_PAIRS)) {
      yield encoder.block(block)
      block = []
      sizeBytes = 0
    }
    block.push(pair)
    sizeBytes += pair.key.length + pair.value.length
  }
  if (block.length > 0) yield encoder.block(block)
  yield encoder.end()
  const summary = { revision, compactedRevision: compacted, keys, versions, leases: leases.size, users: users.size }
  return { version: etcdVersionOf(db), ...summary }
}

function rejectUnknownBuckets(db: BoltFile): void {
  const unknown = db.buckets.filter((name) => !ETCD_BUCKETS.includes(name as EtcdBucket))
  if (!db.buckets.includes('key')) throw damaged('it is a bbolt file, but not an etcd database')
  if (unknown.length === 0) return
  const what = `it was written by a newer etcd: this version of Skein does not know ${unknown.map((name) => JSON.stringify(name)).join(', ')}`
  throw refused('data-newer', what, 'Use a newer version of Skein, or copy the keys with etcdctl make-mirror.')
}

type EtcdChange = Parameters<ReturnType<typeof createImport>['add']>[0]

/**
 * Yields the key changes in an etcd snapshot. `onRevision` also sees the empty revisions that `etcdutl snapshot restore
 * --bump-revision` leaves.
 */
function* changesOf(db: BoltFile, onRevision?: (main: number) => void): Generator<EtcdChange> {
  for (const { key, value } of db.pairs('key')) {
    const position = decodeRevision(key)
    if (position === undefined) throw damaged('a key in it is not a revision')
    onRevision?.(position.main)
    if (value.length === 0) continue
    const pair = read(KEY_VALUE.decode(value), 'a pair')
    if (!position.isDeletion && pair.modRevision !== position.main)
      throw damaged(`revision ${position.main} has a pair of revision ${pair.modRevision}`)
    yield { main: position.main, sub: position.sub, key: pair.key, pair: position.isDeletion ? undefined : pair }
  }
}

function leasesOf(db: BoltFile): ReadonlyMap<bigint, Lease> {
  const leases = new Map<bigint, Lease>()
  for (const { value } of db.pairs('lease')) {
    const lease = read(ETCD_LEASE.decode(value), 'a lease')
    leases.set(lease.id, lease)
  }
  return leases
}

function* userRecords(db: BoltFile, users: ReadonlyMap<string, Uint8Array>): Generator<BackupPair> {
  const roles = pairsOf(db, 'authRoles')
  if (users.size + roles.size === 0) return
  const auth = pairsOf(db, 'auth')
  const revision = etcdNumber(auth.get('authRevision')) ?? 1
  const isEnabled = auth.get('authEnabled')?.[0] === 1
  yield { key: recordKey(SPACE, 'auth', EMPTY), value: AUTH_RECORD.encode({ isEnabled, revision }) }
  for (const [name, value] of users) {
    const { password, roles: roleNames } = read(ETCD_USER.decode(value), 'a user')
    const user = { name, passwordHash: password, passwordRevision: revision, roles: Array.from(roleNames).sort() }
    yield { key: recordKey(SPACE, 'authUser', utf8(name)), value: USER_RECORD.encode(user) }
  }
  for (const [name, value] of roles) {
    const role = read(ROLE_RECORD.decode(value), 'a role')
    yield { key: recordKey(SPACE, 'authRole', utf8(name)), value: ROLE_RECORD.encode(role) }
  }
}

/** Loads a small bbolt bucket into memory. */
function pairsOf(db: BoltFile, bucket: EtcdBucket): ReadonlyMap<string, Uint8Array> {
  return new Map(Array.from(db.pairs(bucket), ({ key, value }) => [text(key), value.slice()]))
}

function read<T>(decoded: Result<T>, what: string): T {
  if (decoded.ok) return decoded.value
  throw damaged(`${what} in it cannot be read: ${decoded.error.message}`)
}

function damaged(why: string): SkeinError {
  return new SkeinError(failure('backup-damaged', why))
}

function refused(code: Failure['code'], message: string, hint: string): SkeinError {
  return new SkeinError({ ...failure(code, message), hint })
}

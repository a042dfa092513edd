/**
 * Restores a backup into a strong space through its log, with revisions, versions, leases and users.
 *
 * From `reserve` or `begin` until `finish` the space rejects clients and its leases do not expire. The progress is
 * replicated state, so a restore survives failovers, restarts and snapshots, and any client with the same file can
 * resume it. An entry that is applied twice has no further effect, and one that is rejected has none.
 *
 * The home group takes a backup only as the first step of a restore of the whole, empty cluster. It then also records
 * the later steps, which are restores into other groups.
 */
import type { Failure, Result, SpaceId } from '../../../platform/base/index.ts'
import {
  compareBytes,
  concatBytes,
  EMPTY,
  equalBytes,
  err,
  failure,
  invariant,
  ok,
  utf8,
  spaceId,
} from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { MvccStore, Slice } from '../../../storage/mvcc/index.ts'
import {
  isLoadedRecord,
  kindInterval,
  MAX_KEY_BYTES,
  MAX_LEASES,
  spaceInterval,
  recordKindOf,
} from '../../../storage/mvcc/index.ts'
import {
  AUTH_RECORD,
  decodeRestoreRecord,
  RESTORE_GAP_MESSAGE,
  ROLE_RECORD,
  USER_RECORD,
  encodeRestoreProgress,
  encodeRestoreRecord,
  OBJECT_METADATA_SPACE,
  type BackupPair,
  type FollowRecord,
  type ShardBounds,
  type RestoreEntry,
  type RestoreProgress,
  type RestoreRecord,
  INDEX_RECORD,
  type IndexRecord,
} from '../../../protocol/wire/index.ts'
import type { Operation } from '../apply/operations.ts'
import { isBeforeCutover } from '../etcd-mirror.ts'
import { kindOfRecord, readU64, recordKey } from '../metadata-records.ts'
import { laterRecord, SPACE_BYTES } from '../snapshots/backup-compat.ts'
import type { Answer, ReplicaEnvironment, ReplicaOptions } from '../types.ts'
import { isRoot, ROOT } from '../auth/auth-changes.ts'
import { openAuth, type Auth } from '../auth/auth.ts'
import { openCatalogue, type Catalogue } from './catalogue.ts'

const RESERVED: RestoreRecord = {
  phase: 'reserved',
  backup: EMPTY,
  revision: 1,
  last: EMPTY,
  keys: 0,
  leases: 0,
  hasAuth: false,
  authRevision: 0,
  cluster: undefined,
}

/** Work budget (`Slice` steps) charged for restoring one record with its index entries. */
const STEPS_PER_RECORD = 5
/** Highest revision that a backup may have. It leaves room for further writes below 2^53. */
const MAX_REVISION = 2 ** 52
/** Bounds the list of failed steps. A cluster has far fewer spaces. */
const MAX_STEPS = 10_000

/**
 * Loads the restore progress. A space created for a restore rejects clients even before it has applied its first
 * entries.
 */
export function loadRestore(
  engine: EngineReader,
  { space, isReserved = false }: Pick<ReplicaOptions, 'space' | 'isReserved'>,
): RestoreRecord | undefined {
  const stored = engine.get(recordKey(space, 'restore', EMPTY))
  if (stored === undefined) return isReserved ? RESERVED : undefined
  const record = decodeRestoreRecord(stored)
  invariant(record.ok, 'restore-record', () => (record.ok ? '' : record.error.message))
  return record.value
}

export const isRestoring = (record: RestoreRecord | undefined): boolean =>
  record !== undefined && record.phase !== 'restored'

const RESTORING = failure('restoring', 'this space is being restored from a backup, and answers no clients yet')

export const restoreRefusal = (record: RestoreRecord | undefined): Failure | undefined =>
  isRestoring(record) ? RESTORING : undefined

export function refusalWhileRestoring(record: RestoreRecord | undefined, operation: Operation): Failure | undefined {
  if (!isRestoring(record) || operation.type === 'restore' || operation.type === 'alarm') return undefined
  return operation.type === 'auth' && operation.request.type === 'begin' ? undefined : RESTORING
}

/**
 * Converts a backup record to the form that is replicated through the Raft log. Undefined if a restore does not need
 * it.
 */
export function recordToRestore(space: SpaceId, pair: BackupPair, isHome = false): BackupPair | undefined {
  const { key } = laterRecord(space, pair) ?? pair
  if (!isLoadedRecord(key) && !isAuthKey(key) && !(isHome && isUserNumber(key))) return undefined
  return { key: pair.key.subarray(SPACE_BYTES), value: pair.value }
}

/** The index that a backup's record defines. It shares no memory with that record. */
export function indexIn({ key, value }: BackupPair): IndexRecord | undefined {
  return indexOf({ key: key.subarray(SPACE_BYTES), value })
}

function indexOf({ key, value }: BackupPair): IndexRecord | undefined {
  const anySpace = spaceId(0)
  const pair = { key: concatBytes([spaceInterval(anySpace).start, key]), value }
  if (recordKindOf((laterRecord(anySpace, pair) ?? pair).key) !== 'index') return undefined
  const index = INDEX_RECORD.decode(new Uint8Array(value))
  return index.ok ? index.value : undefined
}

function isAuthKey(key: Uint8Array): boolean {
  const kind = kindOfRecord(key)
  return kind === 'auth' || kind === 'authUser' || kind === 'authRole'
}

/** Access keys name their user by number, so they stay valid only if the numbers do. */
function isUserNumber(key: Uint8Array): boolean {
  const kind = kindOfRecord(key)
  return kind === 'userNumber' || kind === 'lastUser'
}

export type RestoreState = {
  readonly options: Pick<ReplicaOptions, 'space'>
  readonly environment: Pick<ReplicaEnvironment, 'engine' | 'levels'>
  readonly bounds: ShardBounds | undefined
  readonly store: MvccStore
  auth: Auth
  catalogue: Catalogue
  readonly follow: FollowRecord | undefined
  restore: RestoreRecord | undefined
  /** Reopens the MVCC store, so that it loads the restored state from the engine. */
  readonly reopenStore: () => void
}

type EntryOf<Type extends RestoreEntry['type']> = Extract<RestoreEntry, { type: Type }>

export function applyRestore(state: RestoreState, entry: RestoreEntry, slice: Slice): Result<Answer> {
  const phase = step(state, entry, slice)
  if (!phase.ok) return phase
  const { revision } = state.store
  const progress = { phase: phase.value, last: state.restore?.last ?? EMPTY, revision, cluster: state.restore?.cluster }
  return ok({ body: encodeRestoreProgress(progress), revision })
}

function step(state: RestoreState, entry: RestoreEntry, slice: Slice): Result<RestoreProgress['phase']> {
  const { restore } = state
  if (entry.type === 'reserve') {
    if (restore?.phase !== 'reserved') return ok('in-use')
    save(state, RESERVED, slice.writer)
    return ok('restoring')
  }
  if (entry.type === 'skip') return skip(state, entry, slice.writer)
  if (entry.type === 'beginCluster') return beginCluster(state, entry, slice.writer)
  if (entry.type === 'step' || entry.type === 'abandon') return endSteps(state, entry, slice.writer)
  if (restore?.phase === 'restoring' && !equalBytes(restore.backup, entry.backup)) return err(OTHER_BACKUP)
  if (entry.type === 'begin') return ok(begin(state, entry, slice.writer))
  if (restore === undefined || restore.phase === 'reserved' || !equalBytes(restore.backup, entry.backup))
    return invalid('no restore of this backup has begun in the space')
  if (restore.phase === 'restored') return ok('restored')
  if (compareBytes(entry.after, restore.last) > 0) return invalid(RESTORE_GAP_MESSAGE)
  return entry.type === 'records' ? add(state, restore, entry, slice) : finish(state, restore, entry, slice.writer)
}

const OTHER_BACKUP = failure('already-exists', 'the space is partly restored from another backup')
const invalid = (message: string): Result<never> => err(failure('invalid-request', message))

function save(state: RestoreState, record: RestoreRecord, writer: EngineWriter): void {
  state.restore = record
  writer.put(recordKey(state.options.space, 'restore', EMPTY), encodeRestoreRecord(record))
}

function begin(
  state: RestoreState,
  { backup, revision }: EntryOf<'begin'>,
  writer: EngineWriter,
): RestoreProgress['phase'] {
  const { restore, store } = state
  if (restore?.phase === 'restoring') return 'restoring'
  if (restore?.phase === 'restored')
    return equalBytes(restore.backup, backup) && restore.revision === store.revision ? 'restored' : 'in-use'
  // The home group holds the catalogue and the members, so it must stay available unless the cluster is empty.
  if (isHome(state) || state.bounds !== undefined || !store.loading.isUnused()) return 'in-use'
  store.loading.begin(writer)
  save(state, { ...RESERVED, phase: 'restoring', backup, revision }, writer)
  return 'restoring'
}

function skip(state: RestoreState, { revision }: EntryOf<'skip'>, writer: EngineWriter): Result<'in-use'> {
  if (isRestoring(state.restore)) return err(RESTORING)
  if (state.bounds !== undefined) return invalid('a shard cannot skip revisions')
  if (isBeforeCutover(state.follow)) return invalid('the space has the revisions of the etcd that it follows')
  if (revision > MAX_REVISION) return invalid(`the revision ${revision} is too high, the limit is ${MAX_REVISION}`)
  state.store.skipTo(revision, writer)
  return ok('in-use')
}

/** Only the home group has a feature level. */
const isHome = ({ environment }: RestoreState): boolean => environment.levels !== undefined

function beginCluster(
  state: RestoreState,
  { backup, revision, snapshot, steps, bumpRevision }: EntryOf<'beginCluster'>,
  writer: EngineWriter,
): Result<RestoreProgress['phase']> {
  const { restore, store, catalogue } = state
  if (!isHome(state)) return invalid('the restore of a cluster begins in the space default')
  if (steps < 1 || steps > MAX_STEPS) return invalid(`a restore has 1 to ${MAX_STEPS} steps, not ${steps}`)
  if (restore?.cluster !== undefined) {
    const { cluster } = restore
    const isSame = equalBytes(restore.backup, backup) && cluster.snapshot === snapshot && cluster.steps === steps
    if (cluster.done === cluster.steps) return ok(isSame && restore.revision === store.revision ? 'restored' : 'in-use')
    return isSame ? ok(isRestoring(restore) ? 'restoring' : 'restored') : err(OTHER_BACKUP)
  }
  // A backup of the empty cluster creates the space for object metadata, to record its time.
  const hasSpaces = catalogue.spaces.some(({ name }) => name !== OBJECT_METADATA_SPACE)
  if (hasSpaces || catalogue.userNumbers.last > 0 || state.follow !== undefined || !store.loading.isUnused())
    return ok('in-use')
  store.loading.begin(writer)
  const cluster = { snapshot, steps, bumpRevision, done: 0, failed: [] }
  save(state, { ...RESERVED, phase: 'restoring', backup, revision, cluster }, writer)
  return ok('restoring')
}

function endSteps(state: RestoreState, entry: EntryOf<'step' | 'abandon'>, writer: EngineWriter): Result<'restored'> {
  const { restore } = state
  if (restore?.cluster === undefined) return invalid('no restore of this cluster has begun')
  if (isRestoring(restore))
    return invalid('the space default is only partly restored: resume the restore, or start again with empty servers')
  const { cluster } = restore
  const { done, steps, failed } = cluster
  if (entry.type === 'abandon') {
    const remainder = Array.from({ length: steps - done }, (_, i) => done + i).filter((step) => step > 0)
    save(state, { ...restore, cluster: { ...cluster, done: steps, failed: [...failed, ...remainder] } }, writer)
    return ok('restored')
  }
  if (!equalBytes(restore.backup, entry.backup)) return err(OTHER_BACKUP)
  if (entry.step > done || entry.step >= steps) return invalid(`the restore is at step ${done}, not ${entry.step}`)
  if (entry.step < done) return ok('restored')
  const next = { ...cluster, done: done + 1, failed: entry.isFailed ? [...failed, done] : failed }
  save(state, { ...restore, cluster: next }, writer)
  return ok('restored')
}

function add(
  state: RestoreState,
  restore: RestoreRecord,
  entry: EntryOf<'records'>,
  slice: Slice,
): Result<'restoring'> {
  const { options, environment, store } = state
  const { writer } = slice
  const newRecords = entry.records.filter(({ key }) => compareBytes(key, restore.last) > 0)
  const records = validated(state, restore, newRecords)
  if (!records.ok) return records
  const next = { ...restore, last: newRecords.at(-1)?.key.slice() ?? restore.last }
  let hasUsers = false
  for (const record of records.value) {
    const kind = kindOfRecord(record.key)
    if (kind === undefined) {
      const added = store.loading.add(record, writer)
      next.keys += added.keys
      next.leases += added.leases
    } else if (isUserNumber(record.key)) {
      writer.put(record.key, record.value.slice())
      hasUsers = true
    } else if (kind === 'auth') {
      const auth = AUTH_RECORD.decode(record.value)
      next.hasAuth = auth.ok && auth.value.isEnabled
      next.authRevision = auth.ok ? auth.value.revision : 0
    } else if (!state.auth.isEnabled || environment.engine.get(record.key) === undefined) {
      // With auth enabled, existing users and roles are not overwritten, or the restore would lock out the client that
      // runs it.
      writer.put(record.key, record.value.slice())
      hasUsers = true
    }
  }
  // Reload users and roles now: a restarting replica would load the restored ones, and all replicas must agree.
  if (hasUsers) state.auth = openAuth(environment.engine, options.space)
  if (hasUsers && isHome(state)) state.catalogue = openCatalogue(environment.engine, options.space)
  slice.left -= newRecords.length * STEPS_PER_RECORD
  save(state, next, writer)
  return ok('restoring')
}

/** Validates backup records and maps their keys into this space. A malformed one would crash every replica later. */
function validated(
  { options: { space }, store }: RestoreState,
  { last, revision, cluster }: RestoreRecord,
  records: readonly BackupPair[],
): Result<readonly BackupPair[]> {
  const prefix = spaceInterval(space).start
  const firstLater = kindInterval(space, 'time', 'holder').start
  const valid: BackupPair[] = []
  let previous = concatBytes([prefix, last])
  for (const { key: remainder, value } of records) {
    const key = concatBytes([prefix, remainder])
    const record = laterRecord(space, { key, value }) ?? { key, value }
    const isAuth = isAuthKey(key) || (cluster !== undefined && isUserNumber(key))
    const isValid = isAuth ? isValidAuth(space, record) : store.loading.isValid(record, previous, revision)
    const isMisplaced = record.key !== key && compareBytes(record.key, firstLater) < 0
    if (!isValid || isMisplaced || compareBytes(key, previous) <= 0)
      return err(failure('backup-damaged', 'the backup has a record that is malformed or out of order'))
    valid.push(record)
    previous = key
  }
  return ok(valid)
}

function isValidAuth(space: SpaceId, { key, value }: BackupPair): boolean {
  const kind = kindOfRecord(key)
  if (kind === 'auth') return equalBytes(key, recordKey(space, kind, EMPTY)) && AUTH_RECORD.decode(value).ok
  if (kind === undefined || key.length > MAX_KEY_BYTES) return false
  if (isUserNumber(key)) return value.length === 8 && Number.isSafeInteger(Number(readU64(value, 0)))
  const decoded = kind === 'authUser' ? USER_RECORD.decode(value) : ROLE_RECORD.decode(value)
  return decoded.ok && equalBytes(key, recordKey(space, kind, utf8(decoded.value.name)))
}

function finish(
  state: RestoreState,
  restore: RestoreRecord,
  { after, compactedRevision }: EntryOf<'finish'>,
  writer: EngineWriter,
): Result<'restored'> {
  const { auth, environment, options } = state
  const root = auth.user(ROOT)
  if (!equalBytes(after, restore.last)) return invalid('the space has records that the backup lacks')
  if (restore.leases > MAX_LEASES)
    return invalid(`the backup has ${restore.leases} leases, and a space has at most ${MAX_LEASES} leases`)
  if (Math.max(restore.revision, compactedRevision ?? 0) > MAX_REVISION)
    return invalid(`cannot restore the backup: its revision is too high, the limit is ${MAX_REVISION}`)
  if (restore.hasAuth && (root === undefined || !isRoot(root)))
    return invalid('the backup has authentication enabled, but lacks the user root')
  if (restore.authRevision > 0) {
    const record = {
      isEnabled: auth.isEnabled || restore.hasAuth,
      revision: Math.max(auth.revision, restore.authRevision),
    }
    writer.put(recordKey(options.space, 'auth', EMPTY), AUTH_RECORD.encode(record))
    state.auth = openAuth(environment.engine, options.space)
  }
  state.store.loading.finish(restore, compactedRevision, writer)
  state.restore = { ...restore, phase: 'restored' }
  state.reopenStore()
  save(state, { ...state.restore, revision: state.store.revision }, writer)
  return ok('restored')
}

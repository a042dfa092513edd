/**
 * The catalogue of spaces: names, replication factors, replica placement, permissions for available spaces, and drained
 * servers. Replicated state of the home group, stored in its engine and snapshots. `default` is not listed, because
 * every cluster has it.
 *
 * Space numbers are never reused, so leftover data of a deleted space is never mistaken for a new one's.
 */
import type { GroupId, MemberId, Result, SpaceId } from '../../../platform/base/index.ts'
import {
  EMPTY,
  err,
  failure,
  groupId,
  invariant,
  LEVELS,
  memberId,
  ok,
  text,
  utf8,
  PHRASE,
} from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { ClusterIdentity, SpaceChange, SpaceReplica, SpaceRecord } from '../../../protocol/wire/index.ts'
import {
  decodeClusterIdentity,
  decodeSpaceRecord,
  encodeClusterIdentity,
  encodeSpaceRecord,
} from '../../../protocol/wire/index.ts'
import type { Auth } from '../auth/auth.ts'
import { unknownUser } from '../auth/auth-changes.ts'
import { numberKey, readU64, recordEnd, recordKey, u64 } from '../metadata-records.ts'
import { splittingShards, recordsOf, newShardRecords, checkNewSpace, checkShardLimit } from './space-records.ts'
import { openScalingStore, type KnownSlots, type ScalingStore } from './scaling-store.ts'
import { applySplitChange } from './catalogue-splits.ts'
import { applyMarks, loadMarks, type ServerMarks } from './server-marks.ts'
import { checkPreferredLeader, withPreferredLeader } from './preferred-leader.ts'
import { openSpacePermissions, type SpacePermissions, type UserPermissions } from './space-permissions.ts'
import { openTombstones, type Tombstones } from './tombstones.ts'
import { openUserNumbers, type UserNumbers, type WritableUserNumbers } from './user-numbers.ts'

/** The first group number assigned to a new space. Group 1 is the home group, which holds the catalogue. */
const FIRST_NUMBER = 2
const PRESENT = new Uint8Array([1])

export interface Catalogue {
  /** All spaces, in the order of their creation. Each change makes a new list. */
  readonly spaces: readonly SpaceRecord[]
  /** Drained servers, which must hold no replicas. Each change creates a new set. */
  readonly drained: ReadonlySet<MemberId>
  /** Each change creates a new map. */
  readonly marks: ServerMarks
  readonly scaling: ScalingStore
  /** Undefined until it is drawn. It never changes afterwards. */
  readonly identity: ClusterIdentity | undefined
  /**
   * Applies a change inside the engine's `applyBatch` and returns the affected space's record (empty for a drain).
   * `users` are those of `default`; if it has auth enabled, a new space inherits that and root's password. Failures:
   * space-exists, space-unknown, space-kind, too-many-spaces, config-change-refused, invalid-request. Limits follow `level`, the
   * cluster feature level at this entry.
   */
  apply(
    change: SpaceChange,
    writer: EngineWriter,
    users: HomeUsers,
    level?: number,
    members?: KnownSlots,
  ): Result<Uint8Array>
  /** Per-user permissions on an available (CRDT) space. Root needs none. */
  permissionsIn(space: GroupId): UserPermissions
  /** Numeric ids that have been assigned to users of the `default` space. */
  readonly userNumbers: UserNumbers
  /** Removes a deleted user's permissions and numeric id. Call inside the engine's `applyBatch`. */
  forgetUser(user: string, writer: EngineWriter): void
  /** The initial password hash of the space's root user. Undefined if the space starts without authentication. */
  rootPasswordHashOf(space: GroupId): string | undefined
  /**
   * Whether the space was created for a restore from backup. Only its own Raft log says whether the restore has
   * finished.
   */
  isReserved(space: GroupId): boolean
  readonly tombstoneOf: Tombstones['get']
  readonly tombstoneNames: Tombstones['names']
}

export type HomeUsers = Pick<Auth, 'user' | 'rootPasswordHash'>

type ChangeOf<Type extends SpaceChange['type']> = Extract<SpaceChange, { type: Type }>
type Creation = ChangeOf<'create' | 'reserve'>

/** The large parts of a catalogue, which a data server carries over from one update to the next. */
export type CatalogueParts = {
  readonly spaces: readonly SpaceRecord[]
  readonly permissions: SpacePermissions
  readonly userNumbers: WritableUserNumbers
}

export const loadCatalogueParts = (engine: EngineReader, space: SpaceId): CatalogueParts => ({
  spaces: load(engine, space),
  permissions: openSpacePermissions(engine, space),
  userNumbers: openUserNumbers(engine, space),
})

/** Entries below this level gave a new space a copy of root's password, and must replay alike. */
const inheritedRoot = (users: HomeUsers, level: number): string | undefined =>
  level < LEVELS.sharedUsers ? users.rootPasswordHash() : undefined

export function openCatalogue(
  engine: EngineReader,
  space: SpaceId,
  loaded: CatalogueParts = loadCatalogueParts(engine, space),
): Catalogue {
  const { permissions, userNumbers } = loaded
  let { spaces } = loaded
  let drained: ReadonlySet<MemberId> = loadDrained(engine, space)
  let marks = loadMarks(engine, space)
  let last = lastNumber(engine, space)
  let identity = loadIdentity(engine, space)
  const tombstones = openTombstones(engine, space)

  const create = (change: Creation, writer: EngineWriter, users: HomeUsers, level = 0): Result<Uint8Array> => {
    const { name, wanted, copies } = change
    const rejection = tombstones.checkFree(name) ?? checkNewSpace(spaces, name, last + 1)
    if (rejection !== undefined) return err(rejection)
    const number = groupId(last + 1)
    const founders = copies.map(({ id }) => id)
    const bytes = add({ number, name, ...kindOf(change), wanted, version: 1, copies, founders }, writer)
    writeCreationRecords(space, number, change, inheritedRoot(users, level), writer)
    return ok(bytes)
  }

  const add = (record: SpaceRecord, writer: EngineWriter): Uint8Array => {
    const bytes = encodeSpaceRecord(record)
    last = record.number
    spaces = [...spaces, record]
    writer.put(numberKey(space, 'space', last), bytes)
    writer.put(recordKey(space, 'lastSpace', EMPTY), u64(BigInt(last)))
    return bytes
  }

  const removeRecord = (record: SpaceRecord, writer: EngineWriter): void => {
    spaces = spaces.filter((space) => space !== record)
    writer.remove(numberKey(space, 'space', record.number))
  }

  const remove = ({ name, number }: ChangeOf<'delete'>, writer: EngineWriter, level = 0): Result<Uint8Array> => {
    const deleted = recordsOf(spaces, name, number)
    const [found] = deleted
    if (found === undefined) return err(failure('space-unknown', `there is no space ${JSON.stringify(name)}`))
    for (const candidate of deleted) removeRecord(candidate, writer)
    removeCreationRecords(engine, space, found.number, writer)
    permissions.forgetSpace(found.number, writer)
    if (level >= LEVELS.tombstones) tombstones.add({ name, number }, deleted, writer)
    return ok(encodeSpaceRecord(found))
  }

  const replace = (found: SpaceRecord, record: SpaceRecord, writer: EngineWriter): Uint8Array => {
    const bytes = encodeSpaceRecord(record)
    spaces = spaces.map((space) => (space === found ? record : space))
    writer.put(numberKey(space, 'space', found.number), bytes)
    return bytes
  }

  const allow = (change: ChangeOf<'allow'>, writer: EngineWriter, users: HomeUsers, level = 0): Result<Uint8Array> => {
    const found = spaceFor(spaces, change, { users, level, permissions: permissions.of(change.number) })
    if (!found.ok) return found
    const set = permissions.set(change.number, change.user, change.right, writer)
    if (!set.ok) return set
    // Copy the array of spaces: observers detect catalogue changes by its identity.
    spaces = [...spaces]
    return ok(encodeSpaceRecord(found.value))
  }

  const drain = ({ server, isDrained }: ChangeOf<'drain'>, writer: EngineWriter): void => {
    const key = recordKey(space, 'drained', u64(server))
    const others = Array.from(drained).filter((candidate) => candidate !== server)
    if (isDrained) writer.put(key, PRESENT)
    else writer.remove(key)
    drained = new Set(isDrained ? [...others, server] : others)
    // Copy the array of spaces: observers detect catalogue changes by its identity.
    spaces = [...spaces]
  }

  const scaling = openScalingStore(engine, space, {
    drained: () => drained,
    drain: (server, isDrained, writer) => drain({ type: 'drain', server, isDrained }, writer),
  })

  return {
    scaling,
    get spaces() {
      return spaces
    },
    get drained() {
      return drained
    },
    get marks() {
      return marks
    },
    get identity() {
      return identity
    },
    rootPasswordHashOf: (number) => loadRoot(engine, space, number),
    isReserved: (number) => engine.get(numberKey(space, 'spaceReserved', number)) !== undefined,
    tombstoneOf: tombstones.get,
    tombstoneNames: tombstones.names,
    permissionsIn: (number) => permissions.of(number),
    userNumbers,
    forgetUser(user, writer) {
      permissions.forgetUser(user, writer)
      userNumbers.forget(user, writer)
    },
    apply(change, writer, users, level, members) {
      switch (change.type) {
        case 'create':
        case 'reserve':
          return create(change, writer, users, level)
        case 'delete':
          return remove(change, writer, level)
        case 'fenced':
          tombstones.remove(change, writer)
          return ok(EMPTY)
        case 'place':
        case 'lead':
        case 'prefer': {
          const updated = updateRecord(spaces, change)
          return updated.ok ? ok(replace(updated.value.found, updated.value.record, writer)) : updated
        }
        case 'drain':
          drain(change, writer)
          scaling.onOperatorDrain(change.server, writer)
          return ok(EMPTY)
        case 'mark':
          marks = applyMarks(marks, change.marks, space, writer)
          return ok(EMPTY)
        case 'identify':
          identity ??= saveIdentity({ id: change.id, lastSpace: last }, space, writer)
          return ok(EMPTY)
        case 'setPolicy':
        case 'resize':
        case 'advise':
          return scaling.apply(change, members?.membership.members ?? [], writer)
        case 'allow':
          return allow(change, writer, users, level)
        case 'createWide':
          return createSharded({ spaces, last, level }, change, tombstones, (record) => add(record, writer))
        case 'numberUser':
          if (users.user(change.user) === undefined) return unknownUser(change.user)
          userNumbers.add(change.user, writer)
          return ok(EMPTY)
        case 'cut':
        case 'settle':
          return applySplitChange({ spaces, last, level, add, replace, remove: removeRecord }, change, writer)
        default:
          return change satisfies never
      }
    },
  }
}

/**
 * Creates a sharded space. Its shards get consecutive group numbers and share the users of `default`, so none has its own
 * root user.
 */
function createSharded(
  { spaces, last, level }: Pick<Catalogue, 'spaces'> & { readonly last: number; readonly level: number | undefined },
  { name, parts }: ChangeOf<'createWide'>,
  tombstones: Tombstones,
  add: (record: SpaceRecord) => Uint8Array,
): Result<Uint8Array> {
  const rejection =
    tombstones.checkFree(name) ??
    checkNewSpace(spaces, name, last + parts.length) ??
    checkShardLimit(spaces, parts.length, level)
  if (rejection !== undefined) return err(rejection)
  const [firstRecord = EMPTY] = newShardRecords(name, groupId(last + 1), parts).map(add)
  return ok(firstRecord)
}

/** Validates a change of one space's replicas or leader, and returns its record before and after. */
function updateRecord(
  spaces: readonly SpaceRecord[],
  change: ChangeOf<'place' | 'lead' | 'prefer'>,
): Result<{ readonly found: SpaceRecord; readonly record: SpaceRecord }> {
  if (change.type === 'prefer') {
    const found = checkPreferredLeader(spaces, change.number, change.server)
    return found.ok ? ok({ found: found.value, record: withPreferredLeader(found.value, change.server) }) : found
  }
  const found = spaces.find(({ number }) => number === change.number)
  if (found === undefined) return err(failure('space-unknown', `there is no space with the number ${change.number}`))
  if (change.type === 'place') {
    const rejection = checkPlacementChange(spaces, found, change)
    if (rejection !== undefined) return rejection
    const { wanted, copies, version } = change
    return ok({
      found,
      record: withPreferredLeader({ ...found, version: version + 1, wanted, copies }, found.preferredLeader),
    })
  }
  if (found.kind === 'available')
    return err(failure('space-kind', `the space ${found.name} is available, and has no leader`))
  const { leadZone: _, ...others } = found
  return ok({ found, record: change.zone === '' ? others : { ...others, leadZone: change.zone } })
}

const kindOf = (change: Creation): Pick<SpaceRecord, 'kind'> =>
  change.type === 'create' && change.kind !== undefined ? { kind: change.kind } : {}

function writeCreationRecords(
  space: SpaceId,
  number: GroupId,
  change: Creation,
  rootPasswordHash: string | undefined,
  writer: EngineWriter,
): void {
  if (rootPasswordHash !== undefined) writer.put(numberKey(space, 'spaceRoot', number), utf8(rootPasswordHash))
  if (change.type === 'reserve') writer.put(numberKey(space, 'spaceReserved', number), PRESENT)
}

/** Removes a deleted space's creation settings: its initial root password hash and its reservation for a restore. */
function removeCreationRecords(engine: EngineReader, space: SpaceId, number: GroupId, writer: EngineWriter): void {
  for (const kind of ['spaceRoot', 'spaceReserved'] as const) {
    const key = numberKey(space, kind, number)
    if (engine.get(key) !== undefined) writer.remove(key)
  }
}

function checkPlacementChange(
  spaces: readonly SpaceRecord[],
  { name, number, version, copies }: SpaceRecord,
  change: ChangeOf<'place'>,
): Result<never> | undefined {
  if (version !== change.version || !isValidTransition(copies, change.copies))
    return err(
      failure(
        'config-change-refused',
        `cannot change the placement: the replicas of space ${name} have changed meanwhile`,
      ),
    )
  if (!splittingShards(spaces).has(number)) return undefined
  return err(
    failure('config-change-refused', `${name} is being split, and its replicas cannot move until that is done`),
  )
}

/** Validates a permission change and returns the space that it applies to. */
function spaceFor(
  spaces: readonly SpaceRecord[],
  { number, user, right }: ChangeOf<'allow'>,
  {
    users,
    level,
    permissions,
  }: { readonly users: HomeUsers; readonly level: number; readonly permissions: UserPermissions },
): Result<SpaceRecord> {
  const found = spaces.find((space) => space.number === number)
  if (found === undefined) return err(failure('space-unknown', `there is no space with the number ${number}`))
  if (found.kind !== 'available' && found.part === undefined && level < LEVELS.sharedUsers)
    return err(failure('space-kind', `the space ${found.name} ${PHRASE.hasOwnUsers} and roles of its own`))
  if (right !== undefined && users.user(user) === undefined) return unknownUser(user)
  // Fail rather than no-op: after a mistyped user name, the caller must learn that nothing was revoked.
  if (right === undefined && !permissions.has(user))
    return err(failure('invalid-request', `the user ${JSON.stringify(user)} ${PHRASE.noSpacePermission} ${found.name}`))
  return ok(found)
}

/**
 * Validates replica state transitions: only a `leaving` replica may be removed, and it cannot return to another state.
 */
function isValidTransition(before: readonly SpaceReplica[], after: readonly SpaceReplica[]): boolean {
  return before.every(({ id, state }) => {
    const next = after.find((candidate) => candidate.id === id)
    return state === 'leaving' ? next === undefined || next.state === 'leaving' : next !== undefined
  })
}

function load(engine: EngineReader, space: SpaceId): readonly SpaceRecord[] {
  const spaces: SpaceRecord[] = []
  const cursor = engine.scan(recordKey(space, 'space', EMPTY), recordEnd(space, 'space'))
  while (cursor.next()) spaces.push(spaceRecordIn(cursor.value))
  cursor.close()
  return spaces
}

export function spaceRecordIn(value: Uint8Array): SpaceRecord {
  const record = decodeSpaceRecord(value)
  invariant(record.ok, 'space-record', () => (record.ok ? '' : record.error.message))
  return record.value
}

function loadDrained(engine: EngineReader, space: SpaceId): ReadonlySet<MemberId> {
  const drained = new Set<MemberId>()
  const prefix = recordKey(space, 'drained', EMPTY)
  const cursor = engine.scan(prefix, recordEnd(space, 'drained'))
  while (cursor.next()) drained.add(memberId(readU64(cursor.key, prefix.length)))
  cursor.close()
  return drained
}

function loadRoot(engine: EngineReader, space: SpaceId, number: GroupId): string | undefined {
  const stored = engine.get(numberKey(space, 'spaceRoot', number))
  return stored === undefined ? undefined : text(stored)
}

function loadIdentity(engine: EngineReader, space: SpaceId): ClusterIdentity | undefined {
  const stored = engine.get(recordKey(space, 'identity', EMPTY))
  if (stored === undefined) return undefined
  const identity = decodeClusterIdentity(stored)
  invariant(identity.ok, 'identity-record', () => (identity.ok ? '' : identity.error.message))
  return identity.value
}

function saveIdentity(identity: ClusterIdentity, space: SpaceId, writer: EngineWriter): ClusterIdentity {
  writer.put(recordKey(space, 'identity', EMPTY), encodeClusterIdentity(identity))
  return identity
}

function lastNumber(engine: EngineReader, space: SpaceId): GroupId {
  const stored = engine.get(recordKey(space, 'lastSpace', EMPTY))
  return groupId(stored === undefined ? FIRST_NUMBER - 1 : Number(readU64(stored, 0)))
}

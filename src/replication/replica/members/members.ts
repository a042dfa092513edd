/**
 * The applied membership: members' names, addresses and roles, and removed ids, which are never reused. Replicated
 * state, stored in the engine and included in snapshots. A home server has a record while the configuration
 * contains it, a data server until it is removed.
 */
import { invariant, LEVELS, memberId, memoize, type MemberId, type SpaceId } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { membersOf, type Config } from '../../../raft/index.ts'
import type { MemberChange, MemberRecord } from '../../../protocol/wire/index.ts'
import { decodeMemberRecord, encodeMemberRecord } from '../../../protocol/wire/index.ts'
import { MEMBER_ADD_RESPONSE, MEMBER_LIST_RESPONSE, type Member } from '../../../protocol/etcd/index.ts'
import type { KnownMembers } from './member-states.ts'
import { readU64, recordEnd, recordKey, u64 } from '../metadata-records.ts'

/**
 * A member is `leaving` while a joint configuration still contains it and the next one does not. A `data` server is in
 * no configuration.
 */
export type MemberRole = 'voter' | 'learner' | 'joining' | 'leaving' | 'data'

export type MemberView = MemberRecord & {
  readonly id: MemberId
  readonly role: MemberRole
  /**
   * Whether a replacement has become a voter in this member's place. The member is removed once it holds no replicas or
   * objects.
   */
  readonly leaves: boolean
}

/** The cluster's members, removed ids and feature level. Immutable, and unchanged members keep their objects. */
export type Membership = {
  readonly members: readonly MemberView[]
  readonly removed: ReadonlySet<MemberId>
  /** The cluster feature level: see platform/base/feature-levels.ts. */
  readonly level: number
  /** The number of voters, if an operator has set it for the cluster. */
  readonly wantedVoters?: number | undefined
}

const byId = memoize(({ members }: Membership) => new Map(members.map((view) => [view.id, view])))

export const memberWithId = (membership: Membership, id: MemberId): MemberView | undefined => byId(membership).get(id)

export interface Members extends KnownMembers {
  readonly membership: Membership
  /** The applied Raft configuration. */
  readonly config: Config
  /** Increases with every change. Cheaper to compare than `membership`, which is built on demand. */
  readonly changes: number
  /**
   * Applies a Raft configuration entry and returns etcd's response. `change` is undefined if no member record changes.
   */
  apply(change: MemberChange | undefined, config: Config, writer: EngineWriter): Uint8Array
  /** Applies an ordinary entry that `checkMemberEntry` has accepted, and returns etcd's response. */
  applyEntry(change: MemberChange, writer: EngineWriter): Uint8Array
  /** Records that a member's drain was cancelled, so that it may get blobs again. */
  reopen(id: MemberId, writer: EngineWriter): void
  /** Loads the members and removed ids from the engine, at startup and after a snapshot install. */
  load(reader: EngineReader, config: Config): void
  /** Like `load`, if only the records of these members and the configuration may have changed. */
  reload(reader: EngineReader, config: Config, ids: Iterable<MemberId>): void
}

const NOTHING = new Uint8Array(0)
const PRESENT = new Uint8Array([1])
const NO_RECORD: MemberRecord = {
  name: '',
  peerUrls: [],
  clientUrls: [],
  instance: undefined,
  joining: false,
  replaces: undefined,
  leaves: false,
}

const NO_CONFIG: Config = { voters: [], votersOutgoing: [], learners: [], learnersNext: [], autoLeave: false }

/** The member records, as a change reads and writes them. */
type MemberRecords = {
  get(id: MemberId): MemberRecord | undefined
  set(id: MemberId, record: MemberRecord): void
}

/** A class, because `membership` is a getter that every request reads. */
class AppliedMembers implements Members {
  readonly records = new Map<MemberId, MemberRecord>()
  removed: ReadonlySet<MemberId> = new Set()
  config = NO_CONFIG
  changes = 0
  wantedVoters: number | undefined
  readonly #space: SpaceId
  #built: Membership = { members: [], removed: this.removed, level: 0 }
  #builtAt = 0
  /** The members whose views in `#built` are outdated. */
  readonly #stale = new Set<MemberId>()

  constructor(space: SpaceId) {
    this.#space = space
  }

  get membership(): Membership {
    if (this.#builtAt === this.changes) return this.#built
    const unchanged = this.#built.members.filter(({ id }) => !this.#stale.has(id))
    // The sort finds `kept` in order, and only merges.
    const members = [...unchanged, ...this.#viewsOf(this.#stale)].sort(byAddress)
    this.#stale.clear()
    this.#builtAt = this.changes
    const { removed, config, wantedVoters } = this
    return (this.#built = { members, removed, level: config.level ?? 0, ...(wantedVoters && { wantedVoters }) })
  }

  apply(change: MemberChange | undefined, config: Config, writer: EngineWriter): Uint8Array {
    const before = membersOf(this.config)
    // A voter that an operator adds keeps its vote, even beyond the number that was set earlier.
    const exceedsWanted =
      config.voters.length > Math.max(this.config.voters.length, this.wantedVoters ?? Number.POSITIVE_INFINITY)
    if (change?.type === 'voters') this.#setVoters(change.count, writer)
    else if (exceedsWanted) this.#setVoters(config.voters.length, writer)
    this.#setConfig(config)
    const written = new Map<MemberId, MemberRecord>()
    const get = (id: MemberId): MemberRecord | undefined => written.get(id) ?? this.records.get(id)
    if (change !== undefined) applyToRecords({ get, set: (id, record) => written.set(id, record) }, change, config)
    const present = new Set(membersOf(config))
    const reopened: MemberId[] = []
    for (const id of new Set([...before, ...written.keys()])) {
      const record = get(id)
      if (record === undefined) continue
      const isRemoved = !present.has(id) && record.kind !== 'data'
      if (isRemoved && record.replaces !== undefined) reopened.push(record.replaces)
      if (isRemoved) this.#remove(id, writer)
      else if (written.has(id)) this.#put(id, record, writer)
    }
    for (const id of reopened) this.reopen(id, writer)
    // Record the id of a replica removed before it was ever added: a delayed proposal to add it may still arrive.
    if (change?.type === 'remove' && !present.has(change.id) && !this.removed.has(change.id))
      this.#remove(change.id, writer)
    return change === undefined ? NOTHING : this.#responseTo(change)
  }

  applyEntry(change: MemberChange, writer: EngineWriter): Uint8Array {
    return this.apply(change, this.config, writer)
  }

  reopen(id: MemberId, writer: EngineWriter): void {
    const record = this.records.get(id)
    if (record === undefined || (this.config.level ?? 0) < LEVELS.dataServers) return
    this.#put(id, { ...record, reopenings: (record.reopenings ?? 0) + 1, isEmptied: false }, writer)
    this.changes++
  }

  load(reader: EngineReader, config: Config): void {
    this.records.clear()
    this.#built = { ...this.#built, members: [] }
    for (const { id, value } of scan(reader, this.#space, 'member')) this.#set(id, recordIn(value))
    this.removed = new Set(Array.from(scan(reader, this.#space, 'memberRemoved'), ({ id }) => id))
    this.reload(reader, config, [])
  }

  reload(reader: EngineReader, config: Config, ids: Iterable<MemberId>): void {
    const removedIds: MemberId[] = []
    for (const id of ids) {
      const value = reader.get(recordKey(this.#space, 'member', u64(id)))
      this.#set(id, value && recordIn(value))
      if (value === undefined) removedIds.push(id)
    }
    if (removedIds.length > 0) this.removed = new Set([...this.removed, ...removedIds])
    this.wantedVoters = reader.get(recordKey(this.#space, 'voters', NOTHING))?.[0]
    this.#setConfig(config)
  }

  /** A home server's view depends on the configuration and on its successor's record. */
  #setConfig(config: Config): void {
    if (config !== this.config) for (const id of [...membersOf(this.config), ...membersOf(config)]) this.#stale.add(id)
    this.config = config
    this.changes++
  }

  #setVoters(count: number, writer: EngineWriter): void {
    this.wantedVoters = count
    writer.put(recordKey(this.#space, 'voters', NOTHING), Uint8Array.of(count))
  }

  #set(id: MemberId, record: MemberRecord | undefined): void {
    if (record === undefined) this.records.delete(id)
    else this.records.set(id, record)
    this.#stale.add(id)
  }

  #put(id: MemberId, record: MemberRecord, writer: EngineWriter): void {
    this.#set(id, record)
    writer.put(recordKey(this.#space, 'member', u64(id)), encodeMemberRecord(record))
  }

  #remove(id: MemberId, writer: EngineWriter): void {
    if (this.records.has(id)) writer.remove(recordKey(this.#space, 'member', u64(id)))
    writer.put(recordKey(this.#space, 'memberRemoved', u64(id)), PRESENT)
    this.#set(id, undefined)
    this.removed = new Set(this.removed).add(id)
  }

  #viewsOf(ids: Iterable<MemberId>): MemberView[] {
    const { records, config } = this
    const replaced = new Set(config.voters.map((id) => records.get(id)?.replaces))
    const viewOf = (id: MemberId): readonly MemberView[] => {
      const record = records.get(id)
      if (record === undefined) return []
      return [{ ...record, id, role: roleOf(id, record, config), leaves: record.leaves || replaced.has(id) }]
    }
    return Array.from(ids).flatMap(viewOf)
  }

  /** Encodes etcd's response without the header. Equal on all replicas. Its list has only home servers. */
  #responseTo(change: MemberChange): Uint8Array {
    const home = this.#viewsOf(new Set(membersOf(this.config))).filter(({ role }) => role !== 'leaving')
    const members = home.sort(byAddress).map(memberMessage)
    if (change.type !== 'add' && change.type !== 'join') return MEMBER_LIST_RESPONSE.encode({ members })
    const [member] = this.#viewsOf([change.id]).map(memberMessage)
    return MEMBER_ADD_RESPONSE.encode({ ...(member !== undefined && { member }), members })
  }
}

export const createMembers = (space: SpaceId): Members => new AppliedMembers(space)

function recordIn(value: Uint8Array): MemberRecord {
  const record = decodeMemberRecord(value)
  invariant(record.ok, 'member-record', () => (record.ok ? '' : record.error.message))
  return record.value
}

/** The records of a new cluster's members, in the order of their keys. */
export function firstMembers(
  space: SpaceId,
  members: readonly { readonly id: MemberId; readonly name: string }[],
): readonly { readonly key: Uint8Array; readonly value: Uint8Array }[] {
  return [...members]
    .sort((a, b) => (a.id < b.id ? -1 : 1))
    .map(({ id, name }) => ({
      key: recordKey(space, 'member', u64(id)),
      value: encodeMemberRecord({ ...NO_RECORD, name }),
    }))
}

/** Applies a membership change to the member records. The Raft configuration decides which home servers exist. */
function applyToRecords(records: MemberRecords, change: MemberChange, config: Config): void {
  switch (change.type) {
    case 'bootstrap':
      for (const { id, name } of change.members) records.set(id, { ...NO_RECORD, name })
      return
    case 'add': {
      const { id, peerUrls, isLearner, replaces } = change
      if (membersOf(config).includes(id)) records.set(id, { ...NO_RECORD, peerUrls, joining: !isLearner, replaces })
      else {
        records.set(id, { ...NO_RECORD, peerUrls, kind: 'data', replaces })
        if ((config.level ?? 0) < LEVELS.replacements) completeReplacement(records, id)
      }
      return
    }
    case 'join':
      applyToRecords(records, { ...change, type: 'add', isLearner: false, replaces: change.replaces }, config)
      // A voter with a name counts as started.
      if (membersOf(config).includes(change.id)) return
      updateFields(records, change.id, { name: change.name })
      return completeReplacement(records, change.id)
    case 'emptied':
      return updateFields(records, change.id, { isEmptied: true })
    case 'enlist':
    case 'unseat':
      return updateFields(records, change.id, { kind: 'standby' })
    case 'seat':
      updateFields(records, change.id, { kind: undefined })
      return updateFields(records, change.replaces, { kind: 'standby' })
    case 'remove':
      // Without its kind, a data server's record is dropped like any that the configuration lacks.
      return records.get(change.id)?.kind === 'data' ? updateFields(records, change.id, { kind: undefined }) : undefined
    case 'raise':
    case 'voters':
      return
    case 'update':
    case 'promote':
    case 'publish':
    case 'advertise': {
      // A membership change that reached the log twice may be applied after its member was removed.
      const before = records.get(change.id)
      if (before === undefined) return
      records.set(change.id, updatedRecord(before, change))
      if (change.type === 'promote') markLeaving(records, before.replaces, config)
      else if (change.type !== 'update') completeReplacement(records, change.id)
      return
    }
    default:
      change satisfies never
  }
}

function updateFields(records: MemberRecords, id: MemberId | undefined, fields: Partial<MemberRecord>): void {
  const record = id === undefined ? undefined : records.get(id)
  if (id !== undefined && record !== undefined) records.set(id, { ...record, ...fields })
}

/** The member that a data server replaces starts leaving, unless it has got a vote meanwhile. That is final. */
function completeReplacement(records: MemberRecords, successor: MemberId): void {
  const { kind, replaces } = records.get(successor) ?? NO_RECORD
  if (kind !== 'data' || replaces === undefined) return
  updateFields(records, successor, { replaces: undefined })
  if (records.get(replaces)?.kind !== undefined) updateFields(records, replaces, { leaves: true })
}

/** Marks a replaced member as leaving if it stays on as a learner until its replicas have moved. */
function markLeaving(records: MemberRecords, replaced: MemberId | undefined, { learners, learnersNext }: Config): void {
  const record = replaced === undefined ? undefined : records.get(replaced)
  if (replaced === undefined || record === undefined) return
  if (learners.includes(replaced) || learnersNext.includes(replaced)) records.set(replaced, { ...record, leaves: true })
}

function updatedRecord(
  before: MemberRecord,
  change: Extract<MemberChange, { type: 'update' | 'promote' | 'publish' | 'advertise' }>,
): MemberRecord {
  switch (change.type) {
    case 'update':
      return { ...before, peerUrls: change.peerUrls }
    case 'promote':
      return { ...before, joining: false, replaces: undefined, kind: undefined }
    case 'publish':
    case 'advertise': {
      const { type: _, id: __, peerUrls, ...published } = change
      return { ...before, ...published, peerUrls: peerUrls.length > 0 ? peerUrls : before.peerUrls }
    }
    default:
      return change satisfies never
  }
}

function roleOf(id: MemberId, { joining, kind }: MemberRecord, { voters, learners, learnersNext }: Config): MemberRole {
  if (kind === 'data') return 'data'
  if (voters.includes(id)) return 'voter'
  if (!learners.includes(id) && !learnersNext.includes(id)) return 'leaving'
  return joining ? 'joining' : 'learner'
}

/** Sorts members by their first peer URL, as in etcd's member list. */
function byAddress(a: MemberView, b: MemberView): number {
  const [urlOfA, urlOfB] = [a.peerUrls[0] ?? '', b.peerUrls[0] ?? '']
  if (urlOfA !== urlOfB) return urlOfA < urlOfB ? -1 : 1
  return a.id < b.id ? -1 : 1
}

/** Converts a member to the form that etcd's clients know. */
export function memberMessage(view: MemberView): Member {
  const { id, name, peerUrls, clientUrls, role, replaces, instance, leaves } = view
  return {
    id,
    name,
    peerUrls,
    clientUrls,
    isLearner: role === 'learner',
    ...(role === 'joining' && { joining: true }),
    ...(replaces !== undefined && { replaces }),
    ...(instance === undefined && { unstarted: true }),
    ...(leaves && { leaves }),
    ...(role === 'data' && { isData: true }),
  }
}

function* scan(
  reader: EngineReader,
  space: SpaceId,
  kind: 'member' | 'memberRemoved',
): Generator<{ readonly id: MemberId; readonly value: Uint8Array }> {
  const prefix = recordKey(space, kind, NOTHING)
  const cursor = reader.scan(prefix, recordEnd(space, kind))
  while (cursor.next()) yield { id: memberId(readU64(cursor.key, prefix.length)), value: cursor.value }
  cursor.close()
}

/**
 * The applied membership: members' names, addresses and roles, and removed ids, which are never reused. Replicated
 * state, stored in the engine and included in snapshots. A home server has a record while the configuration
 * contains it, a data server until it is removed.
 */
import type { MemberId, SpaceId, Writable } from '../../../platform/base/index.ts'
import { invariant, memberId } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { Config } from '../../../raft/index.ts'
import { membersOf } from '../../../raft/index.ts'
import type { Member } from '../../../protocol/etcd/index.ts'
import type { MemberChange, MemberRecord } from '../../../protocol/wire/index.ts'
import { decodeMemberRecord, encodeMemberRecord } from '../../../protocol/wire/index.ts'
import { encodeMemberAddResponse, encodeMemberListResponse } from '../../../protocol/etcd/index.ts'
import type { KnownMembers } from './member-rules.ts'
import { isLeaving } from './member-rules.ts'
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

/** The cluster's members, removed ids and feature level. Immutable: each change creates a new object. */
export type Membership = {
  readonly members: readonly MemberView[]
  readonly removed: ReadonlySet<MemberId>
  /** The cluster feature level: see platform/base/feature-levels.ts. */
  readonly level: number
}

export interface Members extends KnownMembers {
  readonly membership: Membership
  /**
   * Applies a Raft configuration entry and returns etcd's response. `change` is undefined if no member record changes.
   */
  apply(change: MemberChange | undefined, config: Config, writer: EngineWriter): Uint8Array
  /** Loads the members and removed ids from the engine, at startup and after a snapshot install. */
  load(reader: EngineReader, config: Config): void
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

export function createMembers(space: SpaceId): Members {
  let records = new Map<MemberId, MemberRecord>()
  let removed = new Set<MemberId>()

  const settle = (config: Config): void => {
    members.records = records
    members.removed = removed
    const successors = new Map([...records].filter(([, { replaces }]) => replaces !== undefined))
    members.membership = {
      members: [...records]
        .map(([id, record]): MemberView =>
          Object.assign({}, record, {
            id,
            role: roleOf(id, record, config),
            leaves: record.leaves || isLeaving(id, { records: successors }, config),
          }),
        )
        .sort(byAddress),
      removed,
      level: config.level ?? 0,
    }
  }

  const members: Writable<Members> = {
    records,
    removed,
    membership: { members: [], removed, level: 0 },
    apply(change, config, writer) {
      const next = new Map(records)
      if (change !== undefined) merge(next, change, config)
      const present = new Set(membersOf(config))
      const gone = new Set(removed)
      for (const [id, { kind }] of next) {
        if (present.has(id) || kind === 'data') continue
        next.delete(id)
        gone.add(id)
        writer.remove(recordKey(space, 'member', u64(id)))
        writer.put(recordKey(space, 'memberRemoved', u64(id)), PRESENT)
      }
      if (change?.type === 'remove' && !present.has(change.id) && !gone.has(change.id)) {
        // Record the id of a replica removed before it was ever added: a delayed proposal to add it may still arrive.
        gone.add(change.id)
        writer.put(recordKey(space, 'memberRemoved', u64(change.id)), PRESENT)
      }
      for (const [id, record] of next) {
        if (records.get(id) !== record) writer.put(recordKey(space, 'member', u64(id)), encodeMemberRecord(record))
      }
      records = next
      removed = gone
      settle(config)
      return change === undefined ? NOTHING : responseTo(change, members.membership)
    },
    load(reader, config) {
      records = new Map()
      removed = new Set()
      for (const { id, value } of scan(reader, space, 'member')) {
        const record = decodeMemberRecord(value)
        invariant(record.ok, 'member-record', () => (record.ok ? '' : record.error.message))
        records.set(id, record.value)
      }
      for (const { id } of scan(reader, space, 'memberRemoved')) removed.add(id)
      settle(config)
    },
  }
  return members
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
function merge(records: Map<MemberId, MemberRecord>, change: MemberChange, config: Config): void {
  switch (change.type) {
    case 'bootstrap':
      for (const { id, name } of change.members) records.set(id, { ...NO_RECORD, name })
      return
    case 'add': {
      const { id, peerUrls, isLearner, replaces } = change
      if (membersOf(config).includes(id)) records.set(id, { ...NO_RECORD, peerUrls, joining: !isLearner, replaces })
      else {
        // No vote changes hands, so the replaced member can start leaving at once.
        records.set(id, { ...NO_RECORD, peerUrls, kind: 'data' })
        amend(records, replaces, { leaves: true })
      }
      return
    }
    case 'join':
      return merge(records, { ...change, type: 'add', isLearner: false, replaces: undefined }, config)
    case 'enlist':
      return amend(records, change.id, { kind: 'standby' })
    case 'seat':
      amend(records, change.id, { kind: undefined })
      return amend(records, change.replaces, { kind: 'standby' })
    case 'remove':
      // Without its kind, a data server's record is dropped like any that the configuration lacks.
      return records.get(change.id)?.kind === 'data' ? amend(records, change.id, { kind: undefined }) : undefined
    case 'raise':
      return
    case 'update':
    case 'promote':
    case 'publish': {
      // A membership change that reached the log twice may be applied after its member was removed.
      const before = records.get(change.id)
      if (before === undefined) return
      records.set(change.id, changed(before, change))
      if (change.type === 'promote') markLeaving(records, before.replaces, config)
      return
    }
    default:
      change satisfies never
  }
}

function amend(records: Map<MemberId, MemberRecord>, id: MemberId | undefined, fields: Partial<MemberRecord>): void {
  const record = id === undefined ? undefined : records.get(id)
  if (id !== undefined && record !== undefined) records.set(id, { ...record, ...fields })
}

/** Marks a replaced member as leaving if it stays on as a learner until its replicas have moved. */
function markLeaving(
  records: Map<MemberId, MemberRecord>,
  replaced: MemberId | undefined,
  { learners, learnersNext }: Config,
): void {
  const record = replaced === undefined ? undefined : records.get(replaced)
  if (replaced === undefined || record === undefined) return
  if (learners.includes(replaced) || learnersNext.includes(replaced)) records.set(replaced, { ...record, leaves: true })
}

function changed(
  before: MemberRecord,
  change: Extract<MemberChange, { type: 'update' | 'promote' | 'publish' }>,
): MemberRecord {
  switch (change.type) {
    case 'update':
      return { ...before, peerUrls: change.peerUrls }
    case 'promote':
      return { ...before, joining: false, replaces: undefined, kind: undefined }
    case 'publish': {
      const { name, clientUrls, instance } = change
      const peerUrls = change.peerUrls.length > 0 ? change.peerUrls : before.peerUrls
      return { ...before, name, clientUrls, instance, peerUrls }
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
  const [one, other] = [a.peerUrls[0] ?? '', b.peerUrls[0] ?? '']
  if (one !== other) return one < other ? -1 : 1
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

/** Encodes etcd's response to a membership change, without the header. Equal on all replicas. Its list has only home servers. */
function responseTo(change: MemberChange, { members }: Membership): Uint8Array {
  const staying = members.filter(({ role }) => role !== 'leaving').map(memberMessage)
  const home = staying.filter(({ isData }) => isData !== true)
  if (change.type !== 'add' && change.type !== 'join') return encodeMemberListResponse({ members: home })
  const member = staying.find(({ id }) => id === change.id)
  return encodeMemberAddResponse({ ...(member !== undefined && { member }), members: home })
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

/**
 * Membership changes and member records. A change of the Raft configuration shares a log entry with it. The formats
 * are persisted and frozen; a change needs a new version number.
 *
 * Little-endian: version u8 (1), for a change its kind u8, then the fields in table order. Strings and lists have a u32
 * length prefix, an instance id a presence flag. A record's version (1 to 12) encodes `leaves`, `kind`, and
 * whether the fields for data servers follow.
 */
import { ok, type MemberId, type Result } from '../../platform/base/index.ts'
import { getRaw, getU64, putRaw, putU64 } from './reader-writer.ts'
import type { Codec, Fields } from './codec.ts'
import {
  checked,
  count,
  flag,
  format,
  leftOut,
  list,
  member,
  oneOf,
  optional,
  record,
  text,
  u16,
  u64,
  u8,
} from './codec.ts'

/** Limits on a member's name and each URL, in UTF-8 bytes, and on the number of URLs of each kind. */
export const MAX_MEMBER_NAME_BYTES = 128
export const MAX_MEMBER_URL_BYTES = 512
export const MAX_MEMBER_URLS = 8
const MAX_BOOTSTRAP_MEMBERS = 64
const INSTANCE_BYTES = 16

/**
 * What a server tells its peers when they connect. In a cluster with data servers most members never do, so it is in
 * their records too. Needs the feature level `dataServers`.
 */
export type ServerDetails = {
  /** The incarnation that published the details. An earlier one can no longer change the record. */
  readonly incarnation: bigint
  readonly zone: string
  readonly machine: string
  /** The highest feature level that the server supports. */
  readonly level: number
}

/** Everything about a member but its role, which is in the Raft configuration. */
export type MemberRecord = Partial<ServerDetails> & {
  /** The member's name. Empty until its server has started. */
  readonly name: string
  /** The addresses that peers connect to, as `http://HOST:PORT`. */
  readonly peerUrls: readonly string[]
  readonly clientUrls: readonly string[]
  /** The instance id: 16 random bytes generated at the server's first start. Undefined until then. */
  readonly instance: Uint8Array | undefined
  /** The leader promotes this learner to voter once it has caught up. */
  readonly joining: boolean
  /** The member that this one replaces when it is promoted. */
  readonly replaces: MemberId | undefined
  /**
   * The member was replaced as a voter, and is removed once it has no replicas or blobs. Written only if all members
   * support the feature level `leaves` (platform/base/feature-levels.ts).
   */
  readonly leaves: boolean
  /**
   * `data`: a data server, which is not in the Raft configuration. `standby`: a learner to which the leader may give a
   * vote. Absent for all other members. Needs the feature level `dataServers`.
   */
  readonly kind?: 'data' | 'standby' | undefined
  /** How often a drain or replacement of the member was cancelled, from the feature level `dataServers` on. */
  readonly reopenings?: number
  /** The member is closed to new replicas, holds no blobs, and can get none before it is reopened. */
  readonly isEmptied?: boolean
}

type Published = {
  readonly id: MemberId
  readonly name: string
  /** Empty unless the address has changed. */
  readonly peerUrls: readonly string[]
  readonly clientUrls: readonly string[]
  readonly instance: Uint8Array
}

export type MemberChange =
  /** Creates the cluster. Each server announces its addresses later, with `publish`. */
  | { readonly type: 'bootstrap'; readonly members: readonly { readonly id: MemberId; readonly name: string }[] }
  /** Adds a learner. Unless `isLearner` is set, it is promoted once it has caught up, replacing `replaces` if given. */
  | {
      readonly type: 'add'
      readonly id: MemberId
      readonly peerUrls: readonly string[]
      readonly isLearner: boolean
      readonly replaces: MemberId | undefined
    }
  | { readonly type: 'remove'; readonly id: MemberId }
  | { readonly type: 'update'; readonly id: MemberId; readonly peerUrls: readonly string[] }
  | { readonly type: 'promote'; readonly id: MemberId }
  /** Raises the cluster feature level (platform/base/feature-levels.ts). Written only if every member supports the new level. */
  | { readonly type: 'raise'; readonly level: number }
  /** Adds a server that asked to join: like `add` while fewer than `voters` vote, otherwise as a data server. */
  | {
      readonly type: 'join'
      readonly id: MemberId
      readonly name: string
      readonly peerUrls: readonly string[]
      readonly voters: number
      /** Under a scaling policy, an absent member of this name without a vote, which then leaves. */
      readonly replaces?: MemberId | undefined
    }
  /** Makes a data server a standby. */
  | { readonly type: 'enlist'; readonly id: MemberId }
  /** Gives a standby the vote of `replaces`, which becomes a standby, or a new one while fewer than `voters` vote. */
  | { readonly type: 'seat'; readonly id: MemberId; readonly replaces: MemberId | undefined; readonly voters: number }
  /** Makes a voter a standby, while more vote than the operator has asked for. */
  | { readonly type: 'unseat'; readonly id: MemberId }
  /** Sets the number of voters, instead of each server's option. */
  | { readonly type: 'voters'; readonly count: number }
  /** Sets `isEmptied`, unless the member was reopened after the check began. */
  | { readonly type: 'emptied'; readonly id: MemberId; readonly reopenings: number }
  /** A server announces its name and addresses. */
  | ({ readonly type: 'publish' } & Published)
  /** Like `publish`, in a cluster with data servers. */
  | ({ readonly type: 'advertise' } & Published & ServerDetails)

const name = text(MAX_MEMBER_NAME_BYTES)
const urls = list(text(MAX_MEMBER_URL_BYTES), 0, MAX_MEMBER_URLS)
/** The codec of a member's instance id. It decodes to a copy, because the member record outlives the log entry. */
const instance: Codec<Uint8Array> = {
  put: putRaw,
  get: (reader) => getRaw(reader, INSTANCE_BYTES).slice(),
  leastBytes: INSTANCE_BYTES,
}
/** A member id, or 0 for none. Every other u64 is a valid member id. */
const replaces: Codec<MemberId | undefined> = {
  put: (writer, id) => putU64(writer, id ?? 0n),
  get: (reader) => (getU64(reader) || undefined) as MemberId | undefined,
  leastBytes: 8,
}

const PUBLISHED: Fields<Published> = { id: member, name, peerUrls: urls, clientUrls: urls, instance }
const DETAILS: Fields<ServerDetails> = { incarnation: u64, zone: text(), machine: text(), level: u16 }

const CHANGE = format(
  'a membership change',
  1,
  oneOf<MemberChange>('kind of change', {
    bootstrap: [1, { members: list(record({ id: member, name }), 0, MAX_BOOTSTRAP_MEMBERS) }],
    add: [2, { id: member, peerUrls: urls, isLearner: flag, replaces }],
    remove: [3, { id: member }],
    update: [4, { id: member, peerUrls: urls }],
    promote: [5, { id: member }],
    publish: [6, PUBLISHED],
    raise: [7, { level: u16 }],
    join: [8, { id: member, name, peerUrls: urls, voters: u8, replaces: leftOut(member) }],
    enlist: [9, { id: member }],
    seat: [10, { id: member, replaces, voters: u8 }],
    advertise: [11, { ...PUBLISHED, ...DETAILS }],
    emptied: [12, { id: member, reopenings: count }],
    voters: [13, { count: checked(u8, (voters) => voters > 0, 'no voters') }],
    unseat: [14, { id: member }],
  }),
)

const KINDS = [undefined, 'data', 'standby'] as const

/** The number of versions without the fields for data servers. */
const VERSIONS = 2 * KINDS.length

type StoredMember = Pick<MemberRecord, 'name' | 'peerUrls' | 'clientUrls' | 'instance' | 'joining' | 'replaces'> & {
  readonly version: number
}
const STORED: Fields<StoredMember> = {
  version: checked(u8, (version) => version >= 1 && version <= 2 * VERSIONS, 'unknown version'),
  name,
  peerUrls: urls,
  clientUrls: urls,
  instance: optional(instance),
  joining: flag,
  replaces,
}
const WHAT = 'the record of a member'
const RECORD = format(WHAT, undefined, record(STORED))
type Extension = {
  readonly details: ServerDetails | undefined
  readonly reopenings: number
  readonly isEmptied: boolean
}
const EXTENDED_RECORD = format(
  WHAT,
  undefined,
  record<StoredMember & Extension>({
    ...STORED,
    details: optional(record(DETAILS)),
    reopenings: count,
    isEmptied: flag,
  }),
)

export const encodeMemberChange = (change: MemberChange): Uint8Array => CHANGE.encode(change)
export const decodeMemberChange = (bytes: Uint8Array): Result<MemberChange> => CHANGE.decode(bytes)

export function encodeMemberRecord(written: MemberRecord): Uint8Array {
  const version = 1 + Number(written.leaves) + 2 * KINDS.indexOf(written.kind)
  const { incarnation, zone = '', machine = '', level = 0, reopenings = 0, isEmptied = false } = written
  if (incarnation === undefined && reopenings === 0 && !isEmptied) return RECORD.encode({ ...written, version })
  const details = incarnation === undefined ? undefined : { incarnation, zone, machine, level }
  return EXTENDED_RECORD.encode({ ...written, version: version + VERSIONS, details, reopenings, isEmptied })
}

/** Decodes a member record, or fails with protocol-error. The record shares no memory with `bytes`. */
export function decodeMemberRecord(bytes: Uint8Array): Result<MemberRecord> {
  const decoded: Result<StoredMember & Partial<Extension>> = (
    (bytes[0] ?? 0) > VERSIONS ? EXTENDED_RECORD : RECORD
  ).decode(bytes)
  if (!decoded.ok) return decoded
  const { version, details, reopenings = 0, isEmptied, ...fields } = decoded.value
  const kind = KINDS[((version - 1) % VERSIONS) >> 1]
  const closing = { ...(reopenings > 0 && { reopenings }), ...(isEmptied === true && { isEmptied }) }
  return ok({ leaves: version % 2 === 0, ...fields, ...(kind && { kind }), ...details, ...closing })
}

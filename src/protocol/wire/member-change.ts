/**
 * Membership changes, which share a log entry with the resulting Raft configuration, and member records. The formats
 * are persisted and frozen; a change needs a new version number.
 *
 * Little-endian: version u8 (1), for a change its kind u8, then the fields in table order. Strings and lists have a u32
 * length prefix, an instance id a presence flag. A record's version (1 to 6) encodes `leaves` and `kind`.
 */
import type { MemberId, Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import { getRaw, getU64, putRaw, putU64 } from './reader-writer.ts'
import type { Codec } from './codec.ts'
import { checked, flag, format, list, member, oneOf, optional, record, text, u16, u8 } from './codec.ts'

/** Limits on a member's name and each URL, in UTF-8 bytes, and on the number of URLs of each kind. */
export const MAX_MEMBER_NAME_BYTES = 128
export const MAX_MEMBER_URL_BYTES = 512
export const MAX_MEMBER_URLS = 8
const MAX_BOOTSTRAP_MEMBERS = 64
const INSTANCE_BYTES = 16

/** Everything about a member but its role, which is in the Raft configuration. */
export type MemberRecord = {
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
  | { readonly type: 'join'; readonly id: MemberId; readonly peerUrls: readonly string[]; readonly voters: number }
  /** Makes a data server a standby. */
  | { readonly type: 'enlist'; readonly id: MemberId }
  /** Gives a standby the vote of `replaces`, which becomes a standby, or a new one while fewer than `voters` vote. */
  | { readonly type: 'seat'; readonly id: MemberId; readonly replaces: MemberId | undefined; readonly voters: number }
  /** A server announces its name and addresses. `peerUrls` is left empty, because it does not change. */
  | {
      readonly type: 'publish'
      readonly id: MemberId
      readonly name: string
      readonly peerUrls: readonly string[]
      readonly clientUrls: readonly string[]
      readonly instance: Uint8Array
    }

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

const CHANGE = format(
  'a membership change',
  1,
  oneOf<MemberChange>('kind of change', {
    bootstrap: [1, { members: list(record({ id: member, name }), 0, MAX_BOOTSTRAP_MEMBERS) }],
    add: [2, { id: member, peerUrls: urls, isLearner: flag, replaces }],
    remove: [3, { id: member }],
    update: [4, { id: member, peerUrls: urls }],
    promote: [5, { id: member }],
    publish: [6, { id: member, name, peerUrls: urls, clientUrls: urls, instance }],
    raise: [7, { level: u16 }],
    join: [8, { id: member, peerUrls: urls, voters: u8 }],
    enlist: [9, { id: member }],
    seat: [10, { id: member, replaces, voters: u8 }],
  }),
)

const KINDS = [undefined, 'data', 'standby'] as const

const RECORD = format(
  'the record of a member',
  undefined,
  record<Omit<MemberRecord, 'leaves' | 'kind'> & { readonly version: number }>({
    version: checked(u8, (version) => version >= 1 && version <= 2 * KINDS.length, 'unknown version'),
    name,
    peerUrls: urls,
    clientUrls: urls,
    instance: optional(instance),
    joining: flag,
    replaces,
  }),
)

export const encodeMemberChange = (change: MemberChange): Uint8Array => CHANGE.encode(change)
export const decodeMemberChange = (bytes: Uint8Array): Result<MemberChange> => CHANGE.decode(bytes)
export const encodeMemberRecord = (written: MemberRecord): Uint8Array =>
  RECORD.encode({ ...written, version: 1 + Number(written.leaves) + 2 * KINDS.indexOf(written.kind) })

/** Decodes a member record, or fails with protocol-error. The record shares no memory with `bytes`. */
export function decodeMemberRecord(bytes: Uint8Array): Result<MemberRecord> {
  const decoded = RECORD.decode(bytes)
  if (!decoded.ok) return decoded
  const { version, ...fields } = decoded.value
  const kind = KINDS[(version - 1) >> 1]
  return ok({ leaves: version % 2 === 0, ...fields, ...(kind && { kind }) })
}

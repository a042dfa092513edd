/**
 * The metadata feed, by which a data server follows the home group's members, catalogue and users: its peer frames, and
 * the files in which the data server keeps the result. All need the feature level `dataServers`.
 */
import type { FailureCode, MemberId, Result, Term } from '../../platform/base/index.ts'
import type { Codec, Fields } from './codec.ts'
import {
  bytes,
  checked,
  count,
  flag,
  format,
  list,
  member,
  oneOf,
  optional,
  ownBytes,
  record,
  term,
  u64,
  word,
} from './codec.ts'
import { MAX_SESSION_ID_BYTES, type ClientSession } from './command.ts'

/** An engine record of the home group. In a delta, an undefined value deletes the key. */
export type MetadataRecord = { readonly key: Uint8Array; readonly value: Uint8Array | undefined }

export type MetadataQuery =
  /** A long poll: answered after an election timeout, or earlier if the leader changes or a change is urgent. */
  | { readonly type: 'poll' }
  /** Answered after a ReadIndex barrier. */
  | { readonly type: 'confirm' }
  /** Relays a change of the members or the catalogue. */
  | {
      readonly type: 'propose'
      readonly kind: 'member' | 'space'
      readonly bytes: Uint8Array
      readonly session: ClientSession | undefined
      readonly timeoutMs: number
    }

/** Matches a reply to its request. The incarnation is the data server's. */
type RequestId = { readonly incarnation: bigint; readonly id: number }

/** `since` is the log index of the data server's metadata, or 0 if it has none. */
export type MetadataRequest = RequestId & { readonly since: number; readonly query: MetadataQuery }

/** Some of the records of the reply that follows. */
export type MetadataRecords = RequestId & { readonly records: readonly MetadataRecord[] }

/** The home server's state when it replied. */
export type MetadataPosition = {
  /** The applied index to which the records bring the metadata. */
  readonly index: number
  /** Whether the records are the whole metadata, not a delta from `since`. */
  readonly isSnapshot: boolean
  /** The number of records sent ahead. */
  readonly records: number
  /** The leader, if the home server has recently caught up with it. */
  readonly leader: MemberId | undefined
  readonly term: Term
  /** The revision of the space `default`. */
  readonly revision: number
}

type WireFailure = { readonly code: FailureCode; readonly message: string }

/** `position` is undefined if the sender has no metadata to offer. `body` is the response to a relayed change. */
export type MetadataReply = RequestId & {
  readonly position: MetadataPosition | undefined
  readonly body: Uint8Array
  readonly failure?: WireFailure
}

export type MetadataFrame =
  | ({ readonly type: 'metadataRequest' } & MetadataRequest)
  | ({ readonly type: 'metadataRecords' } & MetadataRecords)
  | ({ readonly type: 'metadataReply' } & MetadataReply)

const requestId = { incarnation: u64, id: count } as const
const records = list(record<MetadataRecord>({ key: ownBytes, value: optional(ownBytes) }))
const sessionId = checked(bytes, ({ length }) => length > 0 && length <= MAX_SESSION_ID_BYTES, 'a malformed session id')

export const METADATA_REQUEST_FIELDS: Fields<MetadataRequest> = {
  ...requestId,
  since: count,
  query: oneOf<MetadataQuery>('kind of query', {
    poll: [1, {}],
    confirm: [2, {}],
    propose: [
      3,
      {
        kind: word('kind of change', ['member', 'space']),
        bytes,
        session: optional(record<ClientSession>({ id: sessionId, sequence: count })),
        timeoutMs: count,
      },
    ],
  }),
}

export const METADATA_RECORDS_FIELDS: Fields<MetadataRecords> = { ...requestId, records }

export const metadataReplyFields = (failure: Codec<WireFailure | undefined>): Fields<MetadataReply> => ({
  ...requestId,
  position: optional(
    record<MetadataPosition>({
      index: count,
      isSnapshot: flag,
      records: count,
      leader: optional(member),
      term,
      revision: count,
    }),
  ),
  body: bytes,
  failure,
})

/** The metadata at a log index of the home group: a snapshot if `since` is 0, otherwise the delta from that index. */
export type StoredMetadata = {
  readonly since: number
  readonly index: number
  readonly records: readonly MetadataRecord[]
}

const STORED = format(
  'the metadata of a data server',
  1,
  record<StoredMetadata>({ since: count, index: count, records }),
)

export const encodeStoredMetadata = (stored: StoredMetadata): Uint8Array => STORED.encode(stored)
export const decodeStoredMetadata = (encoded: Uint8Array): Result<StoredMetadata> => STORED.decode(encoded)

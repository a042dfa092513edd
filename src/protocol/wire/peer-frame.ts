/**
 * Encodes peer frames: format u8, tag u8, then the fields in table order (see peer-types.ts). Numbers are 8 bytes,
 * little-endian, below 2^53; groups are u32; byte strings and lists have a u32 length prefix, optional fields a flag.
 * The `links` module delimits and checksums frames.
 *
 * Guarantees: (1) decode(encode(frame)) equals the frame; (2) for any input, decoding returns a frame or a
 * protocol-error, never throws, and allocates memory linear in the input size.
 */
import { FAILURE_KINDS, type FailureCode, type Result } from '../../platform/base/index.ts'
import { crdtMessage } from './crdt-codec.ts'
import { lineageMark } from './lineage.ts'
import { METADATA_RECORDS_FIELDS, METADATA_REQUEST_FIELDS, metadataReplyFields } from './metadata-feed.ts'
import type { Writer } from './reader-writer.ts'
import { fault, finishReader, finishWriter, getU8, putU8, startReader, startWriter } from './reader-writer.ts'
import { getRaftMessage, MIN_RAFT_MESSAGE_BYTES, putRaftMessage } from './peer-raft.ts'
import { SPACES_FRAME_FIELDS } from './peer-space.ts'
import { RELAYED_REPORT, REPORT_FIELDS } from './report.ts'
import type { LeaseAnswer, LeaseQuery, PeerFrame, ServerAddress, SnapshotPair } from './peer-types.ts'
import { MAX_LEASE_QUERIES, MAX_TEXT_CHARS } from './peer-types.ts'
import type { Codec, Fields } from './codec.ts'
import {
  bytes,
  checked,
  count,
  flag,
  group,
  i64,
  index,
  leftOut,
  list,
  member,
  oneOf,
  record,
  term,
  text,
  u32,
  u64,
  word,
} from './codec.ts'

const FORMAT = 1
const SHARED_BYTES = 4_096
const MAX_VERSION_BYTES = 64

type RaftMessages = Extract<PeerFrame, { readonly type: 'raft' }>['messages']
type HistoryPosition = Extract<PeerFrame, { readonly type: 'pastKnown' }>['runs'][number]
type VoterClock = Extract<PeerFrame, { readonly type: 'clocks' }>['clocks'][number]
type HashResult = NonNullable<Extract<PeerFrame, { readonly type: 'hashReply' }>['result']>

const raftMessage: Codec<RaftMessages[number]> = {
  put: (writer, sent) => putRaftMessage(writer, sent.group, sent.message),
  get: getRaftMessage,
  leastBytes: MIN_RAFT_MESSAGE_BYTES,
}
/** The codec of a failure message. Its limit is tripled because a UTF-16 code unit takes up to three bytes in UTF-8. */
const message = text(MAX_TEXT_CHARS * 3)
const FAILURE: Fields<{ readonly code: FailureCode; readonly message: string }> = {
  // An unknown failure code is a decoding error, so new codes need a new protocol number.
  code: checked(text(), (code) => Object.hasOwn(FAILURE_KINDS, code), 'unknown failure code') as Codec<FailureCode>,
  message: { ...message, put: (writer, why) => message.put(writer, why.slice(0, MAX_TEXT_CHARS)) },
}
const failure = leftOut(record(FAILURE))
/** A compacted revision is encoded plus one, because it may be -1 and peer frames carry only unsigned numbers. */
const compactedRevision: Codec<number> = {
  put: (writer, revision) => count.put(writer, revision + 1),
  get: (reader) => count.get(reader) - 1,
  leastBytes: count.leastBytes,
}
const stream = { group, stream: count } as const

const FRAME = oneOf<PeerFrame>('kind of frame', {
  raft: [1, { messages: list(raftMessage) }],
  proposal: [2, { group, server: member, incarnation: u64, sequence: count, command: bytes }],
  proposalRefused: [3, { group, incarnation: u64, sequence: count, ...FAILURE }],
  snapshotStart: [4, { ...stream, from: member, to: member, term, index, indexTerm: term, config: bytes }],
  snapshotChunk: [5, { ...stream, sequence: count, pairs: list(record<SnapshotPair>({ key: bytes, value: bytes })) }],
  snapshotEnd: [6, { ...stream, pairs: count }],
  snapshotAck: [7, { ...stream, accepted: flag, failure }],
  stopping: [8, {}],
  snapshotProgress: [9, { ...stream, received: count }],
  leaseAsks: [
    10,
    {
      group,
      incarnation: u64,
      asks: list(record<LeaseQuery>({ number: count, renew: flag, lease: i64 }), 0, MAX_LEASE_QUERIES),
    },
  ],
  leaseAnswers: [
    11,
    {
      group,
      incarnation: u64,
      answers: list(
        record<LeaseAnswer>({
          number: count,
          knowledge: word('knowledge of a lease', ['known', 'unknown', 'refused']),
          grantedTtl: count,
          remainingMs: count,
        }),
        0,
        MAX_LEASE_QUERIES,
      ),
    },
  ],
  spaces: [12, SPACES_FRAME_FIELDS],
  causal: [13, { group, message: crdtMessage }],
  level: [35, { level: u32 }],
  version: [14, { version: text(MAX_VERSION_BYTES) }],
  hashRequest: [16, { group, id: count, revision: count }],
  hashReply: [
    17,
    {
      group,
      id: count,
      result: leftOut(record<HashResult>({ hash: u32, revision: count, compactedRevision })),
      failure,
    },
  ],
  indexHash: [42, { group, id: count, appliedIndex: index, hash: u32 }],
  clock: [18, { wallMs: count }],
  pastKnown: [19, { sinceMs: count, runs: list(record<HistoryPosition>({ run: text(), number: count })) }],
  pastEvents: [20, { events: list(text()) }],
  metadataRequest: [30, METADATA_REQUEST_FIELDS],
  metadataRecords: [31, METADATA_RECORDS_FIELDS],
  metadataReply: [32, metadataReplyFields(failure)],
  report: [33, REPORT_FIELDS],
  reports: [34, { isSnapshot: flag, reports: list(RELAYED_REPORT) }],
  mark: [36, { mark: lineageMark }],
  markRequest: [37, {}],
  addresses: [38, { servers: list(record<ServerAddress>({ server: member, address: text() })) }],
  upgradeNotice: [
    43,
    { handsOverUnlisted: flag, mayFinish: flag, mayFinishEarly: flag, anonymousCallers: list(text()) },
  ],
  backfill: [41, { isRunning: flag }],
  clocks: [40, { clocks: list(record<VoterClock>({ server: member, wallMs: count })) }],
})

/** Returns the frame as buffers to be concatenated. Large byte strings are not copied. */
export function encodePeerFrame(frame: PeerFrame): readonly Uint8Array[] {
  return encodeWith(startWriter(), frame)
}

/** Returns a reusable encoder whose small frames share a buffer. */
export function createPeerEncoder(): typeof encodePeerFrame {
  const writer = startWriter(SHARED_BYTES)
  return (frame) => encodeWith(writer, frame)
}

function encodeWith(writer: Writer, frame: PeerFrame): readonly Uint8Array[] {
  putU8(writer, FORMAT)
  FRAME.put(writer, frame)
  return finishWriter(writer)
}

/** Decodes a peer frame, or fails with protocol-error. Byte strings in the frame are views of the input. */
export function decodePeerFrame(encoded: Uint8Array): Result<PeerFrame> {
  const reader = startReader(encoded)
  const found = getU8(reader)
  if (found !== FORMAT) fault(reader, `format ${found} is not ${FORMAT}`)
  return finishReader(reader, 'a frame between members', FRAME.get(reader))
}

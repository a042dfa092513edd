/**
 * Samples of Skein's binary formats: every kind and version, with and without each optional field. `verdictsOn` reports
 * how a decoder treats small mutations of a sample.
 */
import type { RaftMessage } from '../../raft/index.ts'
import type { GroupId, MemberId, Result } from '../../platform/base/index.ts'
import {
  INDEX_COMMANDS,
  INDEX_COMPARES,
  INDEX_COUNT_GUARDS,
  INDEX_RECORDS,
  STORED_INDEXES,
  INDEX_UNIQUE_COMPARES,
  INDEX_SEARCH_COMPARES,
  TABLE_GUARDS,
} from './index-samples.testkit.ts'
import {
  INDEX_COMMAND,
  INDEX_COMPARE,
  INDEX_COUNT_GUARD,
  INDEX_RECORD,
  INDEX_SEARCH_COMPARE,
  INDEX_UNIQUE_COMPARE,
} from './index-service.ts'
import { STORED_INDEX } from './stored-index.ts'
import { TABLE_GUARD } from './table-guard.ts'
import { SKIP_COMMAND } from './archive.ts'
import { DROP_RESPONSES } from './sweep-command.ts'
import {
  groupBy,
  concatBytes,
  EMPTY,
  groupId,
  logIndex,
  memberId,
  term,
  toHex,
  utf8,
} from '../../platform/base/index.ts'
import {
  decodeChanges,
  decodeDottedValues,
  decodeVector,
  encodeChanges,
  encodeDottedValues,
  encodeVector,
} from './crdt-codec.ts'
import type { CrdtMessage, Change, DottedValue, VersionVector } from './crdt-types.ts'
import { LOCK_RECORD, SHARD_STEP, STEP_RESPONSE } from './cross-shard.ts'
import { decodeSplitEntry, decodeShardSplits, encodeSplitEntry, encodeShardSplits } from './shard-split.ts'
import type { ShardSplits } from './shard-split.ts'
import { SPLIT_ENTRIES } from './split-samples.testkit.ts'
import {
  decodeFollowEntry,
  decodeFollowRecord,
  decodeFollowState,
  encodeFollowEntry,
  encodeFollowRecord,
  encodeFollowState,
} from './etcd-migration.ts'
import type { FollowEntry, FollowRecord } from './etcd-migration.ts'
import {
  decodeLeaseCheckpoints,
  decodeLeaseExpiry,
  encodeLeaseCheckpoints,
  encodeLeaseExpiry,
  PARTIAL_EXPIRY,
} from './lease-command.ts'
import type { LeaseCheckpoints, LeaseExpiry } from './lease-command.ts'
import { decodeMemberChange, decodeMemberRecord, encodeMemberChange, encodeMemberRecord } from './member-change.ts'
import { decodeStoredMetadata, encodeStoredMetadata } from './metadata-feed.ts'
import type { MemberChange, MemberRecord } from './member-change.ts'
import { decodeShardBounds, encodeShardBounds, type ShardBounds } from './shard-bounds.ts'
import { decodePeerFrame, encodePeerFrame } from './peer-frame.ts'
import type { PeerFrame } from './peer-types.ts'
import { exampleFrames, exampleMessages } from './peer-examples.testkit.ts'
import {
  decodeRestoreEntry,
  decodeRestoreProgress,
  decodeRestoreRecord,
  decodeSpaceSettings,
  encodeRestoreEntry,
  encodeRestoreProgress,
  encodeRestoreRecord,
  encodeSpaceSettings,
} from './restore.ts'
import { decodeMissingParts, encodeMissingParts } from './missing-parts.ts'
import { decodeClusterIdentity, encodeClusterIdentity } from './cluster-identity.ts'
import { decodeScalingRecord, encodeScalingRecord } from './scaling.ts'
import { decodeSpaceChange, decodeSpaceRecord, encodeSpaceChange, encodeSpaceRecord } from './space-change.ts'
import type { ReplicaPhase, ReplicaReason, SpaceChange, SpaceReplica, SpaceRecord } from './space-change.ts'
import { TIMER_RECORD, UPTIME_COMMAND } from './uptime-command.ts'

export type Sample = {
  readonly name: string
  readonly value: unknown
  readonly encode: (value: unknown) => Uint8Array
  readonly decode: (bytes: Uint8Array) => Result<unknown>
}

function samplesOf<T>(
  format: string,
  encode: (value: T) => Uint8Array,
  decode: (bytes: Uint8Array) => Result<T>,
  values: Readonly<Record<string, T>>,
): readonly Sample[] {
  return Object.entries(values).map(([name, value]) => ({
    name: `${format}: ${name}`,
    value,
    encode: (other) => encode(other as T),
    decode,
  }))
}

const A: MemberId = memberId(0xa1a2a3a4a5a6a7a8n)
const B: MemberId = memberId(0xbn)
const G: GroupId = groupId(0x01020304)
const INSTANCE = new Uint8Array(16).fill(7)

const copy = (reason: ReplicaReason, state: ReplicaPhase = 'stays'): SpaceReplica => ({
  id: A,
  server: B,
  state,
  reason,
})
const one = { wanted: 1, copies: [copy('created')] }
/** Covers every replica state and reason. */
const many = {
  wanted: 7,
  copies: [
    copy('created', 'joining'),
    copy('number', 'leaving'),
    ...(['asked', 'away', 'drained', 'balance', 'apart', 'full', 'size', 'end', 'load'] as const).map((reason) =>
      copy(reason),
    ),
  ],
}
const low: ShardBounds = { start: EMPTY, end: utf8('m/') }
const middle: ShardBounds = { start: utf8('m/'), end: utf8('p') }
const high: ShardBounds = { start: utf8('p'), end: EMPTY }

const policy = { min: 3, max: 12, shrinkAfterMs: 900_000 }
const advice = { needed: 4, reasons: [{ kind: 'idle', text: 'why' }], bottlenecks: [] }
const spaceChanges: Readonly<Record<string, SpaceChange>> = {
  'create a strong space': { type: 'create', name: 'orders', ...many },
  'create an available space': { type: 'create', name: 'carts', kind: 'available', ...one },
  'create the space for files': { type: 'create', name: '.files', ...one },
  reserve: { type: 'reserve', name: 'orders', ...one },
  setPolicy: { type: 'setPolicy', policy },
  'setPolicy with a target': { type: 'setPolicy', policy: { ...policy, targetUtilizationPercent: 70 } },
  resize: { type: 'resize', version: 2, servers: 5, draining: [A] },
  advise: { type: 'advise', ...advice },
  delete: { type: 'delete', name: 'orders', number: G },
  'delete whatever has the name': { type: 'delete', name: 'orders', number: groupId(0) },
  place: { type: 'place', number: G, version: 9, ...many },
  drain: { type: 'drain', server: A, isDrained: true },
  'undo a drain': { type: 'drain', server: A, isDrained: false },
  'allow to read': { type: 'allow', number: G, user: 'ann', right: 'read' },
  'allow to write': { type: 'allow', number: G, user: 'Zoë', right: 'write' },
  'allow both': { type: 'allow', number: G, user: '', right: 'readwrite' },
  'allow nothing': { type: 'allow', number: G, user: 'ann', right: undefined },
  'create a wide space': {
    type: 'createWide',
    name: 'visitors',
    parts: [
      { ...low, ...one },
      { ...middle, ...one },
      { ...high, ...one },
    ],
  },
  cut: { type: 'cut', number: G, version: 9, at: utf8('m/'), ...one },
  'settle by opening': { type: 'settle', number: G, isOpen: true },
  'settle by deleting': { type: 'settle', number: G, isOpen: false },
  'lead from a zone': { type: 'lead', number: G, zone: 'eu-1a' },
  'lead from any zone': { type: 'lead', number: G, zone: '' },
  'prefer a leader': { type: 'prefer', number: G, server: A },
  fenced: { type: 'fenced', name: 'orders', number: groupId(7) },
  identify: { type: 'identify', id: 0x1122_3344_5566_7788n },
  'number a user': { type: 'numberUser', user: 'ann' },
  mark: {
    type: 'mark',
    marks: [
      { server: A, mark: 'away' },
      { server: B, mark: undefined },
    ],
  },
}

const space: SpaceRecord = { number: G, name: 'orders', version: 9, ...one, founders: [A, B] }
const part = { first: groupId(5), ...middle }
const spaceRecords: Readonly<Record<string, SpaceRecord>> = {
  strong: { ...space, ...many },
  'without founders': { ...space, founders: [] },
  available: { ...space, kind: 'available' },
  'with a zone': { ...space, leadZone: 'eu-1a' },
  part: { ...space, name: 'visitors.7', part },
  'part with a zone': { ...space, name: 'visitors.7', part, leadZone: 'eu-1a' },
  'with a preferred leader': { ...space, preferredLeader: A },
  'shard with a preferred leader': { ...space, name: 'visitors.7', part, preferredLeader: A },
  'closed child': { ...space, name: 'visitors.7', part: { ...part, cutFrom: { parent: groupId(6), isOpen: false } } },
  'open child with a zone': {
    ...space,
    name: 'visitors.7',
    part: { ...part, cutFrom: { parent: groupId(6), isOpen: true } },
    leadZone: 'eu-1a',
  },
}

const details = { incarnation: 3n, zone: 'a', machine: 'm', level: 24 }
const urls = ['http://10.0.0.1:7800', 'http://[::1]:7800']
const memberChanges: Readonly<Record<string, MemberChange>> = {
  bootstrap: {
    type: 'bootstrap',
    members: [
      { id: A, name: 'S1' },
      { id: B, name: 'Größe' },
    ],
  },
  'add a learner': { type: 'add', id: A, peerUrls: urls, isLearner: true, replaces: undefined },
  'add in the place of another': { type: 'add', id: A, peerUrls: [], isLearner: false, replaces: B },
  remove: { type: 'remove', id: A },
  update: { type: 'update', id: A, peerUrls: urls },
  promote: { type: 'promote', id: A },
  publish: { type: 'publish', id: A, name: 'S1', peerUrls: [], clientUrls: urls, instance: INSTANCE },
  raise: { type: 'raise', level: 0x0102 },
  join: { type: 'join', id: A, name: 'S1', peerUrls: urls, voters: 5 },
  advertise: { type: 'advertise', id: A, name: 'S1', peerUrls: [], clientUrls: urls, instance: INSTANCE, ...details },
  emptied: { type: 'emptied', id: A, reopenings: 2 },
  voters: { type: 'voters', count: 7 },
  unseat: { type: 'unseat', id: A },
  enlist: { type: 'enlist', id: A },
  seat: { type: 'seat', id: A, replaces: B, voters: 5 },
}
const notStarted = { name: '', peerUrls: urls, clientUrls: [], instance: undefined, joining: true, replaces: B }
const memberRecords: Readonly<Record<string, MemberRecord>> = {
  'before the first start': { ...notStarted, leaves: false },
  started: { ...notStarted, name: 'S1', instance: INSTANCE, joining: false, replaces: undefined, leaves: false },
  leaving: { ...notStarted, name: 'S1', instance: INSTANCE, joining: false, replaces: undefined, leaves: true },
  'data server': { ...notStarted, joining: false, replaces: undefined, leaves: false, kind: 'data' },
  detailed: { ...notStarted, joining: false, replaces: undefined, leaves: false, kind: 'data', ...details },
  emptied: { ...notStarted, leaves: true, reopenings: 2, isEmptied: true },
  'leaving standby': { ...notStarted, joining: false, replaces: undefined, leaves: true, kind: 'standby' },
}

const txn = { shard: G, index: logIndex(258) }
const vote = { shard: groupId(9), index: logIndex(5) }
const deletion = {
  compare: [],
  success: [{ type: 'deleteRange', deleteRange: { key: utf8('a/1'), rangeEnd: new Uint8Array(0), prevKv: false } }],
  failure: [],
} as const
const shardSplits: Readonly<Record<string, ShardSplits>> = {
  none: { highest: 0, handoffs: [] },
  running: { highest: 7, running: { child: G, at: utf8('m/'), since: 258 }, handoffs: [] },
  'receiving pages': { highest: 0, receiving: { type: 'key', key: utf8('n') }, handoffs: [] },
  'receiving changes': { highest: 0, receiving: { type: 'change', main: 258, sub: 3 }, handoffs: [] },
  gifts: {
    highest: 9,
    handoffs: [
      { child: groupId(9), ...low, revision: 9, phase: 'closed' },
      { child: groupId(8), ...middle, revision: 8, phase: 'given' },
      { child: groupId(7), ...high, revision: 7, phase: 'discarded' },
    ],
  },
}

const dot = { run: 0xf1f2f3f4f5f6f7f8n, number: 3 }
const other = { run: 4n, number: 1 }
const at = (number: number): Omit<Change, 'effect'> => ({ dot: { ...dot, number }, cell: utf8('c'), replaces: [] })
const changes: Readonly<Record<string, readonly Change[]>> = {
  none: [],
  'a value': [{ ...at(3), replaces: [other, dot], effect: { type: 'put', timeMs: 258, bytes: utf8('v') } }],
  'a value that ends': [{ ...at(3), effect: { type: 'put', timeMs: 258, bytes: EMPTY, endsMs: 9 } }],
  'an addition': [{ ...at(3), effect: { type: 'add', life: other, amount: -2n } }],
  'an addition that ends': [{ ...at(3), effect: { type: 'add', life: other, amount: 2n, endsMs: 9 } }],
  'the first addition': [{ ...at(3), effect: { type: 'add', life: dot, amount: 2n } }],
  'the first addition, with an end': [{ ...at(3), effect: { type: 'add', life: dot, amount: 2n, endsMs: 9 } }],
  'a removal, and others that follow it or do not': [
    { ...at(3), effect: { type: 'remove' } },
    { ...at(4), effect: { type: 'remove' } },
    { ...at(6), effect: { type: 'remove' } },
    { ...at(7), dot: other, effect: { type: 'remove' } },
  ],
}
const value: DottedValue = { dot, timeMs: 258, bytes: utf8('v'), shares: [] }
const sum: DottedValue = { dot: other, timeMs: 0, bytes: EMPTY, shares: [{ run: 4n, upTo: 9, sum: -2n }] }
const held: Readonly<Record<string, readonly DottedValue[]>> = {
  none: [],
  values: [value, sum],
  'values of which one ends': [{ ...value, endsMs: 9 }, sum],
}
const vectors: Readonly<Record<string, VersionVector>> = {
  empty: new Map(),
  'two runs': new Map([
    [dot.run, 3],
    [4n, 1],
  ]),
}
const vector = new Map([[dot.run, 3]])
const cells = { type: 'cells', stream: 2, sequence: 1, vector } as const
const causalMessages: Readonly<Record<string, CrdtMessage>> = {
  ask: { type: 'ask', vector },
  changes: { type: 'changes', changes: Object.values(changes).flat() },
  cells: { ...cells, cells: [{ key: utf8('c'), held: [value, sum] }], isLast: false },
  'cells with a value that ends': {
    ...cells,
    cells: [
      { key: utf8('c'), held: [sum] },
      { key: utf8('d'), held: [{ ...value, endsMs: 9 }] },
    ],
    isLast: true,
  },
  what: { type: 'what', number: 258 },
  have: { type: 'have', number: 258, vector },
  more: { type: 'more', stream: 2, taken: 1 },
}

const { hashReply, snapshotAck, spaces } = exampleFrames
const failure = { code: 'disk-full', message: 'größer' } as const
const config = { voters: [B, A], votersOutgoing: [], learners: [A], learnersNext: [], autoLeave: false }
const snapshot = { ...exampleMessages.snapshot, meta: { index: logIndex(8), term: term(4), config } } as RaftMessage
const levelled = { ...snapshot, meta: { index: logIndex(8), term: term(4), config: { ...config, level: 258 } } }
const raft = (message: RaftMessage): PeerFrame => ({ type: 'raft', messages: [{ group: G, message }] })
const frames: Readonly<Record<string, PeerFrame>> = {
  ...exampleFrames,
  ...Object.fromEntries(Object.entries(exampleMessages).map(([type, message]) => [`Raft ${type}`, raft(message)])),
  'Raft heartbeat that asks for a promise': raft({ ...exampleMessages.heartbeat, promiseMs: 1_200 } as RaftMessage),
  'Raft heartbeatReply with a promise': raft({ ...exampleMessages.heartbeatReply, isPromised: true } as RaftMessage),
  'Raft snapshot during no change': raft(snapshot),
  'Raft snapshot with a level': raft(levelled),
  'two Raft messages': {
    type: 'raft',
    messages: [
      { group: G, message: exampleMessages.heartbeat },
      { group: groupId(0), message: exampleMessages.timeoutNow },
    ],
  },
  'snapshotAck without a failure': { type: 'snapshotAck', group: G, stream: 2, accepted: true },
  'hashReply with a failure': { type: 'hashReply', group: G, id: 3, failure },
  'hashReply with nothing': { type: 'hashReply', group: G, id: 3 },
  'hashReply with both': { ...hashReply, failure } as PeerFrame,
  'snapshotAck with a failure and accepted': { ...snapshotAck, accepted: true } as PeerFrame,
  'spaces with full folders and figures': {
    ...spaces,
    figures: { sizeBytes: 4096, writesPerMinute: 0 },
    fullFolders: [G, groupId(5)],
  } as PeerFrame,
  'spaces of a server that has none': {
    type: 'spaces',
    copies: [],
    ports: [],
    site: { zone: '', machine: '' },
    isFull: false,
    figures: undefined,
    fullFolders: [],
  },
  ...Object.fromEntries(
    Object.entries(causalMessages).map(([name, message]) => [`causal ${name}`, { type: 'causal', group: G, message }]),
  ),
}

const expiries: Readonly<Record<string, LeaseExpiry>> = {
  none: { term: term(5), ids: [] },
  two: { term: term(5), ids: [0x1234n, -2n] },
}
const checkpoints: Readonly<Record<string, LeaseCheckpoints>> = {
  none: { term: term(5), checkpoints: [] },
  two: {
    term: term(5),
    checkpoints: [
      { id: 0x1234n, remaining: 0 },
      { id: -2n, remaining: 430 },
    ],
  },
}

const revision = {
  main: 7,
  changes: [
    { key: utf8('a'), value: utf8('one'), lease: -2n },
    { key: utf8('b'), value: undefined, lease: 0n },
  ],
}
const followEntries: Readonly<Record<string, FollowEntry>> = {
  look: { type: 'look' },
  news: { type: 'news', seen: 9, revisions: [revision], granted: [{ id: -2n, ttl: 60 }], gone: [5n] },
  compact: { type: 'compact', revision: 6 },
  phase: { type: 'phase', phase: 'equal', etcd: 0x99n, turn: 4n, alarm: 5n, after: 3n, revision: 7 },
}
const following: FollowRecord = {
  phase: 'following',
  etcd: 0x99n,
  turn: 3n,
  alarm: 0n,
  sinceMs: 1_000,
  heardMs: 2_000,
  seen: 9,
}

export const SAMPLES: readonly Sample[] = [
  ...samplesOf('change of the catalogue', encodeSpaceChange, decodeSpaceChange, spaceChanges),
  ...samplesOf('record of a space', encodeSpaceRecord, decodeSpaceRecord, spaceRecords),
  ...samplesOf('change of members', encodeMemberChange, decodeMemberChange, memberChanges),
  ...samplesOf('metadata of a data server', encodeStoredMetadata, decodeStoredMetadata, {
    'one record': { since: 3, index: 258, records: [{ key: utf8('key'), value: utf8('value') }] },
  }),
  ...samplesOf('record of scaling', encodeScalingRecord, decodeScalingRecord, {
    policy: { version: 2, slots: { ...policy, prefix: 'db-', first: 0, servers: 5, draining: [A] }, advice },
    target: {
      version: 2,
      slots: { ...policy, targetUtilizationPercent: 70, prefix: 'db-', first: 0, servers: 5, draining: [] },
      advice,
    },
  }),
  ...samplesOf('identity of the cluster', encodeClusterIdentity, decodeClusterIdentity, {
    one: { id: 0x1122_3344_5566_7788n, lastSpace: groupId(3) },
  }),
  ...samplesOf('record of a member', encodeMemberRecord, decodeMemberRecord, memberRecords),
  ...samplesOf('bounds of a part', encodeShardBounds, decodeShardBounds, { first: low, middle, last: high }),
  ...samplesOf('entry of a cut', encodeSplitEntry, decodeSplitEntry, SPLIT_ENTRIES),
  ...samplesOf('cuts of a part', encodeShardSplits, decodeShardSplits, shardSplits),
  ...samplesOf('step across shards', SHARD_STEP.encode, SHARD_STEP.decode, {
    begin: { type: 'begin', request: deletion },
    prepare: { type: 'prepare', txn, request: deletion },
    commit: { type: 'commit', txn, votes: [vote] },
    abort: { type: 'abort', txn, votes: [] },
    resolve: { type: 'resolve', resolutions: [{ txn, vote, isCommitted: true }] },
    forget: { type: 'forget', txns: [txn.index] },
    hold: { type: 'hold' },
    release: { type: 'release', hold: txn.index },
    pin: { type: 'pin', pin: 7, revision: 258 },
    unpin: { type: 'unpin', pin: 7 },
    'prepare partitions': { type: 'preparePartitions', txn, request: deletion },
  }),
  ...samplesOf('response to a step', STEP_RESPONSE.encode, STEP_RESPONSE.decode, {
    locked: { outcome: { type: 'locked', id: vote, existing: [true, false] }, revision: 9 },
    conflict: { outcome: { type: 'conflict' }, revision: 9 },
    'compare failed': { outcome: { type: 'compareFailed' }, revision: 9 },
    done: { outcome: { type: 'done' }, revision: 9 },
  }),
  ...samplesOf('lock record', LOCK_RECORD.encode, LOCK_RECORD.decode, {
    intent: { type: 'intent', index: vote.index, txn, request: deletion },
    decision: { type: 'decision', index: txn.index, isCommitted: true, votes: [vote] },
    hold: { type: 'hold', index: txn.index },
    'partition intent': { type: 'partitionIntent', index: vote.index, txn, request: deletion },
    fence: { type: 'fence', index: txn.index, child: G },
  }),
  ...samplesOf('uptime', UPTIME_COMMAND.encode, UPTIME_COMMAND.decode, {
    tick: { term: term(3), uptimeMs: 5_000, changes: [] },
    stop: { term: term(3), uptimeMs: 5_000, changes: [{ task: 'pins', key: '7', timer: undefined }] },
  }),
  ...samplesOf('old responses', DROP_RESPONSES.encode, DROP_RESPONSES.decode, {
    one: { beforeRevision: 7, sessions: [Uint8Array.of(1, 2)] },
  }),
  ...samplesOf('partial expiry', PARTIAL_EXPIRY.encode, PARTIAL_EXPIRY.decode, {
    one: { term: term(3), id: 7n, maxKeys: 400 },
  }),
  ...samplesOf('index command', INDEX_COMMAND.encode, INDEX_COMMAND.decode, INDEX_COMMANDS),
  ...samplesOf('table guard', TABLE_GUARD.encode, TABLE_GUARD.decode, TABLE_GUARDS),
  ...samplesOf('index compare', INDEX_COMPARE.encode, INDEX_COMPARE.decode, INDEX_COMPARES),
  ...samplesOf('count guard', INDEX_COUNT_GUARD.encode, INDEX_COUNT_GUARD.decode, INDEX_COUNT_GUARDS),
  ...samplesOf('search compare', INDEX_SEARCH_COMPARE.encode, INDEX_SEARCH_COMPARE.decode, INDEX_SEARCH_COMPARES),
  ...samplesOf('index unique compare', INDEX_UNIQUE_COMPARE.encode, INDEX_UNIQUE_COMPARE.decode, INDEX_UNIQUE_COMPARES),
  ...samplesOf('index', INDEX_RECORD.encode, INDEX_RECORD.decode, INDEX_RECORDS),
  ...samplesOf('stored index', STORED_INDEX.encode, STORED_INDEX.decode, STORED_INDEXES),
  ...samplesOf('skip', SKIP_COMMAND.encode, SKIP_COMMAND.decode, { one: { revision: 1_000_000_007 } }),
  ...samplesOf('timer', TIMER_RECORD.encode, TIMER_RECORD.decode, {
    one: { task: 'pins', key: '7', timer: { dueMs: 9_000, durationMs: 4_000, note: 'a' } },
  }),
  ...samplesOf('entry of following', encodeFollowEntry, decodeFollowEntry, followEntries),
  ...samplesOf('record of following', encodeFollowRecord, decodeFollowRecord, { one: following }),
  ...samplesOf('state of following', encodeFollowState, decodeFollowState, {
    new: { ...following, revision: 7, compactedRevision: -1, nowMs: 2_500, leases: [{ id: -2n, ttl: 60 }] },
  }),
  ...samplesOf('restore entry', encodeRestoreEntry, decodeRestoreEntry, {
    reserve: { type: 'reserve' },
    begin: { type: 'begin', backup: utf8('sum'), revision: 7 },
    records: {
      type: 'records',
      backup: utf8('sum'),
      after: utf8('a'),
      records: [{ key: utf8('b'), value: utf8('c') }],
    },
    finish: { type: 'finish', backup: utf8('sum'), after: utf8('b'), compactedRevision: undefined },
    compacted: { type: 'finish', backup: utf8('sum'), after: utf8('b'), compactedRevision: 5 },
    cluster: { type: 'beginCluster', backup: utf8('sum'), revision: 7, snapshot: 'monday', steps: 3, bumpRevision: 9 },
    step: { type: 'step', backup: utf8('sum'), step: 1, isFailed: true },
    abandon: { type: 'abandon' },
  }),
  ...samplesOf('progress of a restore', encodeRestoreProgress, decodeRestoreProgress, {
    one: { phase: 'restoring', last: utf8('b'), revision: 1, cluster: undefined },
  }),
  ...samplesOf('record of a restore', encodeRestoreRecord, decodeRestoreRecord, {
    one: {
      phase: 'restoring',
      backup: utf8('sum'),
      revision: 7,
      last: utf8('b'),
      keys: 2,
      leases: 1,
      hasAuth: true,
      authRevision: 4,
      cluster: { snapshot: 'monday', steps: 3, bumpRevision: 9, done: 2, failed: [1] },
    },
  }),
  ...samplesOf('missing parts of a restore', encodeMissingParts, decodeMissingParts, {
    all: {
      backup: utf8('digest'),
      parts: [
        { type: 'space', name: 'orders' },
        { type: 'shards', name: 'users', gaps: [{ start: utf8('m'), end: utf8('t') }] },
        { type: 'object', name: 'photos/cat' },
        { type: 'objects' },
      ],
    },
  }),
  ...samplesOf('settings of a space', encodeSpaceSettings, decodeSpaceSettings, {
    one: [{ start: utf8('m'), copies: 5, leadZone: 'east' }],
  }),
  ...samplesOf('changes of an available space', encodeChanges, decodeChanges, changes),
  ...samplesOf('values of a cell', encodeDottedValues, decodeDottedValues, held),
  ...samplesOf('vector', encodeVector, decodeVector, vectors),
  ...samplesOf('expiry of leases', encodeLeaseExpiry, decodeLeaseExpiry, expiries),
  ...samplesOf('checkpoint of leases', encodeLeaseCheckpoints, decodeLeaseCheckpoints, checkpoints),
  ...samplesOf('frame', (frame: PeerFrame) => concatBytes(encodePeerFrame(frame)), decodePeerFrame, frames),
]

/** Byte values to substitute: every valid tag, flag and version, plus some invalid ones. */
const SUBSTITUTE_BYTES: readonly number[] = [...Array.from({ length: 24 }, (_, i) => i), 46, 97, 128, 255]
/** Trailing bytes to append to a sample. */
const TRAILING_BYTES: readonly Uint8Array[] = [
  ...[1, 2, 4, 8, 16].map((length) => new Uint8Array(length)),
  Uint8Array.of(1),
  Uint8Array.of(255),
  Uint8Array.of(1, 0, 0, 0, 7, 0, 0, 0),
]

/**
 * The mutations of a sample that its decoder accepts. An arrow shows the re-encoded bytes if they differ.
 * - `shorter`: accepted truncation lengths.
 * - `longer`: accepted trailing bytes.
 * - `changed`: accepted byte values at each position.
 */
export type Verdicts = {
  readonly shorter: string
  readonly longer: string
  readonly changed: Readonly<Record<string, string>>
}

export function verdictsOn({ encode, decode }: Sample, bytes: Uint8Array): Verdicts {
  /** Returns undefined if the decoder rejects the bytes. */
  const taken = (form: Uint8Array): string | undefined => {
    const decoded = decode(form)
    if (decoded.ok) {
      const again = toHex(encode(decoded.value))
      return again === toHex(form) ? '' : ` → ${again}`
    }
    if (decoded.error.code !== 'protocol-error') throw new Error(`refused with ${decoded.error.code}`)
    return undefined
  }
  const named = (forms: readonly (readonly [string, Uint8Array])[]): string =>
    forms
      .flatMap(([name, form]) => {
        const again = taken(form)
        return again === undefined ? [] : [`${name}${again}`]
      })
      .join(', ')
  const changed = Array.from(bytes, (_, at) => {
    const values = groupBy(SUBSTITUTE_BYTES.keys(), (i) => taken(bytes.with(at, SUBSTITUTE_BYTES[i] ?? 0)))
    values.delete(undefined)
    return Array.from(values, ([again, tried]) => `${rangesOf(tried, (i) => SUBSTITUTE_BYTES[i] ?? 0)}${again}`).join(
      ', ',
    )
  })
  return {
    shorter: named(Array.from(bytes, (_, length) => [`${length}`, bytes.subarray(0, length)])),
    longer: named(TRAILING_BYTES.map((rest) => [toHex(rest), concatBytes([bytes, rest])])),
    changed: Object.fromEntries(
      Array.from(
        groupBy(changed.keys(), (at) => changed[at] ?? ''),
        ([values, positions]) => [rangesOf(positions, (at) => at), values],
      ),
    ),
  }
}

/** Formats ascending numbers, with consecutive ones as a range. `nameOf` maps each to the printed value. */
function rangesOf(numbers: readonly number[], nameOf: (number: number) => number): string {
  const starts = numbers.filter((number, i) => numbers[i - 1] !== number - 1)
  const ends = numbers.filter((number, i) => numbers[i + 1] !== number + 1)
  return starts
    .map((start, i) => (start === ends[i] ? nameOf(start) : `${nameOf(start)}-${nameOf(ends[i] ?? 0)}`))
    .join(' ')
}

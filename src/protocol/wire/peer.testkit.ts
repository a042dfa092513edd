/** fast-check generators for frames and commands. */
import { LINEAGE_FRAMES } from './lineage.testkit.ts'
import type { Config, Entry, RaftMessage } from '../../raft/index.ts'
import fc from 'fast-check'
import type { FailureCode, GroupId, LogIndex, MemberId, SpaceId, Term } from '../../platform/base/index.ts'
import { FAILURES, groupId, logIndex, memberId, spaceId, term, utf8 } from '../../platform/base/index.ts'
import type { CrdtMessage, Change, Dot, DottedValue, VersionVector } from './crdt-types.ts'
import type { Command, CommandKind } from './command.ts'
import type { LeaseCheckpoints, LeaseExpiry } from './lease-command.ts'
import { arbitraryIndexHash } from './index-samples.testkit.ts'
import type { PeerFrame } from './peer-types.ts'
import { arbitraryReport } from './report.testkit.ts'

type Append = Extract<RaftMessage, { type: 'append' }>

const count: fc.Arbitrary<number> = fc.oneof(fc.nat(), fc.maxSafeNat(), fc.constantFrom(0, 2 ** 32, 2 ** 53 - 1))
const figures = fc.option(fc.record({ sizeBytes: count, writesPerMinute: count }), { nil: undefined })
const index: fc.Arbitrary<LogIndex> = count.map(logIndex)
const terms: fc.Arbitrary<Term> = count.map(term)
const member: fc.Arbitrary<MemberId> = fc.bigInt(1n, 2n ** 64n - 1n).map(memberId)
const group: fc.Arbitrary<GroupId> = fc.integer({ min: 0, max: 2 ** 32 - 1 }).map(groupId)
const u64: fc.Arbitrary<bigint> = fc.bigInt(0n, 2n ** 64n - 1n)
const i64: fc.Arbitrary<bigint> = fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n)
/** Some are long enough to take the writer's zero-copy path. */
const bytes: fc.Arbitrary<Uint8Array> = fc.oneof(
  { weight: 9, arbitrary: fc.uint8Array({ maxLength: 40 }) },
  { weight: 1, arbitrary: fc.integer({ min: 1000, max: 1100 }).map((length) => new Uint8Array(length).fill(length)) },
)
const code: fc.Arbitrary<FailureCode> = fc.constantFrom(...(Object.keys(FAILURES) as FailureCode[]))
const message: fc.Arbitrary<string> = fc.string({ unit: 'grapheme', maxLength: 60 })

const members: fc.Arbitrary<readonly MemberId[]> = fc
  .uniqueArray(member, { maxLength: 5 })
  .map((ids) => ids.sort((a, b) => (a < b ? -1 : 1)))
const config: fc.Arbitrary<Config> = fc.record(
  {
    voters: members,
    votersOutgoing: members,
    learners: members,
    learnersNext: members,
    autoLeave: fc.boolean(),
    level: fc.integer({ min: 1, max: 0xffff }),
  },
  { requiredKeys: ['voters', 'votersOutgoing', 'learners', 'learnersNext', 'autoLeave'] },
)

const envelope = { from: member, to: member, term: terms }
const entry = fc.record({ term: terms, type: fc.constantFrom('normal' as const, 'config' as const), data: bytes })

function numbered(made: Omit<Append, 'entries'> & { readonly entries: readonly Omit<Entry, 'index'>[] }): Append {
  const entries = made.entries.map(({ term, type, data }, i) => ({
    index: logIndex(made.prevIndex + 1 + i),
    term,
    type,
    data,
  }))
  return Object.assign(made, { entries })
}

const append: fc.Arbitrary<RaftMessage> = fc
  .record({
    ...envelope,
    type: fc.constant('append' as const),
    prevIndex: fc.maxSafeNat().map((value) => logIndex(Math.min(value, 2 ** 53 - 10))),
    prevTerm: terms,
    commit: index,
    entries: fc.array(entry, { maxLength: 8 }),
  })
  .map(numbered)

/** The type has an entry for each kind, so a new message without a generator does not compile. */
const raftByType: { readonly [K in RaftMessage['type']]: fc.Arbitrary<RaftMessage> } = {
  vote: fc.record({
    ...envelope,
    type: fc.constant('vote' as const),
    preVote: fc.boolean(),
    transfer: fc.boolean(),
    lastIndex: index,
    lastTerm: terms,
  }),
  voteReply: fc.record({
    ...envelope,
    type: fc.constant('voteReply' as const),
    preVote: fc.boolean(),
    granted: fc.boolean(),
  }),
  append,
  appendReply: fc.record({
    ...envelope,
    type: fc.constant('appendReply' as const),
    index,
    rejected: fc.boolean(),
    hintIndex: index,
    hintTerm: terms,
  }),
  heartbeat: fc.record({
    ...envelope,
    type: fc.constant('heartbeat' as const),
    commit: index,
    round: count,
    promiseMs: fc.oneof(fc.constant(0), fc.nat({ max: 2 ** 32 - 1 })),
  }),
  heartbeatReply: fc.record({
    ...envelope,
    type: fc.constant('heartbeatReply' as const),
    round: count,
    isPromised: fc.boolean(),
  }),
  commit: fc.record({ ...envelope, type: fc.constant('commit' as const), commit: index }),
  snapshot: fc.record({
    ...envelope,
    type: fc.constant('snapshot' as const),
    meta: fc.record({ index, term: terms, config }),
  }),
  readIndex: fc.record({ ...envelope, type: fc.constant('readIndex' as const), context: count }),
  readIndexReply: fc.record({
    ...envelope,
    type: fc.constant('readIndexReply' as const),
    context: count,
    index,
    refused: fc.boolean(),
  }),
  timeoutNow: fc.record({ ...envelope, type: fc.constant('timeoutNow' as const) }),
}

const dot: fc.Arbitrary<Dot> = fc.record({ run: u64, number: fc.integer({ min: 1, max: 2 ** 53 - 1 }) })
const vector: fc.Arbitrary<VersionVector> = fc
  .uniqueArray(dot, { selector: ({ run }) => run, maxLength: 5 })
  .map((dots) => new Map(dots.map(({ run, number }) => [run, number])))
const held: fc.Arbitrary<DottedValue> = fc.record(
  {
    dot,
    timeMs: count,
    bytes,
    shares: fc.array(
      dot.chain(({ run, number }) => i64.map((sum) => ({ run, upTo: number, sum }))),
      { maxLength: 3 },
    ),
    endsMs: count,
  },
  { requiredKeys: ['dot', 'timeMs', 'bytes', 'shares'] },
)
const change: fc.Arbitrary<Change> = fc.record({
  dot,
  cell: bytes,
  replaces: fc.array(dot, { maxLength: 3 }),
  effect: fc.oneof(
    fc.record(
      { type: fc.constant('put' as const), timeMs: count, bytes, endsMs: count },
      { requiredKeys: ['type', 'timeMs', 'bytes'] },
    ),
    fc.record(
      { type: fc.constant('add' as const), life: dot, amount: i64, endsMs: count },
      { requiredKeys: ['type', 'life', 'amount'] },
    ),
    fc.record({ type: fc.constant('remove' as const) }),
  ),
})
const cell = fc.record({ key: bytes, held: fc.array(held, { maxLength: 3 }) })
const causalMessage: fc.Arbitrary<CrdtMessage> = fc.oneof(
  fc.record({ type: fc.constant('ask' as const), vector }),
  fc.record({ type: fc.constant('changes' as const), changes: fc.array(change, { maxLength: 4 }) }),
  fc.record({
    type: fc.constant('cells' as const),
    stream: count,
    sequence: count,
    vector,
    cells: fc.array(cell, { maxLength: 4 }),
    isLast: fc.boolean(),
  }),
  fc.record({ type: fc.constant('more' as const), stream: count, taken: count }),
  fc.record({ type: fc.constant('what' as const), number: count }),
  fc.record({ type: fc.constant('have' as const), number: count, vector }),
)

const announcement = {
  copies: fc.array(
    fc.record({
      space: group,
      name: fc.stringMatching(/^[a-z0-9]{1,9}$/),
      term: terms,
      leader: fc.option(member, { nil: undefined }),
      figures,
    }),
    { maxLength: 6 },
  ),
  ports: fc.array(
    fc.record({ name: fc.constant('orders'), address: fc.string({ maxLength: 40, unit: 'grapheme-ascii' }) }),
    {
      maxLength: 3,
    },
  ),
  site: fc.record({ zone: fc.stringMatching(/^[\w.-]{0,9}$/), machine: fc.stringMatching(/^[\w.-]{0,9}$/) }),
  isFull: fc.boolean(),
  figures,
  fullFolders: fc.array(group, { maxLength: 3 }),
}

const frameByType: { readonly [K in PeerFrame['type']]: fc.Arbitrary<PeerFrame> } = {
  raft: fc.record({
    type: fc.constant('raft' as const),
    messages: fc.array(fc.record({ group, message: fc.oneof(...Object.values(raftByType)) }), { maxLength: 6 }),
  }),
  proposal: fc.record({
    type: fc.constant('proposal' as const),
    group,
    server: member,
    incarnation: u64,
    sequence: count,
    command: bytes,
  }),
  proposalRefused: fc.record(
    {
      type: fc.constant('proposalRefused' as const),
      group,
      incarnation: u64,
      sequence: count,
      code,
      message,
    },
    { requiredKeys: ['type', 'group', 'incarnation', 'sequence', 'code', 'message'] },
  ),
  snapshotStart: fc.record({
    type: fc.constant('snapshotStart' as const),
    group,
    stream: count,
    from: member,
    to: member,
    term: terms,
    index,
    indexTerm: terms,
    config: bytes,
  }),
  snapshotChunk: fc.record(
    {
      type: fc.constant('snapshotChunk' as const),
      group,
      stream: count,
      sequence: count,
      pairs: fc.array(fc.record({ key: bytes, value: bytes }), { maxLength: 6 }),
    },
    { requiredKeys: ['type', 'group', 'stream', 'sequence', 'pairs'] },
  ),
  snapshotEnd: fc.record(
    { type: fc.constant('snapshotEnd' as const), group, stream: count, pairs: count },
    { requiredKeys: ['type', 'group', 'stream', 'pairs'] },
  ),
  snapshotProgress: fc.record({
    type: fc.constant('snapshotProgress' as const),
    group,
    stream: count,
    received: count,
  }),
  causal: fc.record({ type: fc.constant('causal' as const), group, message: causalMessage }),
  hashRequest: fc.record({ type: fc.constant('hashRequest' as const), group, id: count, revision: count }),
  indexHash: arbitraryIndexHash,
  hashReply: fc.record(
    {
      type: fc.constant('hashReply' as const),
      group,
      id: count,
      result: fc.record({
        hash: fc.integer({ min: 0, max: 0xffff_ffff }),
        revision: count,
        compactedRevision: fc.integer({ min: -1, max: Number.MAX_SAFE_INTEGER - 1 }),
      }),
      failure: fc.record({ code, message }),
    },
    { requiredKeys: ['type', 'group', 'id'] },
  ),
  snapshotAck: fc.record(
    {
      type: fc.constant('snapshotAck' as const),
      group,
      stream: count,
      accepted: fc.boolean(),
      failure: fc.record({ code, message }),
    },
    { requiredKeys: ['type', 'group', 'stream', 'accepted'] },
  ),
  leaseAsks: fc.record({
    type: fc.constant('leaseAsks' as const),
    group,
    incarnation: u64,
    asks: fc.array(fc.record({ number: count, renew: fc.boolean(), lease: i64 }), { maxLength: 6 }),
  }),
  leaseAnswers: fc.record({
    type: fc.constant('leaseAnswers' as const),
    group,
    incarnation: u64,
    answers: fc.array(
      fc.record({
        number: count,
        knowledge: fc.constantFrom('known' as const, 'unknown' as const, 'refused' as const),
        grantedTtl: count,
        remainingMs: count,
      }),
      { maxLength: 6 },
    ),
  }),
  spaces: fc.record({ type: fc.constant('spaces' as const), ...announcement }),
  ...LINEAGE_FRAMES,
  upgradeNotice: fc.record({
    type: fc.constant('upgradeNotice' as const),
    handsOverUnlisted: fc.boolean(),
    mayFinish: fc.boolean(),
    mayFinishEarly: fc.boolean(),
    anonymousCallers: fc.array(fc.string(), { maxLength: 3 }),
  }),
  backfill: fc.record({ type: fc.constant('backfill' as const), isRunning: fc.boolean() }),
  level: fc.record({ type: fc.constant('level' as const), level: fc.nat(65_535) }),
  version: fc.record({ type: fc.constant('version' as const), version: fc.string({ maxLength: 20 }) }),
  clock: fc.record({ type: fc.constant('clock' as const), wallMs: count }),
  pastKnown: fc.record({
    type: fc.constant('pastKnown' as const),
    sinceMs: count,
    runs: fc.array(fc.record({ run: fc.string({ maxLength: 9 }), number: count }), { maxLength: 3 }),
  }),
  pastEvents: fc.record({
    type: fc.constant('pastEvents' as const),
    events: fc.array(fc.string({ maxLength: 20 }), { maxLength: 3 }),
  }),
  metadataRequest: fc.record({
    type: fc.constant('metadataRequest' as const),
    incarnation: member,
    id: count,
    since: count,
    query: fc.oneof(
      fc.record({ type: fc.constant('poll' as const) }),
      fc.record({ type: fc.constant('confirm' as const) }),
      fc.record({
        type: fc.constant('propose' as const),
        kind: fc.constantFrom('member' as const, 'space' as const),
        bytes,
        session: fc.option(fc.record({ id: fc.constant(utf8('s')), sequence: count }), { nil: undefined }),
        timeoutMs: count,
      }),
    ),
  }),
  metadataRecords: fc.record({
    type: fc.constant('metadataRecords' as const),
    incarnation: member,
    id: count,
    records: fc.array(fc.record({ key: bytes, value: fc.option(bytes, { nil: undefined }) }), { maxLength: 3 }),
  }),
  metadataReply: fc.record({
    type: fc.constant('metadataReply' as const),
    incarnation: member,
    id: count,
    position: fc.option(
      fc.record({
        index: count,
        isSnapshot: fc.boolean(),
        records: count,
        leader: member,
        term: terms,
        revision: count,
      }),
      { nil: undefined },
    ),
    body: bytes,
  }),
  clocks: fc.record({
    type: fc.constant('clocks' as const),
    clocks: fc.array(fc.record({ server: member, wallMs: count }), { maxLength: 3 }),
  }),
  report: fc.record({ type: fc.constant('report' as const), report: arbitraryReport }),
  reports: fc.record({
    type: fc.constant('reports' as const),
    isSnapshot: fc.boolean(),
    reports: fc.array(
      fc.record({
        server: member,
        isLinked: fc.boolean(),
        announcement: fc.option(fc.record(announcement), { nil: undefined }),
        report: fc.option(arbitraryReport, { nil: undefined }),
      }),
      { maxLength: 2 },
    ),
  }),
  stopping: fc.constant({ type: 'stopping' as const }),
}

export const arbitraryFrame: fc.Arbitrary<PeerFrame> = fc.oneof(...Object.values(frameByType))

const space: fc.Arbitrary<SpaceId> = fc.integer({ min: 0, max: 65535 }).map(spaceId)

export const arbitraryCommand: fc.Arbitrary<Command> = fc
  .record({
    kind: fc.constantFrom<CommandKind[]>(
      ...(['put', 'deleteRange', 'txn', 'compact', 'leaseGrant', 'leaseRevoke'] as const),
      ...(['leaseExpiry', 'leaseCheckpoints'] as const),
    ),
    space,
    server: member,
    incarnation: u64,
    sequence: count,
    behind: fc.nat(),
    user: fc.option(fc.record({ name: fc.string({ unit: 'binary' }), revision: count }), { nil: undefined }),
    session: fc.option(fc.record({ id: fc.uint8Array({ minLength: 1, maxLength: 64 }), sequence: count }), {
      nil: undefined,
    }),
    body: bytes,
  })
  .map(({ behind, ...rest }) => Object.assign(rest, { completedBelow: Math.max(0, rest.sequence - behind) }))

export const arbitraryExpiry: fc.Arbitrary<LeaseExpiry> = fc.record({
  term: terms,
  ids: fc.array(i64, { maxLength: 9 }),
})

export const arbitraryCheckpoints: fc.Arbitrary<LeaseCheckpoints> = fc.record({
  term: terms,
  checkpoints: fc.array(fc.record({ id: i64, remaining: count }), { maxLength: 9 }),
})

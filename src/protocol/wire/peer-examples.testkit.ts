/** One golden example of each frame, and of a command. */
import { LINEAGE_SAMPLES } from './lineage.testkit.ts'
import type { RaftMessage } from '../../raft/index.ts'
import type { GroupId, MemberId } from '../../platform/base/index.ts'
import { groupId, logIndex, memberId, spaceId, term, utf8 } from '../../platform/base/index.ts'
import type { Command } from './command.ts'
import type { PeerFrame } from './peer-types.ts'
import { exampleReport } from './report.testkit.ts'

const A: MemberId = memberId(0xa1a2a3a4a5a6a7a8n)
const B: MemberId = memberId(0xbn)
const G: GroupId = groupId(7)
const between = { from: A, to: B, term: term(5) }

/** One example of each Raft message. */
export const exampleMessages: { readonly [K in RaftMessage['type']]: RaftMessage } = {
  vote: { ...between, type: 'vote', preVote: true, transfer: false, lastIndex: logIndex(9), lastTerm: term(4) },
  voteReply: { ...between, type: 'voteReply', preVote: false, granted: true },
  append: {
    ...between,
    type: 'append',
    prevIndex: logIndex(2 ** 32),
    prevTerm: term(4),
    commit: logIndex(8),
    entries: [
      { index: logIndex(2 ** 32 + 1), term: term(4), type: 'normal', data: utf8('put') },
      { index: logIndex(2 ** 32 + 2), term: term(5), type: 'config', data: new Uint8Array(0) },
    ],
  },
  appendReply: {
    ...between,
    type: 'appendReply',
    index: logIndex(9),
    rejected: true,
    hintIndex: logIndex(6),
    hintTerm: term(3),
  },
  heartbeat: { ...between, type: 'heartbeat', commit: logIndex(8), round: 12, promiseMs: 0 },
  heartbeatReply: { ...between, type: 'heartbeatReply', round: 12, isPromised: false },
  commit: { ...between, type: 'commit', commit: logIndex(9) },
  snapshot: {
    ...between,
    type: 'snapshot',
    meta: {
      index: logIndex(8),
      term: term(4),
      config: { voters: [B, A], votersOutgoing: [B], learners: [], learnersNext: [A], autoLeave: true },
    },
  },
  readIndex: { ...between, type: 'readIndex', context: 2 ** 53 - 1 },
  readIndexReply: { ...between, type: 'readIndexReply', context: 3, index: logIndex(8), refused: false },
  timeoutNow: { ...between, type: 'timeoutNow' },
}

/** One example of each frame. The Raft messages are in `exampleMessages`. */
export const exampleFrames: { readonly [K in PeerFrame['type']]: PeerFrame } = {
  raft: { type: 'raft', messages: [] },
  proposal: { type: 'proposal', group: G, server: A, incarnation: 3n, sequence: 17, command: utf8('command') },
  proposalRefused: {
    type: 'proposalRefused',
    group: G,
    incarnation: 3n,
    sequence: 17,
    code: 'not-leader',
    message: 'größer',
  },
  snapshotStart: {
    type: 'snapshotStart',
    group: G,
    stream: 2,
    from: A,
    to: B,
    term: term(5),
    index: logIndex(8),
    indexTerm: term(4),
    config: utf8('config'),
  },
  snapshotChunk: {
    type: 'snapshotChunk',
    group: G,
    stream: 2,
    sequence: 1,
    pairs: [
      { key: utf8('k'), value: utf8('v') },
      { key: utf8('l'), value: new Uint8Array(0) },
    ],
  },
  snapshotEnd: { type: 'snapshotEnd', group: G, stream: 2, pairs: 2 },
  snapshotProgress: { type: 'snapshotProgress', group: G, stream: 2, received: 1 },
  snapshotAck: {
    type: 'snapshotAck',
    group: G,
    stream: 2,
    accepted: false,
    failure: { code: 'disk-full', message: 'no' },
  },
  leaseAsks: {
    type: 'leaseAsks',
    group: G,
    incarnation: 3n,
    asks: [
      { number: 1, renew: true, lease: 0x1234n },
      { number: 2, renew: false, lease: -2n },
    ],
  },
  leaseAnswers: {
    type: 'leaseAnswers',
    group: G,
    incarnation: 3n,
    answers: [
      { number: 1, knowledge: 'known', grantedTtl: 60, remainingMs: 59_000 },
      { number: 2, knowledge: 'unknown', grantedTtl: 0, remainingMs: 0 },
      { number: 3, knowledge: 'refused', grantedTtl: 0, remainingMs: 0 },
    ],
  },
  hashRequest: { type: 'hashRequest', group: G, id: 3, revision: 258 },
  indexHash: { type: 'indexHash', group: G, id: 3, appliedIndex: logIndex(258), hash: 0xdeadbeef },
  hashReply: {
    type: 'hashReply',
    group: G,
    id: 3,
    result: { hash: 0xdeadbeef, revision: 258, compactedRevision: -1 },
  },
  spaces: {
    type: 'spaces',
    copies: [
      { space: G, name: 'orders', term: term(5), leader: A, figures: { sizeBytes: 4096, writesPerMinute: 7 } },
      { space: groupId(8), name: 'carts', term: term(0), leader: undefined, figures: undefined },
    ],
    ports: [{ name: 'orders', address: 'a:7801' }],
    site: { zone: 'eu-1a', machine: 'rack.7' },
    isFull: true,
    figures: undefined,
    fullFolders: [],
  },
  causal: {
    type: 'causal',
    group: G,
    message: {
      type: 'changes',
      changes: [
        {
          dot: { run: 5n, number: 3 },
          cell: utf8('c'),
          replaces: [{ run: 5n, number: 2 }],
          effect: { type: 'put', timeMs: 258, bytes: utf8('v') },
        },
        {
          dot: { run: 5n, number: 4 },
          cell: utf8('n'),
          replaces: [],
          effect: { type: 'add', life: { run: 4n, number: 1 }, amount: -2n },
        },
        {
          dot: { run: 5n, number: 5 },
          cell: utf8('m'),
          replaces: [],
          effect: { type: 'add', life: { run: 5n, number: 5 }, amount: 1n, endsMs: 9 },
        },
      ],
    },
  },
  version: { type: 'version', version: '0.3.0' },
  ...LINEAGE_SAMPLES,
  upgradeNotice: {
    type: 'upgradeNotice',
    handsOverUnlisted: true,
    mayFinish: false,
    mayFinishEarly: true,
    anonymousCallers: ['10.0.0.9'],
  },
  backfill: { type: 'backfill', isRunning: true },
  level: { type: 'level', level: 25 },
  clock: { type: 'clock', wallMs: 1_700_000_000_000 },
  pastKnown: { type: 'pastKnown', sinceMs: 1_700_000_000_000, runs: [{ run: 'a.1', number: 7 }] },
  pastEvents: { type: 'pastEvents', events: ['{}'] },
  metadataRequest: { type: 'metadataRequest', incarnation: 2n, id: 3, since: 258, query: { type: 'poll' } },
  metadataRecords: { type: 'metadataRecords', incarnation: 2n, id: 3, records: [{ key: utf8('k'), value: undefined }] },
  metadataReply: {
    type: 'metadataReply',
    incarnation: 2n,
    id: 3,
    position: { index: 259, isSnapshot: false, records: 1, leader: A, term: term(4), revision: 5 },
    body: utf8('body'),
    failure: { code: 'no-leader', message: 'why' },
  },
  clocks: { type: 'clocks', clocks: [{ server: A, wallMs: 7 }] },
  report: { type: 'report', report: exampleReport },
  reports: {
    type: 'reports',
    isSnapshot: false,
    reports: [{ server: A, isLinked: false, announcement: undefined, report: undefined }],
  },
  stopping: { type: 'stopping' },
}

export const exampleCommand: Command = {
  kind: 'txn',
  space: spaceId(0x0102),
  server: A,
  incarnation: 3n,
  sequence: 17,
  completedBelow: 15,
  session: { id: utf8('me'), sequence: 4 },
  user: undefined,
  body: utf8('body'),
}

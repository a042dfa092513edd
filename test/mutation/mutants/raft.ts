/** Mutants in Raft. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const COMMIT = 'src/raft/commit.ts'
const ELECTION = 'src/raft/election.ts'
const APPENDS = 'src/raft/follower-handlers.ts'
const READIES = 'src/raft/ready.ts'
const READS = 'src/raft/read-index.ts'
const QUORUM = 'src/raft/quorum.ts'
const PROPOSALS = 'src/raft/proposals.ts'
const LIMITS = 'src/cluster/member/limits.ts'

export const RAFT_MUTANTS: readonly Mutant[] = [
  {
    name: 'commit-older-term',
    bug: 'an entry of an older term is committed by counting (Raft 5.4.2)',
    edits: [
      {
        file: COMMIT,
        text: 'if (reached > core.commit && log.termAt(reached) === core.term) commitTo',
        replacement: 'if (reached > core.commit) commitTo',
      },
    ],
    scenario: 'kv',
    check: 'raft commit-rule',
    seeds: 20,
  },
  {
    name: 'commit-undurable',
    bug: 'the leader counts entries that are not on its own disk yet',
    edits: [
      { file: COMMIT, text: 'id === core.id ? log.persisted :', replacement: 'id === core.id ? log.lastIndex :' },
    ],
    scenario: 'kv',
    check: 'raft commit-rule',
    seeds: 10,
  },
  {
    name: 'commit-by-half',
    bug: 'half of an even number of voters counts as a majority',
    edits: [
      {
        file: QUORUM,
        text: 'values[Math.floor(voters.length / 2)]',
        replacement: 'values[Math.floor((voters.length - 1) / 2)]',
      },
    ],
    scenario: 'members',
    check: 'raft commit-rule',
    seeds: 10,
  },
  {
    name: 'joint-left-early',
    bug: 'joint consensus is left before the new configuration is committed',
    edits: [
      {
        file: COMMIT,
        text: '  updatePeers(core, true)\n  return index',
        replacement:
          '  updatePeers(core, true)\n  if (isJoint(config) && config.autoLeave) appendConfig(core, leaveJointConfig(config))\n  return index',
      },
    ],
    scenario: 'members',
    check: 'raft membership',
    seeds: 10,
  },
  {
    name: 'joint-commit-by-one-half',
    bug: 'in a joint configuration a majority of the new half commits',
    edits: [
      {
        file: QUORUM,
        text: 'Math.min(reachedByMajority(config.voters, value), reachedByMajority(config.votersOutgoing, value))',
        replacement: 'reachedByMajority(config.voters, value)',
      },
    ],
    scenario: 'members',
    check: 'raft commit-rule',
    seeds: 40,
  },
  {
    name: 'joint-vote-by-one-half',
    bug: 'in a joint configuration a majority of the new half elects',
    edits: [
      {
        file: QUORUM,
        text: "return incoming === 'won' && outgoing === 'won' ? 'won' : 'pending'",
        replacement: "return incoming === 'won' ? 'won' : outgoing === 'won' ? 'pending' : 'pending'",
      },
    ],
    test: {
      file: 'src/raft/dissertation.test.ts',
      name: '4.3: while joint, elections and the check for a quorum need both majorities',
    },
  },
  {
    name: 'change-without-joint',
    bug: 'one voter replaces another in a single step',
    edits: [
      {
        file: 'src/raft/config.ts',
        text: 'if (added.length + removed.length <= 1 &&',
        replacement: 'if (added.length + removed.length <= 2 &&',
      },
    ],
    scenario: 'members',
    check: 'raft membership',
    seeds: 10,
  },
  {
    name: 'change-while-open',
    bug: 'a membership change starts before the last one is committed',
    edits: [
      {
        file: PROPOSALS,
        text: 'if (log.configIndex > core.commit) {',
        replacement: 'if (log.configIndex > log.lastIndex) {',
      },
      {
        file: 'src/replication/replica/members/member-changes.ts',
        text: 'configIndex <= commit && configIndex <= applier.appliedIndex && config.votersOutgoing.length === 0',
        replacement: 'configIndex >= 0 && commit >= 0 && config.votersOutgoing.length === 0',
      },
    ],
    scenario: 'joint-consensus',
    check: 'raft membership',
    seeds: 10,
  },
  {
    name: 'change-before-own-commit',
    bug: 'a new leader changes the membership before it has committed anything (erratum of 2015)',
    edits: [{ file: PROPOSALS, text: 'if (log.termAt(core.commit) !== term) {', replacement: 'if (term < 0) {' }],
    scenario: 'members',
    check: 'raft membership',
    seeds: 60,
  },
  {
    name: 'vote-not-persisted',
    bug: 'a vote is granted without being persisted, and is granted again after a crash',
    edits: [
      {
        file: READIES,
        text: 'return { snapshot, entries, hardState, messagesAfterPersist }',
        replacement: 'return { snapshot, entries, hardState: { ...hardState, vote: undefined }, messagesAfterPersist }',
      },
    ],
    scenario: 'kv',
    check: 'raft durability',
    seeds: 10,
  },
  {
    name: 'vote-before-durable',
    bug: 'a vote is sent while it is being written',
    edits: [
      {
        file: ELECTION,
        text: "sendOnceDurable(core, received.from, { type: 'voteReply', preVote: false, granted })",
        replacement: "core.messages.push(message(core, received.from, { type: 'voteReply', preVote: false, granted }))",
      },
    ],
    scenario: 'kv',
    check: 'raft durability',
    seeds: 10,
  },
  {
    name: 'vote-to-stale-log',
    bug: 'a vote is given to a candidate whose log is behind',
    edits: [
      {
        file: ELECTION,
        text: 'const granted = canVote && upToDate',
        replacement: 'const granted = canVote || (canVote && upToDate)',
      },
    ],
    scenario: 'kv',
    check: 'raft votes',
    seeds: 20,
  },
  {
    name: 'vote-twice',
    bug: 'a second candidate of the same term gets a vote too',
    edits: [
      {
        file: ELECTION,
        text: ': core.vote === received.from || (core.vote === undefined && core.leader === undefined)',
        replacement: ': core.vote === received.from || core.leader === undefined',
      },
    ],
    test: {
      file: 'src/raft/election.test.ts',
      name: 'a vote goes to one up-to-date candidate in a term without a leader, and is sent once durable',
    },
  },
  {
    name: 'ack-before-durable',
    bug: 'a follower acknowledges entries that are still being written',
    edits: [
      {
        file: APPENDS,
        text: 'const outbox =\n    index <= core.log.persisted && core.durableTerm >= core.term ? core.messages : core.messagesAfterPersist',
        replacement: 'const outbox = core.messages',
      },
    ],
    scenario: 'kv',
    check: 'raft durability',
    seeds: 10,
  },
  {
    name: 'committed-truncated',
    bug: 'a delayed append truncates committed entries',
    edits: [
      {
        file: APPENDS,
        text: 'acceptEntries(core, received.entries.slice(core.commit - received.prevIndex))',
        replacement: 'acceptEntries(core, received.entries)',
      },
      {
        file: APPENDS,
        text: 'if (log.termAt(entry.index) !== entry.term) break',
        replacement: 'if (entry.index > 0) break',
      },
      {
        file: APPENDS,
        text: 'invariant(first.index > core.commit,',
        replacement: 'invariant(first.index > log.base.index,',
      },
    ],
    scenario: 'dense-faults',
    check: 'raft append-only',
    seeds: 10,
  },
  {
    name: 'uncommitted-truncated',
    bug: 'a delayed append truncates later entries that were acknowledged',
    edits: [
      {
        file: APPENDS,
        text: 'if (log.termAt(entry.index) !== entry.term) break',
        replacement: 'if (entry.index > 0) break',
      },
    ],
    scenario: 'dense-faults',
    check: 'raft append-only',
    seeds: 10,
  },
  {
    name: 'snapshot-over-newer',
    bug: 'a snapshot that is older than the state replaces it',
    edits: [
      { file: APPENDS, text: 'if (meta.index > core.commit) {', replacement: 'if (meta.index > 0) {' },
      {
        file: APPENDS,
        text: 'if (log.termAt(meta.index) === meta.term) commitTo',
        replacement: 'if (meta.index < 0) commitTo',
      },
    ],
    test: {
      file: 'src/raft/paper.test.ts',
      name: '7: a snapshot of what a follower has already keeps the entries after it',
    },
  },
  {
    name: 'heartbeat-commits-all',
    bug: 'a heartbeat commits entries that the follower may not have',
    edits: [
      {
        file: 'src/raft/replication.ts',
        text: 'const commit = peer.match < core.commit ? peer.match : core.commit',
        replacement: 'const { commit } = core',
      },
    ],
    scenario: 'kv',
    check: 'peers',
    seeds: 20,
  },
  {
    name: 'apply-before-durable',
    bug: 'entries are applied that are committed and not on this disk yet',
    edits: [
      {
        file: READIES,
        text: 'const to = commit < log.persisted ? commit : log.persisted',
        replacement: 'const to = commit',
      },
    ],
    scenario: 'kv',
    check: 'raft durability',
    seeds: 20,
  },
  {
    name: 'read-unconfirmed',
    bug: 'a leader answers reads without confirming its term with a quorum',
    edits: [{ file: READS, text: 'reads.confirm(quorumRound(core))', replacement: 'reads.confirm(Number.MAX_VALUE)' }],
    scenario: 'dense-faults',
    check: 'revisions',
    seeds: 10,
  },
  {
    name: 'read-before-own-commit',
    bug: 'a new leader answers reads before it has committed anything in its term',
    edits: [{ file: READS, text: 'core.log.termAt(core.commit) === core.term', replacement: 'core.term > 0' }],
    scenario: 'kv',
    check: 'linearizable',
    seeds: 60,
  },
  {
    name: 'read-confirmed-by-any-follower',
    bug: 'a leader takes one follower’s request as confirmation of its term, although the two are no quorum',
    edits: [{ file: READS, text: 'id === core.id || id === follower', replacement: 'id === core.id || follower > 0n' }],
    test: {
      file: 'src/raft/dissertation-reads.test.ts',
      name: '6.4: a follower’s request confirms the term only if it forms a quorum with the leader',
    },
  },
  {
    name: 'no-prevote',
    bug: 'PreVote is left out: a server that was partitioned deposes a healthy leader',
    edits: [{ file: LIMITS, text: 'preVote: true', replacement: 'preVote: false' }],
    scenario: 'leader',
    check: 'undisturbed',
    seeds: 5,
  },
  {
    name: 'elections-without-end',
    bug: 'a server that does not hear the leader keeps starting elections, and others vote',
    edits: [
      { file: LIMITS, text: 'preVote: true', replacement: 'preVote: false' },
      {
        file: ELECTION,
        text: 'if (received.transfer) return false',
        replacement: 'if (core.term > 0) return false',
      },
    ],
    scenario: 'outages',
    check: 'undisturbed',
    seeds: 2,
  },
  {
    name: 'acknowledged-alone',
    bug: 'the leader acknowledges entries that no other server has yet, as in asynchronous replication',
    edits: [
      {
        file: COMMIT,
        text: 'if (reached > core.commit && log.termAt(reached) === core.term) commitTo(core, reached)',
        replacement:
          'if (log.persisted > core.commit && reached >= 0 && log.termAt(log.persisted) === core.term) commitTo(core, log.persisted)',
      },
    ],
    scenario: 'outages',
    check: 'lost',
    seeds: 2,
  },
  {
    name: 'no-check-quorum',
    bug: 'CheckQuorum is left out: a partitioned leader does not step down',
    edits: [{ file: LIMITS, text: 'checkQuorum: true', replacement: 'checkQuorum: false' }],
    scenario: 'leader',
    check: 'steps-down',
    seeds: 5,
  },
  {
    name: 'no-stickiness',
    bug: 'a follower that hears a healthy leader votes to depose it',
    edits: [
      {
        file: ELECTION,
        text: 'if (received.transfer) return false',
        replacement: 'if (core.term > 0) return false',
      },
    ],
    scenario: 'leader',
    check: 'undisturbed',
    seeds: 10,
  },
  {
    name: 'no-no-op',
    bug: 'a later leader appends nothing: no reads until a client writes',
    edits: [
      {
        file: ELECTION,
        text: 'appendData(core, [NO_OP])',
        replacement: 'if (core.term <= 2) appendData(core, [NO_OP])',
      },
    ],
    scenario: 'leader',
    check: 'read-latency',
    seeds: 5,
  },
]

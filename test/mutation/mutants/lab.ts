/**
 * Mutants that only specific lab invariants catch: status reports, identity files, dying lock holders, address changes,
 * and changes to members that have not started yet.
 */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const READINESS = 'src/cluster/member/members/readiness.ts'

export const LAB_MUTANTS: readonly Mutant[] = [
  {
    name: 'isolated-heartbeat-not-synced',
    bug: 'a power loss erases the only record that an isolated replica accepted writes, which then counts as an outage',
    edits: [
      {
        file: 'src/cluster/member/history/events-file.ts',
        text: 'needsSync = isDurable',
        replacement: 'needsSync &&= isDurable',
      },
    ],
    test: {
      file: 'src/lab/scenarios/outage-history.long.test.ts',
      name: 'no outage is reported for a replica that accepted writes alone until it lost power',
    },
  },
  {
    name: 'ready-for-ever',
    bug: 'a server that has caught up once reports ready, however far it lags',
    edits: [
      {
        file: READINESS,
        text: "return caughtUpMs === undefined || isCheckOverdue() ? 'catching up' : undefined",
        replacement: 'return undefined',
      },
    ],
    test: {
      file: 'src/cluster/member/members/readiness.test.ts',
      name: 'a server that falls behind later says so, and is ready again once it has caught up',
    },
  },
  {
    name: 'durable-before-the-disk',
    bug: 'the status reports entries as durable while they are still being written',
    edits: [
      {
        file: 'src/replication/replica/facade.ts',
        text: 'durableIndex: persisted,',
        replacement: 'durableIndex: lastIndex,',
      },
    ],
    scenario: 'client-crashes',
    check: 'reports',
    seeds: 5,
  },
  {
    name: 'peers-not-remembered',
    bug: 'a server answers a peer before it has its instance id on disk, and never writes it',
    edits: [
      {
        file: 'src/cluster/member/members/peer-events.ts',
        text: 'identity.change({ peers }, (saved) => done(saved.ok))',
        replacement: 'done(peers.size > 0)',
      },
    ],
    scenario: 'client-crashes',
    check: 'identity',
    seeds: 2,
  },
  {
    name: 'peers-remembered-late',
    bug: 'a server answers a peer while it is still persisting that peer’s instance id',
    edits: [
      {
        file: 'src/cluster/member/members/peer-events.ts',
        text: 'identity.change({ peers }, (saved) => done(saved.ok))',
        replacement: 'identity.change({ peers }, () => {})\n      done(true)',
      },
    ],
    scenario: 'bootstrap-crashes',
    check: 'identity',
    seeds: 2,
  },
  {
    name: 'beginning-not-noted',
    bug: 'a server participates without recording it, and would not notice a missing log after a restart',
    edits: [
      {
        file: 'src/cluster/member/metadata/home-events.ts',
        text: 'return identity.change({ founded: true }, serve)',
        replacement: 'return serve(prepared)',
      },
    ],
    scenario: 'bootstrap-crashes',
    check: 'identity',
    seeds: 2,
  },
  {
    name: 'missing-log-unnoticed',
    bug: 'a server whose log is gone starts empty, and votes although it has lost its term and vote',
    edits: [
      {
        file: 'src/cluster/member/storage/startup-check.ts',
        text: 'identity.founded && !recovered.has(HOME_GROUP)',
        replacement: 'identity.removed && !recovered.has(HOME_GROUP)',
      },
    ],
    scenario: 'bootstrap-crashes',
    check: 'raft durability',
    seeds: 10,
  },
  {
    name: 'farewell-forgotten',
    bug: 'a server that was removed stops without recording it',
    edits: [
      {
        file: 'src/cluster/member/members/removal.ts',
        text: 'identity.change({ [why]: true, isBlank }, ',
        replacement: 'identity.change({}, ',
      },
    ],
    scenario: 'joint-consensus',
    check: 'identity',
    seeds: 10,
  },
  {
    name: 'list-at-start-ignored',
    bug: 'a server dials only its peers’ earlier addresses, not those in its member list',
    edits: [
      {
        file: 'src/cluster/member/members/directory.ts',
        text: '...configuredMembers.filter((member) => member.name === name).map(({ address }) => address),',
        replacement: '',
      },
      {
        file: 'src/cluster/member/members/discovery.ts',
        text: '[...founders, ...(options.cluster ?? [])]',
        replacement: 'founders',
      },
    ],
    scenario: 'address-changes',
    check: 'alive',
    seeds: 20,
  },
  {
    name: 'move-not-told',
    bug: 'a server that has moved does not publish its new address, so all others keep the old one',
    edits: [
      {
        file: 'src/cluster/member/members/publish-addresses.ts',
        text: 'entry.peerUrls.length === 0 || hasMoved',
        replacement: 'entry.peerUrls.length === 0',
      },
    ],
    scenario: 'address-changes',
    check: 'addresses',
    seeds: 5,
  },
  {
    name: 'move-forgotten-in-restart',
    bug: 'a server that restarts before it could publish its new address never publishes it',
    edits: [
      {
        file: 'src/cluster/member/members/identity.ts',
        text: 'stored.hasMoved || (stored.address',
        replacement: '(stored.address',
      },
    ],
    scenario: 'address-changes',
    check: 'addresses',
    seeds: 10,
  },
  {
    name: 'agreed-addresses-ignored',
    bug: 'a server dials the addresses in its member list, not those that its peers have published',
    edits: [
      {
        file: 'src/cluster/member/members/directory.ts',
        text: '[...urls.map(addressOfUrl), ...fallbackAddresses(context, id, name)]',
        replacement: '[...fallbackAddresses(context, id, name), ...urls.map(addressOfUrl)].slice(0, 1)',
      },
    ],
    scenario: 'address-changes',
    check: 'addresses',
    seeds: 5,
  },
  {
    name: 'removal-forgotten-in-restart',
    bug: 'restarted servers forget removed members, so one that was down never learns of its removal',
    edits: [
      {
        file: 'src/replication/replica/members/members.ts',
        text: "'memberRemoved'), ({ id }) => id))",
        replacement: "'memberRemoved'), ({ id }) => id).filter((id) => id < 0n))",
      },
    ],
    scenario: 'returning-servers',
    check: 'members-converge',
    seeds: 10,
  },
  {
    name: 'newcomer-not-readdressed',
    bug: 'a change to the address of a member that has not started is silently ignored',
    edits: [
      {
        file: 'src/replication/replica/members/members.ts',
        text: 'return { ...before, peerUrls: change.peerUrls }',
        replacement: "return before.name === '' ? before : { ...before, peerUrls: change.peerUrls }",
      },
    ],
    scenario: 'joint-consensus',
    check: 'members',
    seeds: 20,
  },
  {
    name: 'proclaimed-without-lease',
    bug: 'the value that an elected client proclaims does not expire with its lease',
    edits: [
      {
        file: 'src/client/locks/election.ts',
        text: 'const put = { ...PUT_DEFAULTS, key: waiter.key, value, lease }',
        replacement: 'const put = { ...PUT_DEFAULTS, key: waiter.key, value }',
      },
    ],
    test: {
      file: 'src/client/locks/election.test.ts',
      name: 'a proclaimed value is visible to others, and expires with the leader’s lease',
    },
  },
  {
    name: 'lease-of-first-version',
    bug: 'a key that is written again with its lease is no longer deleted together with it',
    edits: [
      {
        file: 'src/storage/mvcc/write.ts',
        text: 'before === undefined ? 0n : storedLease(before), lease ?? 0n)',
        replacement:
          'before === undefined ? 0n : storedLease(before), before !== undefined && storedLease(before) === lease ? 0n : (lease ?? 0n))',
      },
    ],
    scenario: 'client-crashes',
    check: 'takeover',
    seeds: 10,
  },
  {
    name: 'short-outage-untold',
    bug: 'an outage is reported only if it is longer than ten seconds',
    edits: [
      { file: 'src/ops/health/incidents.ts', text: 'const OUTAGE_MS = 1_000', replacement: 'const OUTAGE_MS = 10_000' },
    ],
    test: { file: 'src/lab/scenarios/outage-history.long.test.ts', name: 'a crash of all servers is reported' },
  },
  {
    name: 'outage-ends-late',
    bug: 'an outage ends three seconds after the next leader has committed its first entry',
    edits: [
      {
        file: 'src/cluster/member/history/event-history.ts',
        text: 'number: ++lastNumber, atMs: Math.round(atMs + clockOffsetMs) }',
        replacement:
          "number: ++lastNumber, atMs: Math.round(atMs + clockOffsetMs) + (body.type === 'leads' ? 3_000 : 0) }",
      },
    ],
    test: { file: 'src/lab/scenarios/outage-history.long.test.ts', name: 'a crash of all servers is reported' },
  },
]

/** Mutants in the diagnoses and advice that an operator could lose data by following. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const LOST_DISKS = 'src/ops/health/lost-disks.ts'
const file = 'src/ops/health/lost-disks.test.ts'

export const ADVICE_MUTANTS: readonly Mutant[] = [
  {
    name: 'rejected-witness-is-believed',
    bug: 'a server is said to have lost its disk on the word of a server that is itself rejected',
    edits: [{ file: LOST_DISKS, text: ' || witnesses.some((name) => lost.includes(name))', replacement: '' }],
    test: { file, name: 'no server is blamed if the servers reject each other, or do not report the direction' },
  },
  {
    name: 'replacement-advised-without-quorum',
    bug: 'doctor advises replacing servers although only a minority has the data',
    edits: [{ file: LOST_DISKS, text: 'intact.length >= majorityOf(voters.length)', replacement: 'intact.length > 0' }],
    test: { file, name: 'the only server with the data is not blamed for being outnumbered' },
  },
  {
    name: 'reconnect-taken-for-failed-start',
    bug: 'after a power loss, an outage is dated back to the leader’s last reconnection',
    edits: [{ file: 'src/ops/health/event-history.ts', text: 'lastEventMs + HANDSHAKE_SKEW_MS', replacement: '0' }],
    test: {
      file: 'src/ops/health/incidents.test.ts',
      name: 'a leader that reconnects, and then loses its heartbeats with the power, was up until its peers lost it',
    },
  },
  {
    name: 'outage-report-trusts-restart-clock',
    bug: 'a restart with a slow clock is reported as an outage',
    edits: [{ file: 'src/ops/health/event-history.ts', text: 'nextMs + RESTART_SKEW_MS', replacement: 'nextMs' }],
    test: {
      file: 'src/ops/health/incidents.test.ts',
      name: 'a leader that restarts at once with a slow clock adds no outage',
    },
  },
  {
    name: 'outage-report-ignores-peer-heartbeats',
    bug: 'a crash of all servers is dated back to the last event of a leader that lost its disk',
    edits: [{ file: 'src/ops/health/event-history.ts', text: 'signs.push(lastHeardMs)', replacement: 'signs.push(0)' }],
    test: {
      file: 'src/ops/health/incidents.test.ts',
      name: 'a leader that loses its disk in a crash of all servers was up until its peers’ last heartbeat',
    },
  },
  {
    name: 'outage-report-ignores-former-replica',
    bug: 'a replica whose first event was evicted counts as never having served',
    edits: [
      {
        file: 'src/ops/health/available-space-outages.ts',
        text: "event.type !== 'serves' && !services",
        replacement: "event.type === 'stuck' && !services",
      },
    ],
    test: {
      file: 'src/ops/health/incidents.test.ts',
      name: 'a replica that left had served, even if that event was evicted',
    },
  },
  {
    name: 'outage-report-reset-by-new-server',
    bug: 'a replica on a new server hides the earlier outages of its space',
    edits: [
      {
        file: 'src/ops/health/available-space-outages.ts',
        text: 'firstStarts.get(server) ?? -Infinity',
        replacement: '-Infinity',
      },
    ],
    test: {
      file: 'src/lab/scenarios/outage-history.long.test.ts',
      name: 'an outage of an available space is still reported after a replica has moved to a new server',
    },
  },
  {
    name: 'outage-hidden-by-paused-peer',
    bug: 'a leader that died while its peers were paused counts as up until they resume',
    edits: [
      { file: 'src/cluster/member/history/event-history.ts', text: 'readMs <= lastPause.toMs', replacement: 'false' },
    ],
    test: {
      file: 'src/lab/scenarios/outage-history.long.test.ts',
      name: 'an outage is reported if the leader dies while its peers are paused',
    },
  },
  {
    name: 'outage-hidden-by-joining-replica',
    bug: 'a joining replica of an available space counts as taking writes',
    edits: [
      {
        file: 'src/cluster/spaces/available-replicas.ts',
        text: '  if (open.isRecorded === takesWrites)',
        replacement: '  takesWrites ||= open.isServing\n  if (open.isRecorded === takesWrites)',
      },
    ],
    test: {
      file: 'src/cluster/spaces/outage-reports.long.test.ts',
      name: 'a replica that cannot catch up hides no outage',
    },
  },
  {
    name: 'outage-report-waits-for-leader-fsync',
    bug: 'a stalled disk at the leader is reported as an outage while followers commit',
    edits: [
      {
        file: 'src/replication/replica/turn.ts',
        text: 'commit > persisted ? commit : applier.appliedIndex',
        replacement: 'applier.appliedIndex',
      },
    ],
    test: {
      file: 'src/cluster/spaces/outage-reports.long.test.ts',
      name: 'writes that followers commit past the leader’s stalled disk are no outage',
    },
  },
  {
    name: 'etcd-data-hides-own-identity',
    bug: 'skein etcd refuses its own directory once an etcd has run there, and advises restoring the empty store',
    edits: [
      { file: 'src/cli/server/etcd.ts', text: 'identity === undefined && hasEtcdData', replacement: 'hasEtcdData' },
    ],
    test: {
      file: 'src/cli/server/etcd.long.test.ts',
      name: 'keeps etcd out of its directory, and serves its data if one ran there',
    },
  },
]

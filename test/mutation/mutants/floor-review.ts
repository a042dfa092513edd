/** More bugs in the rise to the floor: in the gate, the handshake, and what the identity file records. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const FLOOR_REVIEW_MUTANTS: readonly Mutant[] = [
  {
    name: 'held-proposal-overtaken',
    bug: 'after the rise, a new write overtakes those that the gate has held',
    edits: [
      {
        file: 'src/replication/replica/proposals/proposals.ts',
        text: 'if (held !== undefined && floorRefusal === undefined) resume()',
        replacement: 'if (held === undefined && floorRefusal !== undefined) resume()',
      },
    ],
    test: {
      file: 'src/replication/replica/proposals/proposals.test.ts',
      name: 'no proposal overtakes those that were held below the floor',
    },
  },
  {
    name: 'floor-gate-skips-devices',
    bug: 'a device’s offline writes are accepted below the floor',
    edits: [
      {
        file: 'src/cluster/spaces/available-replicas.ts',
        text: 'const refusal = floorRefusal()\n      return refusal === undefined ? crdt.devices.push(',
        replacement:
          'const refusal = batch.number < 0 ? floorRefusal() : undefined\n      return refusal === undefined ? crdt.devices.push(',
      },
    ],
    test: {
      file: 'src/cluster/member/members/floor.test.ts',
      name: 'until the rise, spaces that have a quorum serve reads, and refuse writes',
    },
  },
  {
    name: 'old-level-lowers-handshake',
    bug: 'the level of an old store lets the handshake admit a server below the floor',
    edits: [
      {
        file: 'src/cluster/member/members/feature-levels.ts',
        text: 'links.requireProtocol(lowestProtocol(highest))',
        replacement: 'links.requireProtocol(protocolOf(highest))',
      },
    ],
    test: {
      file: 'src/cluster/member/members/feature-levels.test.ts',
      name: 'the level of an old store never lowers the handshake’s limit below the floor',
    },
  },
  {
    name: 'founder-with-users-is-blank',
    bug: 'a founder that holds only users is discarded as blank',
    edits: [{ file: 'src/cluster/member/members/lost-disk.ts', text: ' && home.auth.revision === 1', replacement: '' }],
    test: {
      file: 'src/cluster/member/members/lost-disk-decisions.test.ts',
      name: 'a directory that may have data is never recorded as blank, which would let it be replaced',
    },
  },
  {
    name: 'restart-confirms-founders',
    bug: 'a restart at the floor forgets that the founders have not confirmed each other',
    edits: [
      {
        file: 'src/cluster/member/members/identity.ts',
        text: "awaitsFounders: fields.get('awaitsFounders') === true || level === 0,",
        replacement: 'awaitsFounders: level === 0,',
      },
    ],
    test: {
      file: 'src/cluster/member/members/identity.test.ts',
      name: 'unconfirmed founders and a due handover are remembered after the rise to the floor',
    },
  },
  {
    name: 'last-unfenced-level-skips-handover',
    bug: 'a store of 0.6.0 deletes an unlisted replica with its writes',
    edits: [
      {
        file: 'src/cluster/member/members/identity.ts',
        text: 'level <= LAST_UNFENCED_LEVEL',
        replacement: 'level < LAST_UNFENCED_LEVEL',
      },
    ],
    test: {
      file: 'src/cluster/member/members/identity.test.ts',
      name: 'unconfirmed founders and a due handover are remembered after the rise to the floor',
    },
  },
  {
    name: 'unnamed-writer-level-is-newest',
    bug: 'the previous release is taken for this one, and gets an archive that it cannot open',
    edits: [{ file: 'src/ops/archive/writer-id.ts', text: '|| FLOOR_LEVEL', replacement: '|| MAX_SUPPORTED_LEVEL' }],
    test: {
      file: 'src/lab/scenarios/archive/upgrade.long.test.ts',
      name: 'afterwards only this release does, even while the new image is missing',
    },
  },
  {
    name: 'replacing-push-on-etcd',
    bug: 'etcd stores a replacing push, which no worker can run',
    edits: [
      {
        file: 'src/client/queue/producer/push.ts',
        text: '    await host.forms.find(limitsOf(options))\n',
        replacement: '',
      },
    ],
    test: {
      file: 'test/compatibility/etcd/exported-queue.long.test.ts',
      name: 'an etcd snapshot has no packed jobs, and on etcd only queues are refused',
    },
  },
  {
    name: 'added-member-is-founder',
    bug: 'a joined server awaits a member that was added and never started, and so archives nothing',
    edits: [
      {
        file: 'src/cluster/member/members/lost-disk.ts',
        text: "joined ? role === 'voter' : bootstrap",
        replacement: "joined && role === 'voter' ? true : bootstrap",
      },
    ],
    test: {
      file: 'src/cluster/member/members/floor.test.ts',
      name: 'a server that joins does not take an added member that has never started for a founder',
    },
  },
]

/** Mutants in which a server acts on outdated knowledge of its peers or users. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const STALE_STATE_MUTANTS: readonly Mutant[] = [
  {
    name: 'joiner-trusts-first-contact',
    bug: 'a joining server pins the new instance id of a voter that has lost its disk',
    edits: [{ file: 'src/server/join.ts', text: '    peers = instancesOf(members)\n', replacement: '' }],
    test: {
      file: 'src/cluster/member/members/lost-disk.test.ts',
      name: 'a joining server never connects to a voter that has lost its disk',
    },
  },
  {
    name: 'outdated-placement-refused',
    bug: 'a space cannot be created while a server is being drained',
    edits: [
      {
        file: 'src/cluster/spaces/placement-requests.ts',
        text: " || details?.['leaving'] !== undefined",
        replacement: '',
      },
    ],
    test: {
      file: 'src/cluster/spaces/stale-catalogue.long.test.ts',
      name: 'a space that is created while a server is drained is placed on the others',
    },
  },
  {
    name: 'token-trusts-redirect',
    bug: 'a resume token has the shard id from the redirect of a server that lags behind the cluster’s identity',
    edits: [{ file: 'src/client/sharded/sharded-watch.ts', text: '(shardId = reported)', replacement: 'reported' }],
    test: {
      file: 'src/client/sharded/redirects.test.ts',
      name: 'a token resumes at any moment after a redirect that has the wrong shard id',
    },
  },
  {
    name: 'wrong-pin-kept',
    bug: 'a pin from a first contact outlasts the published instance id',
    edits: [
      {
        file: 'src/cluster/member/members/known-peers.ts',
        text: ': !equalBytes(pinned, instance)',
        replacement: ': false',
      },
    ],
    test: {
      file: 'src/cluster/member/members/lost-disk.test.ts',
      name: 'the published instance id replaces a pin from a first contact',
    },
  },
  {
    name: 'published-instance-ignored',
    bug: 'a peer that has not connected yet is admitted with any instance id',
    edits: [
      {
        file: 'src/replication/transport/instance-pinning.ts',
        text: '      candidate ??= instance\n      return equalBytes(candidate, instance)',
        replacement: '      return equalBytes(candidate ?? instance, instance)',
      },
    ],
    test: {
      file: 'src/replication/transport/instance-pinning.test.ts',
      name: 'an instance id that is learned before the first contact rejects any other',
    },
  },
  {
    name: 'old-ejection-ranks-last',
    bug: 'a call is forwarded to a server that is down, because the reachable one once failed a call',
    edits: [{ file: 'src/server/unresponsive-servers.ts', text: '(isDown(server) ? 2 : 0) + ', replacement: '' }],
    test: {
      file: 'src/server/unresponsive-servers.test.ts',
      name: 'an ejected server ranks between a healthy one and one that is down',
    },
  },
  {
    name: 'deleted-replica-keeps-snapshot',
    bug: 'full-state transfers to deleted replicas block those to new ones',
    edits: [
      {
        file: 'src/replication/crdt/anti-entropy.ts',
        text: '        responder.suspend(peer, peerVectors.get(peer) ?? EMPTY_VECTOR)\n',
        replacement: '',
      },
    ],
    test: {
      file: 'src/replication/crdt/full-sync-sender.test.ts',
      name: 'a transfer to a deleted replica gives its snapshot to a waiting peer',
    },
  },
  {
    name: 'caught-up-with-empty-replica',
    bug: 'a new replica serves once it has caught up with one that left before it had any data',
    edits: [
      {
        file: 'src/cluster/spaces/available-moves.ts',
        text: '  if (missing.length === 0) return true',
        replacement: '  if (missing.length >= 0) return true',
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-moves.test.ts',
      name: 'a joining replica is not complete by catching up with an empty leaving one',
    },
  },
  {
    name: 'member-list-stale',
    bug: 'a linearizable member list is served from local state',
    edits: [{ file: 'src/client/members.ts', text: '{ linearizable: true }', replacement: '{}' }],
    test: {
      file: 'src/cluster/member/members/stale-membership.test.ts',
      name: 'a linearizable member list has every acknowledged change',
    },
  },
  {
    name: 'refused-disk-loss-drains',
    bug: 'a refused --disk-lost leaves the server drained',
    edits: [
      {
        file: 'src/cluster/spaces/placement-requests.ts',
        text: 'if (!checked.ok) return done(checked)',
        replacement: 'void checked',
      },
    ],
    test: {
      file: 'src/cluster/spaces/damaged-replicas.long.test.ts',
      name: 'a refused declaration of a lost disk drains no server',
    },
  },
  {
    name: 'move-to-replaced-advises-undrain',
    bug: 'the refusal of a move to a server that is being replaced advises an undrain, which cannot help',
    edits: [
      {
        file: 'src/cluster/spaces/placement-requests.ts',
        text: 'if (site.isReplaced === true)',
        replacement: 'if (false)',
      },
    ],
    test: {
      file: 'src/cluster/spaces/member-replacement.long.test.ts',
      name: 'a move to a replaced server is refused, and advises no undrain',
    },
  },
  {
    name: 'transfer-to-dead-voter',
    bug: 'a leader with a stalled disk keeps transferring leadership to a voter that has crashed',
    edits: [{ file: 'src/replication/replica/peers.ts', text: 'isReachable(replica, peer),', replacement: 'true,' }],
    test: {
      file: 'src/cluster/member/storage/disks.long.test.ts',
      name: 'a stalled disk at the leader: no transfer waits for a voter that has crashed',
    },
  },
  {
    name: 'last-lost-replica-stays',
    bug: 'a disk is declared lost, but a space whose only replica it held keeps waiting for it',
    edits: [
      {
        file: 'src/cluster/spaces/lost-replicas.ts',
        text: 'copies.every((replica) => replica.server === server)',
        replacement: 'copies.length === 0',
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-replicas.long.test.ts',
      name: 'spaces whose only replica is declared lost serve again, empty',
    },
  },
  {
    name: 'election-renews-backup-pin',
    bug: 'the pin of a crashed backup blocks garbage collection while the leader changes every few minutes',
    edits: [
      {
        file: 'src/objects/placement-groups/pin-expiry.ts',
        text: 'if (timers === undefined)',
        replacement: 'if (timers === undefined || !leads())',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/pin-expiry.test.ts',
      name: 'an abandoned pin expires although no server leads for long',
    },
  },
  {
    name: 'new-token-rejected',
    bug: 'a lagging server takes the token of a new user for expired',
    edits: [
      {
        file: 'src/api/etcd/authorization.ts',
        text: 'if (!users.isBehind(call)) return',
        replacement: 'if (true) return',
      },
    ],
    test: {
      file: 'src/cluster/member/users/new-tokens.test.ts',
      name: 'a lagging server accepts the token of a new user',
    },
  },
  {
    name: 'joined-server-denies-feature',
    bug: 'a server that has just joined takes its empty state for an unfinished upgrade',
    edits: [
      {
        file: 'src/cluster/member/members/feature-levels.ts',
        text: '!isJoinUnapplied && !isRaiseUnapplied',
        replacement: '!isRaiseUnapplied',
      },
    ],
    test: {
      file: 'src/cluster/member/members/feature-levels.test.ts',
      name: 'a feature is refused for good only after a read barrier, and with the remedy',
    },
  },
  {
    name: 'unapplied-raise-denies-feature',
    bug: 'a server denies a feature that the cluster may already have enabled',
    edits: [
      {
        file: 'src/cluster/member/members/feature-levels.ts',
        text: '!isJoinUnapplied && !isRaiseUnapplied',
        replacement: '!isJoinUnapplied',
      },
    ],
    test: {
      file: 'src/cluster/member/members/feature-levels.test.ts',
      name: 'a feature is refused for good only after a read barrier, and with the remedy',
    },
  },
  {
    name: 'pause-unreported',
    bug: 'an available space counts as up while all its replicas are paused',
    edits: [
      {
        file: 'src/cluster/member/history/event-history.ts',
        text: 'nowMs - lastHeartbeatMs >= PAUSE_MS',
        replacement: 'false',
      },
    ],
    test: {
      file: 'src/cluster/member/history/event-history.long.test.ts',
      name: 'a pause of the process is a stall of the available spaces that it serves',
    },
  },
  {
    name: 'lost-replica-merged',
    bug: 'a replica that was declared lost returns, and its counters add to the restored ones',
    edits: [
      {
        file: 'src/replication/crdt/replica.ts',
        text: 'state.environment.acceptsDataFrom?.(from) === false',
        replacement: 'false',
      },
    ],
    test: {
      file: 'src/ops/members/lost-disk.long.test.ts',
      name: 'a lost replica sends its peers no changes when it returns',
    },
  },
  {
    name: 'stale-shard-map-refuses-token',
    bug: 'the shard map of a lagging server makes a valid resume token look foreign',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/sharded-spaces.ts',
        text: ' && request.linearizable !== true',
        replacement: '',
      },
    ],
    test: {
      file: 'src/cluster/member/members/stale-level.test.ts',
      name: 'a partitioned server refuses nothing finally that it has missed',
    },
  },
  {
    name: 'mixed-lagging-server-denies-token',
    bug: 'a client takes the shard map of a lagging server as proof against its resume token',
    edits: [
      {
        file: 'src/client/sharded/shard-map.ts',
        text: 'fetchShards(options, true)',
        replacement: 'fetchShards(options)',
      },
    ],
    scenario: 'mixed',
    mix: { workloads: ['counter'], operators: ['upgrade'] },
    check: 'stale-refusal',
    seeds: 200,
    firstSeed: 40,
  },
  {
    name: 'mixed-dialler-ignores-accepted-key',
    bug: 'servers that have swapped their cluster keys reject those that have not',
    edits: [
      {
        file: 'src/replication/transport/links.ts',
        text: 'acceptedKey: options.acceptClusterKey',
        replacement: 'acceptedKey: undefined',
      },
    ],
    test: {
      file: 'src/server/peer-port.test.ts',
      name: 'during a rotation, peer ports serve both keys and hand over none',
    },
  },
  {
    name: 'mixed-rotation-safe-too-early',
    bug: 'doctor calls the next step of a key rotation safe while servers have different keys',
    edits: [{ file: 'src/ops/health/key-rotation.ts', text: 'namesByKeys.size > 1 || ', replacement: '' }],
    scenario: 'mixed',
    mix: { workloads: ['counter'], operators: ['rotate-key'] },
    check: 'rotation-advice',
    seeds: 200,
    firstSeed: 35,
  },
]

/** Mutants in spaces. Replicas and spaces can be recreated, and state must never leak into a later generation. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const CATALOGUE = { file: 'src/replication/replica/spaces/catalogue.test.ts' } as const

const CHANGES = 'src/replication/replica/members/member-changes.ts'
const LEAVING = { file: 'src/replication/replica/members/replacement-model.long.test.ts' } as const

export const SPACES_MUTANTS: readonly Mutant[] = [
  {
    name: 'space-deleted-by-name',
    bug: 'a delayed deletion also deletes a space that was created under the same name since',
    edits: [
      {
        file: 'src/replication/replica/spaces/space-records.ts',
        text: 'spaceNameOf(space) === name && (space.part?.first ?? space.number) === number',
        replacement: 'spaceNameOf(space) === name && number >= 0',
      },
    ],
    test: {
      ...CATALOGUE,
      name: 'a late deletion does not affect a space re-created under the same name',
    },
  },
  {
    name: 'space-placement-of-old-catalogue',
    bug: 'a placement from a stale catalogue is applied, and can bring back a replica whose data is gone',
    edits: [
      {
        file: 'src/replication/replica/spaces/catalogue.ts',
        text: 'version !== change.version || ',
        replacement: '',
      },
    ],
    test: { ...CATALOGUE, name: 'a placement change is accepted only as a valid transition from the current one' },
  },
  {
    name: 'server-leaves-if-others-answer',
    bug: 'a server leaves the cluster if the other replicas of its spaces answer at that moment, which may change before it has left',
    edits: [
      {
        file: CHANGES,
        text: 'server).length > 0',
        replacement:
          'server).some(({ copies }) => copies.filter((replica) => replica.server !== server && healthOf(raft.status()).isActive(replica.server)).length <= copies.length / 2)',
      },
    ],
    test: { ...LEAVING, name: 'a space whose replicas move during a server replacement keeps its quorum' },
  },
  {
    name: 'replaced-server-leaves-with-copies',
    bug: 'a server that was replaced leaves as soon as its successor votes, whatever is still on it',
    edits: [{ file: CHANGES, text: 'holdsData: hasReplicas', replacement: 'holdsData: (server) => server < 0n' }],
    scenario: 'decommissioning',
    check: 'quorum',
    seeds: 3,
  },
  {
    name: 'space-made-on-leaving-server',
    bug: 'a new space gets a replica on a server that is a member only in the old half of a joint configuration',
    edits: [
      {
        file: CHANGES,
        text: 'new Set([...voters, ...learners, ...learnersNext])',
        replacement: 'new Set([...voters, ...learners, ...learnersNext, ...raft.status().config.votersOutgoing])',
      },
    ],
    test: { ...LEAVING, name: 'a space created during a server replacement keeps its quorum' },
  },
  {
    name: 'server-leaves-before-new-space-is-known',
    bug: 'a server leaves although a change that gives it a replica is in the log and not applied',
    edits: [
      {
        file: CHANGES,
        text: 'applier.appliedTerm === raft.status().term && applier.appliedIndex >= lastCatalogueIndex',
        replacement: 'applier.appliedTerm >= 0 && lastCatalogueIndex >= 0',
      },
    ],
    test: { ...LEAVING, name: 'a space created during a server replacement keeps its quorum' },
  },
  {
    name: 'space-copy-takes-place-of-earlier',
    bug: 'a replica answers what was meant for an earlier replica on the same server',
    edits: [
      {
        file: 'src/cluster/member/groups/groups.ts',
        text: '(message.to !== self || !addresses.accepts(from, message.from))',
        replacement: '(self < 0n || !addresses.accepts(from, message.from))',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/groups.long.test.ts',
      name: 'messages to or from an earlier replica do not reach the current one',
    },
  },
  {
    name: 'space-copy-unlisted-unheard',
    bug: 'a server with a stale catalogue ignores newer replicas, so their space has no leader',
    edits: [
      {
        file: 'src/cluster/member/groups/replica-addresses.ts',
        text: 'unlisted.set(server, replica)',
        replacement: 'if (replica > 0n) return false',
      },
    ],
    test: {
      file: 'src/cluster/spaces/stale-catalogue.long.test.ts',
      name: 'an unlisted replica’s server is learned from its first message',
    },
  },
  {
    name: 'space-copy-deleted-early',
    bug: 'a server deletes its replica as soon as that is marked as leaving, while it is still a member of its group',
    edits: [
      {
        file: 'src/cluster/spaces/replica-reconciler.ts',
        text: 'space.copies.findLast(({ server }) => server === member.self)?.id',
        replacement:
          "space.copies.findLast((replica) => replica.server === member.self && replica.state !== 'leaving')?.id",
      },
    ],
    scenario: 'spaces',
    check: 'replicas',
    seeds: 10,
  },
  {
    name: 'space-copy-forgotten-early',
    bug: 'a leaving replica is dropped from the catalogue before its group has committed its removal',
    edits: [
      {
        file: 'src/cluster/spaces/reconfigure.ts',
        text: "state !== 'leaving' || !removed.has(id)",
        replacement: "state !== 'leaving'",
      },
    ],
    scenario: 'spaces',
    check: 'replicas',
    seeds: 10,
  },
  {
    name: 'space-catalogue-not-confirmed',
    bug: 'a server deletes replicas by a catalogue that may be stale, after a restart even recently created ones',
    edits: [
      {
        file: 'src/cluster/spaces/replica-reconciler.ts',
        text: 'if (isDifferent) confirmCatalogue(reconciler)',
        replacement: 'if (isDifferent) applyCatalogue(reconciler)',
      },
    ],
    scenario: 'spaces',
    check: 'replicas',
    seeds: 20,
  },
  {
    name: 'space-copy-not-noted',
    bug: 'a replica participates before its server has recorded it: after a crash it starts empty, without its term and vote',
    edits: [
      {
        file: 'src/cluster/spaces/replica-reconciler.ts',
        text: '(startReplica) => persistReplica(reconciler, replica, startReplica)',
        replacement: '(startReplica) => startReplica()',
      },
    ],
    scenario: 'spaces',
    check: 'raft durability',
    seeds: 20,
  },
  {
    name: 'space-copies-of-dead-left',
    bug: 'replicas on a server that stays down are not rebuilt',
    edits: [
      {
        file: 'src/cluster/placement/plan.ts',
        text: "if (site.awayMs > limitMs) return 'away'",
        replacement: "if (site.awayMs > limitMs * 1e6) return 'away'",
      },
    ],
    scenario: 'spaces',
    check: 'repairs',
    seeds: 5,
  },
  {
    name: 'space-copies-of-absent-moved',
    bug: 'replicas move away from a server that has just been lost, and may be back at once',
    edits: [
      {
        file: 'src/cluster/placement/plan.ts',
        text: "if (site.awayMs > limitMs) return 'away'",
        replacement: "if (site.awayMs > limitMs / 1e6) return 'away'",
      },
    ],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'replicas move only after their server has been unreachable beyond the limit',
    },
  },
  {
    name: 'space-copies-moved-for-nothing',
    bug: 'replicas move between servers that have equally many',
    edits: [
      {
        file: 'src/cluster/placement/plan.ts',
        text: 'full.load < IMBALANCE * (load + 1)',
        replacement: 'full.load < load',
      },
    ],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'no replica moves between servers that have equally many',
    },
  },
  {
    name: 'space-size-not-told',
    bug: 'only the server that leads a space knows how large it is',
    edits: [
      {
        file: 'src/cluster/spaces/space-stats.ts',
        text: 'if (measure(measurement, { ...reading, addedBytes }, endMs)) served.changed()',
        replacement: 'measure(measurement, { ...reading, addedBytes }, endMs)',
      },
      { file: 'src/cluster/spaces/space-stats.ts', text: 'if (isNotable) served.changed()', replacement: '' },
    ],
    scenario: 'spaces',
    check: 'space-metrics',
    seeds: 10,
  },
  {
    name: 'space-size-after-compaction',
    bug: 'a space seems to be as large after compaction as it was before',
    edits: [
      {
        file: 'src/cluster/spaces/space-stats.ts',
        text: 'removalEpoch: replica.store.oldVersionsRemovedTo()',
        replacement: 'removalEpoch: 0',
      },
    ],
    test: {
      file: 'src/cluster/spaces/spaces.long.test.ts',
      name: 'every server reports each space’s size and write rate',
    },
  },
  {
    name: 'space-right-outlives-user',
    bug: 'a new user with a deleted user’s name inherits its permissions on available spaces',
    edits: [
      {
        file: 'src/replication/replica/apply/apply-command.ts',
        text: "type === 'userDelete'",
        replacement: "type === 'disable'",
      },
    ],
    test: {
      file: 'src/cluster/spaces/available-auth.long.test.ts',
      name: 'users have the permissions that root grants on an available space, through any server',
    },
  },
  {
    name: 'level-of-absent-forgotten',
    bug: 'a restarted server forgets its peers’ feature levels, so one that is down blocks every new feature',
    edits: [
      {
        file: 'src/cluster/member/members/feature-levels.ts',
        text: 'reportedLevel(member) ?? identity.current.peerLevels.get(member)',
        replacement: 'reportedLevel(member)',
      },
    ],
    test: {
      file: 'src/cluster/member/members/feature-levels.long.test.ts',
      name: 'a member that is down blocks no raise, even after all others have restarted',
    },
  },
  {
    name: 'level-refused-too-early',
    bug: 'a feature is refused right after a cluster starts, because not every member has connected yet',
    edits: [
      {
        file: 'src/replication/replica/members/member-changes.ts',
        text: 'LEVEL_REPORT_TIMEOUTS * electionTimeoutMs',
        replacement: '0 * LEVEL_REPORT_TIMEOUTS',
      },
    ],
    test: {
      file: 'src/cluster/member/members/feature-levels.long.test.ts',
      name: 'a raise waits a bounded time for members that have not connected yet',
    },
  },
  {
    name: 'space-lost-write-called-refused',
    bug: 'a forwarded write whose response was lost is reported as refused, because another server refuses it later',
    edits: [
      {
        file: 'src/server/forwarding.ts',
        text: 'call.fail(pendingStatus ?? status)',
        replacement: 'call.fail(status)',
      },
    ],
    test: {
      file: 'src/cluster/spaces/forwarding.long.test.ts',
      name: 'a forwarded write with a lost response is not reported as rejected',
    },
  },
  {
    name: 'deletion-ignores-leader-lease',
    bug: 'a deletion is acknowledged while an isolated leader still has its lease',
    edits: [
      {
        file: 'src/cluster/spaces/deletion-fence.ts',
        text: 'spaceElectionTimeoutMs(settings)',
        replacement: 'settings.electionTimeoutMs',
      },
    ],
    test: {
      file: 'src/cluster/spaces/deletion-fence.test.ts',
      name: 'an isolated leader serves no lease read after its space was deleted',
    },
  },
  {
    name: 'deletion-ignores-renewed-lease',
    bug: 'the wait for a lease starts at the deletion, although a lagging follower renews it later',
    edits: [
      {
        file: 'src/cluster/spaces/deletion-fence.ts',
        text: '    leaseExpiresMs = clock.monotonicMs() + leaseMs\n',
        replacement: '',
      },
    ],
    test: {
      file: 'src/cluster/spaces/deletion-fence.test.ts',
      name: 'a deletion waits out the lease that a lagging follower has renewed',
    },
  },
  {
    name: 'deletion-repeated-skips-fence',
    bug: 'a second deletion reports that the space is gone while its leader still serves',
    edits: [
      {
        file: 'src/cluster/spaces/deletion-fence.ts',
        text: " && deleted.error.code !== 'space-unknown'",
        replacement: '',
      },
    ],
    test: { file: 'src/cluster/spaces/deletion-fence.test.ts', name: 'a repeated deletion waits for the lease' },
  },
  {
    name: 'deletion-fences-first-shard-only',
    bug: 'a deletion fences only the servers of the first shard',
    edits: [
      {
        file: 'src/replication/replica/spaces/tombstones.ts',
        text: 'records.flatMap',
        replacement: 'records.slice(0, 1).flatMap',
      },
    ],
    test: {
      file: 'src/cluster/spaces/deletion-fence.test.ts',
      name: 'a lagging server acknowledges no write to a deleted sharded space',
    },
  },
  {
    name: 'deletion-fenced-by-predecessor',
    bug: 'a late proposal removes the tombstone of a later generation',
    edits: [
      {
        file: 'src/replication/replica/spaces/tombstones.ts',
        text: 'get(name)?.number === number',
        replacement: 'get(name) !== undefined',
      },
    ],
    test: {
      file: 'src/replication/replica/spaces/catalogue.test.ts',
      name: 'a tombstone holds the name until its own generation is fenced',
    },
  },
  {
    name: 'deletion-fences-majority-only',
    bug: 'a deletion returns once most servers have confirmed it, although another one may hold the lease',
    edits: [
      {
        file: 'src/cluster/spaces/deletion-fence.ts',
        text: 'unconfirmed.size > 0',
        replacement: 'unconfirmed.size > servers.length / 2',
      },
    ],
    scenario: 'spaces',
    check: 'space-fence',
    seeds: 3,
  },
  {
    name: 'deletion-skips-sole-replica',
    bug: 'a deletion does not wait for the server of a space with one replica, which still takes writes',
    edits: [
      {
        file: 'src/cluster/spaces/deletion-fence.ts',
        text: 'server !== self',
        replacement: 'server !== self && servers.length > 1',
      },
    ],
    scenario: 'spaces',
    check: 'space-fence',
    seeds: 3,
  },
  {
    name: 'deletion-tombstone-not-collected',
    bug: 'the collector never finds a tombstone old enough',
    edits: [
      {
        file: 'src/cluster/spaces/tombstone-collector.ts',
        text: 'if (due.has(number))',
        replacement: 'if (due.has(number) && due.size === 0)',
      },
    ],
    scenario: 'spaces',
    check: 'tombstones',
    seeds: 3,
  },
  {
    name: 'deletion-tombstone-left-by-new-leader',
    bug: 'a new home leader does not look for the tombstones of interrupted deletions',
    edits: [
      {
        file: 'src/cluster/spaces/server.ts',
        text: 'identifying.wake()\n      collector.wake()',
        replacement: 'identifying.wake()',
      },
    ],
    test: {
      file: 'src/cluster/spaces/deletion-fence.test.ts',
      name: 'a new leader collects the tombstone that its predecessor has left',
    },
  },
  {
    name: 'deletion-tombstone-left-by-leader',
    bug: 'the home leader looks for tombstones only when it is elected',
    edits: [
      {
        file: 'src/cluster/spaces/server.ts',
        text: 'availableMoves.wake()\n    collector.wake()',
        replacement: 'availableMoves.wake()',
      },
    ],
    test: {
      file: 'src/cluster/spaces/deletion-fence.test.ts',
      name: 'the leader collects the tombstone of an interrupted deletion',
    },
  },
  {
    name: 'space-unconfirmed-has-no-buckets',
    bug: 'a server that cannot confirm its catalogue concludes that the cluster has no objects',
    edits: [
      {
        file: 'src/objects/s3/admin-handlers.ts',
        text: 'if (!exists.ok) return done(err(failureOf(exists.error)))',
        replacement: 'if (!exists.ok) return done(ok([]))',
      },
    ],
    test: {
      file: 'src/objects/s3/admin-handlers.test.ts',
      name: 'a listing is empty only if the catalogue has no metadata space, whatever the store reports',
    },
  },
  {
    name: 'space-hidden-from-skewed-server',
    bug: 'a server whose token has expired concludes that the cluster has no objects',
    edits: [
      {
        file: 'src/server/space-lookup.ts',
        text: 'wasForwarded || spaces.wasServer',
        replacement: '!wasForwarded && spaces.wasServer',
      },
    ],
    test: {
      file: 'src/server/space-lookup.test.ts',
      name: 'a server whose token expires in transit does not report that there are no buckets',
    },
  },
]

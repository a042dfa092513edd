/** Bugs in leader zones, lease reads and the notary that the checks of `mixed` find without faults. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const file = 'src/lab/scenarios/mixed/features.long.test.ts'
const BESIDE_UNDO = { file, name: 'lease reads and a notary pass while leaders change zones and an operator undoes' }
const RESTORED = {
  file,
  name: 'a restored cluster keeps its leader zones, is not linked, and fails the notary’s audit',
}
const REQUESTS = 'src/replication/replica/requests.ts'

export const MIXED_FEATURE_MUTANTS: readonly Mutant[] = [
  {
    name: 'mixed-leader-avoids-zone',
    bug: 'the rebalancer takes the servers outside the leader zone for those inside',
    edits: [
      {
        file: 'src/cluster/spaces/load/preferred-leaders.ts',
        text: '.zone === leadZone',
        replacement: '.zone !== leadZone',
      },
    ],
    test: BESIDE_UNDO,
  },
  {
    name: 'mixed-restore-drops-zone',
    bug: 'a restore skips the leader zone of a space whose replication factor needs no change',
    edits: [
      {
        file: 'src/ops/restore/settings.ts',
        text: "copies === usual && leadZone === ''",
        replacement: "copies === usual || leadZone === ''",
      },
    ],
    test: RESTORED,
  },
  {
    name: 'mixed-lease-read-at-follower',
    bug: 'a replica without the lease serves a lease read from its own state',
    edits: [
      {
        file: REQUESTS,
        text: 'raft.leaseReadIndex(world.clock.monotonicMs())',
        replacement: '(raft.leaseReadIndex(world.clock.monotonicMs()) ?? raft.status().commit)',
      },
    ],
    test: BESIDE_UNDO,
  },
  {
    name: 'mixed-lease-only-in-default',
    bug: 'only the home group serves lease reads, and other spaces silently fall back to ReadIndex',
    edits: [
      {
        file: REQUESTS,
        text: 'const index = trustsClocks ?',
        replacement: 'const index = trustsClocks && replica.environment.levels !== undefined ?',
      },
    ],
    test: BESIDE_UNDO,
  },
  {
    name: 'mixed-notary-signs-part-of-undo',
    bug: 'the notary signs only the first change of a transaction',
    edits: [
      {
        file: 'src/ops/notary/follow.ts',
        text: 'events.map(leafOf)',
        replacement: 'events.map(leafOf).filter(({ revision }, i, all) => revision !== all[i - 1]?.revision)',
      },
    ],
    test: BESIDE_UNDO,
  },
  {
    name: 'mixed-audit-misses-rollback',
    bug: 'the audit passes a space that is behind the tree, as a restored one is',
    edits: [{ file: 'src/ops/notary/audit.ts', text: '|| to === 0)', replacement: '|| to === 0 || to > current)' }],
    test: RESTORED,
  },
]

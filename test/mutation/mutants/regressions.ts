/** Mutants that restore bugs which a seed once found, or which no seed finds. Each has a directed test. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const CLEANUP = { source: 'src/objects/s3/multipart/cleanup.ts', test: 'src/objects/s3/multipart/cleanup.test.ts' }
const S3_SCENARIO = 'src/lab/scenarios/s3.long.test.ts'
const WRONG_CLOCK = {
  file: S3_SCENARIO,
  name: 'versions and lifecycle rules are checked although a wrong clock had the rule rejected',
}

export const REGRESSION_MUTANTS: readonly Mutant[] = [
  {
    name: 'site-keeps-open-delta',
    bug: 'after the other site has lost writes, an agent resends them in a delta that depends on them',
    edits: [
      {
        file: 'src/ops/sites/outbox.ts',
        text: '  spool.open = undefined\n  spool.ledger.acked = vector',
        replacement: '  spool.ledger.acked = vector',
      },
    ],
    test: {
      file: 'test/integration/sites-spool.test.ts',
      name: 'a site that reports lost writes while a delta is open gets both those and the delta’s',
    },
  },
  {
    name: 'cleanup-frees-completed-upload',
    bug: 'the cleanup frees the parts of a multipart upload that was completed since it read them',
    edits: [{ file: CLEANUP.source, text: 'unchanged(first.key, first.modRevision), ', replacement: '' }],
    test: {
      file: CLEANUP.test,
      name: 'an upload that completes between the cleanup’s read and its transaction keeps its content',
    },
  },
  {
    name: 'cleanup-leaks-late-part',
    bug: 'the cleanup deletes the record of a part that it has not read, and never frees its blob',
    edits: [
      { file: CLEANUP.source, text: ', prefixNotModifiedSince(parts, seen.value.partsRevision)', replacement: '' },
    ],
    test: {
      file: CLEANUP.test,
      name: 'a part that arrives between the cleanup’s read and its transaction is not leaked',
    },
  },
  {
    name: 'attempt-in-flight-not-counted',
    bug: 'a client renews a stale session while another attempt of the write is in flight, and applies it twice',
    edits: [
      {
        file: 'src/client/rpc/attempts.ts',
        text: 'request.writes ? call.running.keys() : []',
        replacement: '[] as number[]',
      },
    ],
    test: {
      file: 'src/client/rpc/retry-policy.test.ts',
      name: 'a session is not replaced, nor a write called rejected, while a later attempt is in flight',
    },
  },
  {
    name: 'only-leader-compacts',
    bug: 'the history grows for ever while the leader restarts more often than the retention period',
    edits: [
      {
        file: 'src/cluster/member/storage/compaction-policy.ts',
        text: '!(facts.leads || isOverdue)',
        replacement: '!facts.leads',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/compactor.test.ts',
      name: 'periodic: a follower compacts if the leader does not, and keeps the retention period',
    },
  },
  {
    name: 'object-metadata-outlives-retention',
    bug: 'the history of object metadata ignores the configured retention',
    edits: [
      {
        file: 'src/cluster/member/storage/compactor-host.ts',
        text: "return { retention: { mode: 'periodic', retentionMs }, limits",
        replacement: "return { retention: { mode: 'periodic', retentionMs: 1e6 * retentionMs }, limits",
      },
    ],
    test: {
      file: 'src/cluster/member/storage/quota-compactor.long.test.ts',
      name: 'a retention also compacts object metadata, but keeps its last minute',
    },
  },
  {
    name: 'crdt-stall-not-recorded',
    bug: 'an available space whose disks are all full has no outage in the event history',
    edits: [
      {
        file: 'src/cluster/spaces/available-replicas.ts',
        text: 'copies.get(number), sinceMs)',
        replacement: 'copies.get(number), undefined)',
      },
    ],
    test: {
      file: 'src/lab/scenarios/outage-history.long.test.ts',
      name: 'an outage of an available space is recorded even if all disks are full',
    },
  },
  {
    name: 'lab-ignores-late-joiner',
    bug: 'the lab checks a cluster while a server still asks to join it',
    edits: [
      {
        file: 'src/lab/membership-convergence.ts',
        text: 'up && running === undefined)',
        replacement: 'up && running === undefined && !up)',
      },
    ],
    test: {
      file: 'src/lab/faults/membership.long.test.ts',
      name: 'a cluster settles only after answering all join requests',
    },
  },
  {
    name: 'lab-wants-two-blobs-on-one-server',
    bug: 'the durability checker expects a second replica of an object in a cluster of one server',
    edits: [
      {
        file: 'src/lab/scenarios/s3-durability.ts',
        text: 'isExcused && holders.size > 0',
        replacement: 'holders.size < 0',
      },
    ],
    test: { file: S3_SCENARIO, name: 'one replica suffices for uploads while there is only one server' },
  },
  {
    name: 'lab-leaves-clocks-wrong',
    bug: 'the checker of object versions signs its requests for servers whose clocks are still wrong',
    edits: [
      {
        file: 'src/lab/scenarios/s3.ts',
        text: 'clock.jumpWall(EPOCH_MS + simulation.nowMs - clock.wallMs(simulation.nowMs))',
        replacement: 'clock.jumpWall(0)',
      },
    ],
    test: WRONG_CLOCK,
  },
  {
    name: 'lab-never-retries-rule',
    bug: 'the lifecycle checker expects expiration under a rule that was rejected',
    edits: [{ file: 'src/lab/scenarios/s3-lifecycle.ts', text: '      await prepare(ask)\n', replacement: '' }],
    test: WRONG_CLOCK,
  },
  {
    name: 'lab-wants-replica-on-replaced-server',
    bug: 'the checker of placement waits for a replica on a server that is being replaced',
    edits: [
      {
        file: 'src/lab/scenarios/stable-placement.ts',
        text: '.filter(({ id }) => !replaced.has(id))',
        replacement: '',
      },
    ],
    test: {
      file: 'src/lab/scenarios/stable-placement.test.ts',
      name: 'a space counts as fully replicated without a server that is being replaced',
    },
  },
  {
    name: 'lab-slows-beyond-timeout',
    bug: 'the liveness check demands writes over links that are slower than the request timeout',
    edits: [{ file: 'src/lab/liveness.ts', text: 'requestTimeoutMs / 8', replacement: 'requestTimeoutMs' }],
    test: { file: 'src/lab/liveness.long.test.ts', name: 'latency added to a leader stays within the server timeouts' },
  },
  {
    name: 'delayed-clock-reading-believed',
    bug: 'a reading that a partition held back sets the estimate of a peer’s clock back',
    edits: [{ file: 'src/cluster/member/members/clocks.ts', text: 'if (isBehind && ', replacement: 'if (false && ' }],
    test: {
      file: 'src/cluster/member/members/clocks.test.ts',
      name: 'readings that a partition held back do not set the agreed time back',
    },
  },
  {
    name: 'move-to-lost-server-counts',
    bug: 'moves to a lost server use up the limit that their replacements need',
    edits: [
      {
        file: 'src/cluster/placement/move-limits.ts',
        text: 'target?.awayMs === 0',
        replacement: 'target !== undefined',
      },
    ],
    test: {
      file: 'src/cluster/placement/plan.test.ts',
      name: 'moves to a server that cannot receive them do not hold up their replacements',
    },
  },
  {
    name: 'scrub-restarts-its-cycle',
    bug: 'a server that restarts often scrubs only the first placement groups',
    edits: [
      {
        file: 'src/objects/placement-groups/scrubber.ts',
        text: 'group: (turn + PLACEMENT_GROUPS) % PLACEMENT_GROUPS',
        replacement: 'group: turn - currentTurn',
      },
    ],
    test: {
      file: 'src/objects/placement-groups/anti-entropy-scheduler.test.ts',
      name: 'a server that restarts often scrubs every placement group in a month',
    },
  },
  {
    name: 'hash-check-waits-for-uptime',
    bug: 'servers that restart within the interval of the hash check never compare their replicas',
    edits: [
      {
        file: 'src/replication/replica/maintenance/hash-check.ts',
        text: 'Math.min(intervalMs, MAX_FIRST_DELAY_MS)',
        replacement: 'Math.max(intervalMs, MAX_FIRST_DELAY_MS)',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/frequent-restarts.long.test.ts',
      name: 'a daily hash check does not wait for a day of uptime',
    },
  },
  {
    name: 'instant-common-without-listing',
    bug: 'a backup records a common instant although it could not look for new spaces',
    edits: [
      {
        file: 'src/ops/backup/instant.ts',
        text: 'return `the spaces could not be listed again, so a new one may be missing: ${error.message}`',
        replacement: 'return undefined',
      },
    ],
    test: {
      file: 'src/ops/backup/instant.long.test.ts',
      name: 'an instant of several spaces is common only if a second listing shows no new space',
    },
  },
]

/** Mutants of what keeps an unattended server small and fast. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

export const AGEING_MUTANTS: readonly Mutant[] = [
  {
    name: 'history-ignores-disk',
    bug: 'history is compacted only by the quota, and fills a small disk',
    edits: [
      {
        file: 'src/cluster/member/storage/compactor.ts',
        text: 'budgetBytes === Number.POSITIVE_INFINITY || isRunning()',
        replacement: 'budgetBytes > 0',
      },
    ],
    scenario: 'ageing',
    check: 'ageing-writes',
    seeds: 2,
  },
  {
    name: 'wal-ignores-disk',
    bug: 'the WAL keeps its entries whatever the disk has free',
    edits: [
      {
        file: 'src/cluster/member/storage/disk-budget.ts',
        text: 'const WAL_FRACTION = 1 / 8',
        replacement: 'const WAL_FRACTION = 1_000',
      },
    ],
    scenario: 'ageing',
    check: 'ageing-writes',
    seeds: 2,
  },
  {
    name: 'emptied-database-keeps-disk',
    bug: 'after a large delete the database file keeps the whole disk, and may leave the WAL no room',
    edits: [
      {
        file: 'src/cluster/member/storage/storage-guard.ts',
        text: '    this.defragmenter.runIfNeeded()\n',
        replacement: '',
      },
    ],
    test: {
      file: 'test/chaos/small-disk.long.test.ts',
      name: 'live data that fills the disk can be deleted, and writes then resume',
    },
  },
  {
    name: 'burst-overruns-reserve',
    bug: 'admission ignores the writes in flight, so a burst fills the disk',
    edits: [
      {
        file: 'src/cluster/member/storage/storage-guard.ts',
        text: 'fitOnDisk(usage, costBytes, inFlightBytes, writeClass)',
        replacement: 'fitOnDisk(usage, costBytes, 0 * inFlightBytes, writeClass)',
      },
    ],
    scenario: 'ageing',
    check: 'ageing-writes',
    seeds: 2,
  },
  {
    name: 'available-burst-overruns-reserve',
    bug: 'writes to an available space are not counted while in flight',
    edits: [
      {
        file: 'src/api/etcd/available.ts',
        text: 'diskGuard.track(costBytes, done)',
        replacement: 'done',
      },
    ],
    test: {
      file: 'test/chaos/small-disk.long.test.ts',
      name: 'bursts into an available space stop at the reserve too',
    },
  },
  {
    name: 'burst-is-rejected',
    bug: 'a write is rejected although earlier ones only wait for a checkpoint',
    edits: [
      {
        file: 'src/cluster/member/storage/storage-guard.ts',
        text: 'if (!isFull) return false',
        replacement: 'if (isFull || !isFull) return false',
      },
    ],
    test: {
      file: 'test/chaos/small-disk.long.test.ts',
      name: 'bursts stop at the reserve, and refill what each partial delete has freed',
    },
  },
  {
    name: 'scattered-pages-admit-large-values',
    bug: 'large values grow the database file until their deletion no longer fits',
    edits: [
      {
        file: 'src/cluster/member/storage/disk-budget.ts',
        text: 'const PAGE_BYTES = 4_096',
        replacement: 'const PAGE_BYTES = Infinity',
      },
    ],
    test: {
      file: 'test/chaos/small-disk.long.test.ts',
      name: 'large values that find no adjacent free pages can still be deleted',
    },
  },
  {
    name: 'history-blocks-defragmentation',
    bug: 'a server rejects large writes for ever, because history keeps the copy of its database from fitting',
    edits: [
      {
        file: 'src/cluster/member/storage/storage-guard.ts',
        text: 'if (rejected === undefined || usage.arePagesPinned)',
        replacement: 'if (rejected === undefined || !usage.arePagesPinned)',
      },
    ],
    test: {
      file: 'test/chaos/small-disk.long.test.ts',
      name: 'large values that find no adjacent free pages can still be deleted',
    },
  },
  {
    name: 'full-disk-cannot-delete',
    bug: 'writes leave no room for the growth of a large delete',
    edits: [
      {
        file: 'src/cluster/member/storage/disk-budget.ts',
        text: 'const DELETE_FRACTION = 1 / 8',
        replacement: 'const DELETE_FRACTION = 0',
      },
    ],
    test: {
      file: 'test/chaos/small-disk.long.test.ts',
      name: 'a delete fits although the file grows with the deleted bytes',
    },
  },
  {
    name: 'pinned-pages-count-as-room',
    bug: 'writes beside a backup count on free pages that it holds',
    edits: [
      {
        file: 'src/cluster/member/storage/disk-budget.ts',
        text: 'usage.arePagesPinned ? outsideBytes',
        replacement: 'false ? outsideBytes',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/disk-budget.test.ts',
      name: 'free pages admit small writes for longer than large ones, which may grow the file',
    },
  },
  {
    name: 'removal-overtakes-waiting-put',
    bug: 'in an available space, a removal overtakes a put that waits for the disk',
    edits: [
      {
        file: 'src/cluster/member/storage/storage-guard.ts',
        text: "if (this.#waitingCount === 0 && this.#fit(costBytes) === 'well')",
        replacement: "if (costBytes === 0 || (this.#waitingCount === 0 && this.#fit(costBytes) === 'well'))",
      },
    ],
    test: {
      file: 'src/cluster/member/storage/unattended.long.test.ts',
      name: 'a removal does not overtake a put that waits for the disk',
    },
  },
  {
    name: 'full-disk-starts-no-worker',
    bug: 'clients fall back to deletions only in a full quota, so a backlog that fills the disk stays',
    edits: [
      {
        file: 'src/platform/base/store-full.ts',
        text: "error.details['full'] === 'disk-reserve'",
        replacement: 'false',
      },
    ],
    test: {
      file: 'test/chaos/small-disk.long.test.ts',
      name: 'a worker that starts on a full disk drains the backlog',
    },
  },
  {
    name: 'rejection-costs-later-history',
    bug: 'one rejected write compacts the history of a later mistake',
    edits: [
      {
        file: 'src/cluster/member/storage/storage-guard.ts',
        text: 'rejected.supersededBytes + reserveBytes(usage) / 2',
        replacement: 'Infinity',
      },
    ],
    test: {
      file: 'test/chaos/small-disk.long.test.ts',
      name: 'large values that find no adjacent free pages can still be deleted',
    },
  },
  {
    name: 'ranges-read-tombstones',
    bug: 'every range reads all deleted keys again',
    edits: [
      {
        file: 'src/storage/mvcc/dead-intervals.ts',
        text: 'const MIN_KEYS = 4',
        replacement: 'const MIN_KEYS = Infinity',
      },
    ],
    scenario: 'ageing',
    check: 'ageing-reads',
    seeds: 2,
  },
  {
    name: 'lease-for-each-ttl',
    bug: 'each computed TTL gets its own lease',
    edits: [
      {
        file: 'src/client/leases/ttl-leases.ts',
        text: 'const SIGNIFICANT_BITS = 6',
        replacement: 'const SIGNIFICANT_BITS = 32',
      },
    ],
    scenario: 'ageing',
    check: 'ageing-records',
    seeds: 2,
  },
  {
    name: 'alarm-outlasts-its-cause',
    bug: 'an embedded server stays read-only although it has room',
    edits: [
      {
        file: 'src/cluster/member/storage/quota-monitor.ts',
        text: 'const DISARM_FRACTION = 7 / 8',
        replacement: 'const DISARM_FRACTION = 0',
      },
    ],
    scenario: 'ageing',
    check: 'ageing-writes',
    seeds: 2,
  },
  {
    name: 'finished-queue-stays-indexed',
    bug: 'the index of a finished queue stays for ever',
    edits: [
      {
        file: 'src/storage/mvcc/queue/finished-queues.ts',
        text: '  queues.unregister(write.writer, queue)\n',
        replacement: '',
      },
    ],
    scenario: 'ageing',
    check: 'ageing-records',
    seeds: 2,
  },
  {
    name: 'put-stays-in-dead-interval',
    bug: 'ranges skip a key that was created among tombstones',
    edits: [
      {
        file: 'src/storage/mvcc/write.ts',
        text: 'deadIntervals.onCreated(record)',
        replacement: 'deadIntervals.find(record)',
      },
    ],
    test: {
      file: 'src/storage/mvcc/dead-intervals.test.ts',
      name: 'ranges agree with a model under puts, deletes, rollbacks and compactions',
    },
  },
  {
    name: 'bulk-put-stays-in-dead-interval',
    bug: 'ranges skip the keys of a bulk write among tombstones',
    edits: [
      {
        file: 'src/storage/mvcc/dead-intervals.ts',
        text: '    this.#keepOnly((other) => !this.#created.has(other))\n',
        replacement: '',
      },
    ],
    test: {
      file: 'src/storage/mvcc/dead-intervals.test.ts',
      name: 'ranges find the keys that were created among tombstones, also more than the memory can note',
    },
  },
  {
    name: 'rollback-stays-in-dead-interval',
    bug: 'ranges skip a key whose deletion was rolled back',
    edits: [
      {
        file: 'src/storage/mvcc/rollback.ts',
        text: 'deadIntervals.onCreated(record)',
        replacement: 'deadIntervals.find(record)',
      },
    ],
    test: {
      file: 'src/storage/mvcc/dead-intervals.test.ts',
      name: 'ranges agree with a model under puts, deletes, rollbacks and compactions',
    },
  },
  {
    name: 'old-range-skips-later-deletion',
    bug: 'a range at an older revision misses keys that were deleted since',
    edits: [
      {
        file: 'src/storage/mvcc/dead-intervals.ts',
        text: 'if (known.revision <= this.#revision) return known',
        replacement: 'if (known.revision > 0) return known',
      },
    ],
    test: {
      file: 'src/storage/mvcc/dead-intervals.test.ts',
      name: 'ranges agree with a model under puts, deletes, rollbacks and compactions',
    },
  },
  {
    name: 'small-history-is-compacted',
    bug: 'history is lost when other programs fill the disk',
    edits: [
      {
        file: 'src/cluster/member/storage/disk-budget.ts',
        text: 'const LARGE_HISTORY_FRACTION = 1 / 16',
        replacement: 'const LARGE_HISTORY_FRACTION = 0',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/disk-budget.test.ts',
      name: 'the budget of history is unlimited on a disk with room, and smallest on a full one',
    },
  },
  {
    name: 'learner-compacts-history',
    bug: 'the small disk of a learner, whose deploy may be undone, costs all replicas their history',
    edits: [
      {
        file: 'src/cluster/member/storage/compactor-host.ts',
        text: 'serverOf(voter) === self',
        replacement: 'serverOf(voter) !== undefined',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/unattended.long.test.ts',
      name: 'the small disk of a learner compacts no history until it votes',
    },
  },
  {
    name: 'reclaim-ignores-lagging-server',
    bug: 'reclaim succeeds although a follower still has the deleted values',
    edits: [
      {
        file: 'src/cli/cluster/reclaim.ts',
        text: 'replica.removedRevision >= revision',
        replacement: 'replica.removedRevision >= 0',
      },
    ],
    test: {
      file: 'test/docs/erasing.long.test.ts',
      name: 'reclaim fails while a follower has not applied the compaction',
    },
  },
  {
    name: 'slow-checkpoint-is-full-disk',
    bug: 'a checkpoint of over a second fails writes with disk-full',
    edits: [
      {
        file: 'src/replication/replica/requests.ts',
        text: 'const HUNG_CHECKPOINT_MS = 10_000',
        replacement: 'const HUNG_CHECKPOINT_MS = 0',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/disks.long.test.ts',
      name: 'a slow checkpoint delays writes, and is not taken for a full disk',
    },
  },
  {
    name: 'disarms-without-hysteresis',
    bug: 'the alarm is disarmed just below the quota',
    edits: [
      {
        file: 'src/cluster/member/storage/quota-monitor.ts',
        text: 'const DISARM_FRACTION = 7 / 8',
        replacement: 'const DISARM_FRACTION = 1',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/unattended.long.test.ts',
      name: 'the alarm is disarmed only once there is room, by default',
    },
  },
  {
    name: 'sweep-deletes-user-settings',
    bug: 'the sweep deletes the settings that a user gave an empty queue',
    edits: [
      {
        file: 'src/storage/mvcc/queue/finished-queues.ts',
        text: 'Object.keys(settings).every(',
        replacement: 'Object.keys(settings).some(',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/unattended.long.test.ts',
      name: 'only a queue without keys, settings and history is swept, and it works again',
    },
  },
  {
    name: 'finished-queues-hide-busy-one',
    bug: 'metrics miss a queue that became busy behind a hundred others',
    edits: [
      {
        file: 'src/storage/mvcc/queue/queue-metrics.ts',
        text: 'busy.slice(0, MAX_QUEUES)',
        replacement: 'busy.slice(0, 0)',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/unattended.long.test.ts',
      name: 'a waiting job has metrics behind a hundred finished queues, also after a restart',
    },
  },
  {
    name: 'purge-keeps-applied-entries',
    bug: 'a defragmentation leaves deleted values in the WAL',
    edits: [
      {
        file: 'src/replication/replica/maintenance/log-compaction.ts',
        text: '      released = newest\n',
        replacement: '',
      },
    ],
    test: {
      file: 'src/cluster/member/storage/unattended.long.test.ts',
      name: 'cached responses are erased after their history',
    },
  },
  {
    name: 'idle-events-subscribe-again',
    bug: 'each poll of a quiet queue subscribes to the same pending promise',
    edits: [
      {
        file: 'src/client/bullmq/events.ts',
        text: 'tail.wake = () => over.abort()',
        replacement: 'void next.then(() => over.abort(), () => over.abort())',
      },
    ],
    test: {
      file: 'src/client/bullmq/events.test.ts',
      name: 'polls of a quiet queue leave no pending promises, and the next event arrives',
    },
  },
]

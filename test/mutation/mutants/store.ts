/** Mutants in the MVCC store, its watches and the routing of reads. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const HUB = 'src/storage/mvcc/watch-hub.ts'
const DELIVERY = 'src/storage/mvcc/watch-delivery.ts'

const LARGE_RANGES = 'src/cluster/spaces/large-ranges.long.test.ts'

export const STORE_MUTANTS: readonly Mutant[] = [
  {
    name: 'range-not-pinned',
    bug: 'garbage collection does not wait for a range that is being sent',
    edits: [
      {
        file: 'src/replication/replica/maintenance/version-gc-scheduler.ts',
        text: 'nowMs() - pinnedSinceMs < MAX_PIN_MS',
        replacement: 'nowMs() - pinnedSinceMs > MAX_PIN_MS',
      },
    ],
    test: { file: LARGE_RANGES, name: 'a large range shows one revision through writes and a compaction' },
  },
  {
    name: 'range-reads-removed-versions',
    bug: 'a sliced range continues after its versions were removed, and omits keys',
    edits: [
      {
        file: 'src/storage/mvcc/sliced-range.ts',
        text: 'return this.#store.compaction.target',
        replacement: 'return Math.min(0, this.#store.compaction.target)',
      },
    ],
    test: {
      file: 'src/storage/mvcc/sliced-range.test.ts',
      name: 'a sliced range survives a compaction, but not the removal of its versions',
    },
  },
  {
    name: 'stale-read-as-linearizable',
    bug: 'a linearizable read is answered from this server’s state as it is',
    edits: [
      {
        file: 'src/cluster/member/requests/key-requests.ts',
        text: 'if (read.serializable || replica.isCurrent()) return start',
        replacement: 'if (read.serializable || deadlineMs > 0) return start',
      },
    ],
    scenario: 'kv',
    check: 'linearizable',
    seeds: 10,
  },
  {
    name: 'revision-reused',
    bug: 'a restarted server starts one revision too low',
    edits: [
      {
        file: 'src/storage/mvcc/store.ts',
        text: 'const stored = Math.max(1, newestRevision(engine, space, leftover),',
        replacement: 'const stored = Math.max(1, newestRevision(engine, space, leftover) - 1,',
      },
    ],
    scenario: 'kv',
    check: 'revisions',
    seeds: 20,
  },
  {
    name: 'revision-for-nothing',
    bug: 'a deletion that finds nothing takes a revision',
    edits: [
      {
        file: 'src/storage/mvcc/write.ts',
        text: 'return this.#count === 0 ? this.#before : this.#before + 1',
        replacement: 'return this.#before + 1',
      },
    ],
    scenario: 'watch',
    check: 'watch-order',
    seeds: 10,
  },
  {
    name: 'compare-missing-key',
    bug: 'a comparison with the value of a key that is not there holds',
    edits: [
      {
        file: 'src/storage/mvcc/compare.ts',
        text: 'compare.target !== COMPARE_TARGET.value && holds(compare, ABSENT)',
        replacement: 'compare.target === COMPARE_TARGET.value || holds(compare, ABSENT)',
      },
    ],
    scenario: 'kv',
    check: 'linearizable',
    seeds: 20,
  },
  {
    name: 'version-not-counted',
    bug: 'a change of a key does not increment its version',
    edits: [
      {
        file: 'src/storage/mvcc/write.ts',
        text: 'version: earlier === undefined ? 1 : earlier.version + 1',
        replacement: 'version: earlier === undefined ? 1 : earlier.version',
      },
    ],
    scenario: 'watch',
    check: 'watch-previous',
    seeds: 5,
  },
  {
    name: 'compaction-one-too-far',
    bug: 'compaction removes what can still be read at the compacted revision',
    edits: [
      {
        file: 'src/storage/mvcc/version-gc.ts',
        text: 'const target = underWay ? state.target : state.compacted',
        replacement: 'const target = underWay ? state.target : state.compacted + 1',
      },
    ],
    scenario: 'watch',
    check: 'watch-compacted',
    seeds: 20,
  },
  {
    name: 'key-keeps-old-lease',
    bug: 'a key that is attached to another lease stays attached to the first one as well',
    edits: [
      {
        file: 'src/storage/mvcc/rollback.ts',
        text: 'if (from !== 0n) writer.remove(attachedKey(space, from, key))',
        replacement: '',
      },
    ],
    scenario: 'lease',
    check: 'lease-keys',
    seeds: 5,
  },
  {
    name: 'watch-misses-snapshot',
    bug: 'watchers miss the changes that a received snapshot skipped',
    edits: [{ file: HUB, text: 'hub.store = next\n      markAllUnsynced(hub)', replacement: 'hub.store = next' }],
    test: {
      file: 'src/storage/mvcc/watch.test.ts',
      name: 'changes skipped by a snapshot install are delivered from history',
    },
  },
  {
    name: 'watch-ignores-filter',
    bug: 'a watch for only puts, or only deletes, receives both',
    edits: [
      {
        file: DELIVERY,
        text: 'event.main >= watcher.next && !(event.kv === undefined ? watcher.noDelete : watcher.noPut)',
        replacement: 'event.main >= watcher.next',
      },
    ],
    scenario: 'watch',
    check: 'watch-filter',
    seeds: 20,
  },
  {
    name: 'watch-progress-too-early',
    bug: 'a lagging watch is notified that it has caught up',
    edits: [
      {
        file: HUB,
        text: "watcher.state === 'synced' && fresh.length === 0 && !watcher.stream.isBlocked",
        replacement: "watcher.state !== 'over'",
      },
    ],
    test: {
      file: 'src/storage/mvcc/watch.test.ts',
      name: 'an unsynced watcher gets no progress notification',
    },
  },
  {
    name: 'watch-twice-at-the-seam',
    bug: 'a watcher that has caught up receives the last slice again',
    edits: [{ file: DELIVERY, text: 'watcher.next = through + 1', replacement: 'watcher.next = through' }],
    test: { file: 'src/storage/mvcc/watch.test.ts', name: 'history of any size is delivered in time slices' },
  },
  {
    name: 'prev-kv-of-now',
    bug: 'an event from history has the new value as its previous one',
    edits: [{ file: DELIVERY, text: 'store.valueAt(key, main - 1)', replacement: 'store.valueAt(key, main)' }],
    scenario: 'watch',
    check: 'watch-previous',
    seeds: 5,
  },
  {
    name: 'seek-position-shares-key',
    bug: 'a descending range at an old revision overwrites its cursor’s key, and repeats keys or never completes',
    edits: [{ file: 'src/storage/mvcc/key-layout.ts', text: 'new Uint8Array(newest)', replacement: 'newest.slice()' }],
    test: {
      file: 'src/storage/mvcc/reverse-range.test.ts',
      name: 'a descending range at an old revision returns each key once if the engine’s keys are Buffers, as LMDB’s are',
    },
  },
  {
    name: 'progress-before-start',
    bug: 'a watch is notified of progress from before its start revision',
    edits: [
      {
        file: 'src/api/etcd/watch-stream.ts',
        text: '[startRevision - 1, progressNotify]',
        replacement: '[0, progressNotify]',
      },
    ],
    test: {
      file: 'src/api/etcd/watch.test.ts',
      name: 'requested progress waits until every watch of the stream has started or is cancelled',
    },
  },
]

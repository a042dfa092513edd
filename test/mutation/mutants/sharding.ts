/** Mutants in sharded spaces and shard splits. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const SHARD_BOUNDS = {
  file: 'src/cluster/spaces/sharding/sharded-spaces.long.test.ts',
  name: 'a shard rejects keys outside its range',
} as const

const SPLIT = {
  file: 'src/replication/replica/spaces/splits.test.ts',
  name: 'the child ends up with the parent’s data despite writes, duplicates and restarts',
} as const
const SPLIT_OUTCOME = {
  file: 'src/replication/replica/spaces/splits.test.ts',
  name: 'of an abort and a cutover, the first in the log wins',
} as const

const PAUSES = 'src/cluster/spaces/sharding/auto-split-backoff.test.ts'
const CHOICE = 'src/replication/replica/spaces/split-point.test.ts'

const SNAPSHOTS = 'src/cluster/spaces/sharding/snapshots.long.test.ts'

const TRANSACTIONS = 'src/cluster/spaces/sharding/transactions.long.test.ts'

export const SHARDING_MUTANTS: readonly Mutant[] = [
  {
    name: 'cross-shard-begin-revives-transaction',
    bug: 'a repeated begin has the id of the first, whose commit then succeeds again',
    edits: [
      {
        file: 'src/replication/replica/spaces/intents.ts',
        text: 'const intent = primaryIntent(locks, entry.shard, txn)',
        replacement: 'const intent = primaryIntent(locks, entry.shard, txn) ?? [...locks.intents.values()].at(0)',
      },
    ],
    test: { file: TRANSACTIONS, name: 'a repeated begin or prepare does not write twice' },
  },
  {
    name: 'cross-shard-commits-unlisted-vote',
    bug: 'a repeated prepare is committed too, over a newer write',
    edits: [
      {
        file: 'src/replication/replica/spaces/intents.ts',
        text: 'decision.isCommitted && hasVoted',
        replacement: 'decision.isCommitted || hasVoted',
      },
    ],
    test: {
      file: 'src/replication/replica/spaces/intents.test.ts',
      name: 'a primary commits only the votes in its record, and presumes an abort without one',
    },
  },
  {
    name: 'cross-shard-secondary-times-out',
    bug: 'a secondary aborts an old intent that its primary then commits',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/resolver.ts',
        text: 'if (isShardGone(result)) return intents',
        replacement: 'if (isShardGone(result) || intents.length > 0) return intents',
      },
    ],
    test: { file: TRANSACTIONS, name: 'a split waits for the intents on its keys' },
  },
  {
    name: 'cross-shard-forgets-before-resolve',
    bug: 'a primary forgets a commit that a secondary has not resolved, which then presumes an abort',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/resolver.ts',
        text: 'if (open.size === 0) resolved',
        replacement: 'if (open.size >= 0) resolved',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/resolver.test.ts',
      name: 'a decision is forgotten only once every secondary has carried it out',
    },
  },
  {
    name: 'cross-shard-split-leaves-intent',
    bug: 'a split hands over keys whose intent stays in the parent',
    edits: [
      {
        file: 'src/replication/replica/spaces/cross-shard.ts',
        text: "step.type === 'give' && hasMovingIntents(state)",
        replacement: "step.type === 'drop' && hasMovingIntents(state)",
      },
    ],
    test: { file: TRANSACTIONS, name: 'a split waits for the intents on its keys' },
  },
  {
    name: 'cross-shard-read-passes-intent',
    bug: 'a read returns the old value of a key whose transaction may have committed',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/locked-requests.ts',
        text: 'afterIntentsOn(shard, [body], untilMs',
        replacement: 'afterIntentsOn(shard, [], untilMs',
      },
    ],
    test: {
      file: TRANSACTIONS,
      name: 'a client that dies before its commit leaves nothing behind, and after it everything',
    },
  },
  {
    name: 'cross-shard-snapshot-passes-intent',
    bug: 'a snapshot has a committed transaction on its primary only',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/locked-requests.ts',
        text: '? UNBOUNDED : end }]\n      return afterIntentsOn(shard, keys,',
        replacement: '? UNBOUNDED : end }]\n      return afterIntentsOn(shard, [],',
      },
    ],
    scenario: 'cross-shard',
    check: 'sum',
    seeds: 60,
  },
  {
    name: 'cross-shard-snapshot-reads-once',
    bug: 'a snapshot takes each shard’s revision at a different instant',
    edits: [
      {
        file: 'src/client/base/instant.ts',
        text: 'revision === previous[at]',
        replacement: 'revision === (previous[at] ?? revision)',
      },
    ],
    scenario: 'cross-shard',
    check: 'sum',
    seeds: 60,
  },
  {
    name: 'backup-tears-partition-key',
    bug: 'without a snapshot, a backup continues at a newer revision inside a partition key',
    edits: [
      {
        file: 'src/ops/backup/formats/sharded-space.ts',
        text: 'wholePartitions: true',
        replacement: 'wholePartitions: false',
      },
    ],
    test: { file: SNAPSHOTS, name: 'a backup is a snapshot, and says so if it is not' },
  },
  {
    name: 'split-discards-pinned-keys',
    bug: 'a parent shard deletes the moved keys while a snapshot reads them',
    edits: [
      {
        file: 'src/replication/replica/spaces/cross-shard.ts',
        text: 'return pin !== undefined && pin.revision <= revision',
        replacement: 'return false',
      },
    ],
    test: { file: SNAPSHOTS, name: 'a snapshot outlasts a split and its pin’s TTL, and closing it frees the history' },
  },
  {
    name: 'wide-token-ahead-of-reader',
    bug: 'a watch’s resume token covers events that are still buffered, so a slow reader that resumes misses changes',
    edits: [
      {
        file: 'src/client/sharded/sharded-watch.ts',
        text: 'waiting.push({ from, batch, taken })',
        replacement: 'from.next = batch.revision + 1\n        waiting.push({ from, batch, taken })',
      },
    ],
    scenario: 'sharding',
    check: 'watch',
    seeds: 5,
  },
  {
    name: 'cut-changes-from-last-page',
    bug: 'a child shard gets only the changes since its last page, and keeps stale values from earlier pages',
    edits: [
      {
        file: 'src/replication/replica/spaces/split-steps.ts',
        text: 'const first = (splits.running?.since ?? 0) + 1',
        replacement: 'const first = store.revision + 1',
      },
    ],
    test: SPLIT,
  },
  {
    name: 'cut-removes-old-versions',
    bug: 'a parent shard forgets a deletion during a split, and the key survives in the child',
    edits: [
      {
        file: 'src/replication/replica/spaces/splits.ts',
        text: "return running !== undefined || receiving !== undefined || handoffs.some(({ phase }) => phase === 'closed')",
        replacement: "return running === undefined && handoffs.some(({ phase }) => phase === 'closed')",
      },
    ],
    test: SPLIT,
  },
  {
    name: 'cut-dropped-after-give',
    bug: 'a split is aborted after the keys were handed over, so no shard has them',
    edits: [
      {
        file: 'src/replication/replica/spaces/splits.ts',
        text: 'if (running?.child === entry.child) return { highest, handoffs }',
        replacement: 'if (highest === entry.child) return { highest, handoffs: [] }',
      },
    ],
    test: SPLIT_OUTCOME,
  },
  {
    name: 'cut-discards-before-open',
    bug: 'a parent shard deletes keys before the child is open',
    edits: [
      {
        file: 'src/replication/replica/spaces/splits.ts',
        text: "return withPhase(splits, entry, 'given', 'discarded')",
        replacement: "return withPhase(splits, entry, 'closed', 'discarded')",
      },
    ],
    test: SPLIT_OUTCOME,
  },
  {
    name: 'cut-refuses-repeated-writes',
    bug: 'the retry of a write that took effect before a split is refused, and the client writes again',
    edits: [
      {
        file: 'src/replication/replica/apply/apply-command.ts',
        text: '    if (earlier !== undefined) {',
        replacement:
          '    const asked = operationOf(command)\n    const { bounds, splits } = state\n    const isHere = bounds === undefined || !asked.ok || checkWriteInShard({ bounds, splits }, asked.value) === undefined\n    if (earlier !== undefined && isHere) {',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/splits.long.test.ts',
      name: 'a write retried after a split gets its original response',
    },
  },
  {
    name: 'cut-unseen-by-long-reads',
    bug: 'a read that began before a split reports keys as missing, because the parent has deleted them',
    edits: [
      {
        file: 'src/cluster/member/requests/read-scheduler.ts',
        text: 'bounds === undefined ? undefined : checkReadInShard({ bounds, splits }, job.read.request)',
        replacement:
          'bounds === undefined || job.isLong ? undefined : checkReadInShard({ bounds, splits }, job.read.request)',
      },
    ],
    test: {
      file: 'src/cluster/member/requests/key-requests.test.ts',
      name: 'a long read fails if a split moves some of its keys',
    },
  },
  {
    name: 'wide-part-writes-anything',
    bug: 'a shard accepts writes to keys of another shard, where no read finds them',
    edits: [
      {
        file: 'src/replication/replica/apply/apply-command.ts',
        text: 'bounds !== undefined && store.isWhole()',
        replacement: 'bounds !== undefined && !store.isWhole()',
      },
    ],
    test: SHARD_BOUNDS,
  },
  {
    name: 'wide-part-reads-anything',
    bug: 'a shard reports keys as missing, although another shard has them',
    edits: [
      {
        file: 'src/cluster/member/requests/read-scheduler.ts',
        text: 'bounds === undefined ? undefined : checkReadInShard({ bounds, splits }, job.read.request)',
        replacement:
          'bounds !== undefined ? undefined : checkReadInShard({ bounds: bounds as never, splits }, job.read.request)',
      },
    ],
    test: SHARD_BOUNDS,
  },
  {
    name: 'wide-transaction-over-folders',
    bug: 'a transaction over two partition keys works while one shard has both, and fails after a split',
    edits: [
      {
        file: 'src/protocol/wire/partition-keys.ts',
        text: 'if (!equalBytes(partitionKeyOf(key), partitionKey)) return false',
        replacement: 'if (!equalBytes(partitionKeyOf(key), partitionKey)) return true',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/sharded-spaces.long.test.ts',
      name: 'a transaction is limited to one partition key, even within one shard',
    },
  },
  {
    name: 'wide-scan-repeats-last-key',
    bug: 'a scan that resumes in a shard reads the last key again',
    edits: [
      {
        file: 'src/client/sharded/sharded-scan.ts',
        text: 'else key = done.rangeEnd',
        replacement: 'else key = done.key',
      },
    ],
    test: {
      file: 'src/client/sharded/sharded-scan.test.ts',
      name: 'a scan resumes after its last key on a compaction or split',
    },
  },
  {
    name: 'wide-token-repeats',
    bug: 'a watch that resumes from a token delivers the last changes again',
    edits: [
      {
        file: 'src/client/sharded/sharded-watch.ts',
        text: 'first.from.next = first.batch.revision + 1',
        replacement: 'first.from.next = first.batch.revision',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/sharded-watches.long.test.ts',
      name: 'a watch delivers the changes of all shards, and resumes from its token',
    },
  },
  {
    name: 'wide-child-watched-too-late',
    bug: 'a watch resumes in the child shard at the revision that the parent has reached',
    edits: [
      {
        file: 'src/client/sharded/sharded-watch.ts',
        text: 'isNew ? undefined : revision + 1',
        replacement: 'isNew ? undefined : Math.max(next, revision + 1)',
      },
    ],
    test: {
      file: 'src/client/sharded/redirects.test.ts',
      name: 'a watch delivers each change once and in order across splits',
    },
  },
  {
    name: 'wide-refusal-doubted',
    bug: 'a write whose first response was lost fails if its key has moved, although no shard has applied it',
    edits: [
      {
        file: 'src/client/rpc/attempts.ts',
        text: "last.code === 'part-moved' && isRepeatable",
        replacement: "last.code === 'part-moved' && !isRepeatable",
      },
    ],
    test: {
      file: 'src/client/sharded/redirects.test.ts',
      name: 'a write with a lost response is retried on the same shard, and moves only if rejected there',
    },
  },
  {
    name: 'growth-cuts-what-is-left',
    bug: 'after a split has directed all new keys to the child, the parent is split repeatedly',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/auto-split.ts',
        text: 'const isIdle = !isGrowing && sizeBytes < limitBytes * IDLE_FACTOR',
        replacement: 'const isIdle = !isGrowing && sizeBytes < limitBytes',
      },
    ],
    test: { file: PAUSES, name: 'a large shard is split once, and not again until it has grown' },
  },
  {
    name: 'growth-stops-when-full',
    bug: 'a full shard is not split, although only that frees space',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/auto-split.ts',
        text: 'if (replica.alarms().some(({ alarm }) => alarm === ALARM_TYPE.corrupt)) continue',
        replacement: 'if (replica.alarms().some(({ alarm }) => alarm > 0)) continue',
      },
    ],
    test: { file: PAUSES, name: 'a shard is split under NOSPACE, but not under CORRUPT' },
  },
  {
    name: 'growth-asks-without-pause',
    bug: 'a shard that cannot be split now requests it every second',
    edits: [
      {
        file: 'src/cluster/spaces/sharding/auto-split.ts',
        text: 'splitState.untilMs = nowMs() + jitteredBackoffMs',
        replacement: 'splitState.untilMs = nowMs() + 0 * jitteredBackoffMs',
      },
    ],
    test: { file: PAUSES, name: 'rejected splits are retried with growing backoff' },
  },
  {
    name: 'growth-copies-what-stays',
    bug: 'a shard whose keys are dates is split in the middle, so half of it is copied and the next split comes as soon',
    edits: [
      {
        file: 'src/replication/replica/spaces/split-point.ts',
        text: 'if (end !== undefined && end.share >= TAIL_FRACTION)',
        replacement: 'if (end !== undefined && end.share > 1)',
      },
    ],
    test: { file: CHOICE, name: 'a shard is split near its end if most new keys are appended there' },
  },
  {
    name: 'load-cut-follows-writes',
    bug: 'a shard is split for its write load although the load only moves to the child',
    edits: [
      {
        file: 'src/replication/replica/spaces/split-point.ts',
        text: 'dividesLoad(partitionKeys.slice(0, half), candidate) &&\n      dividesLoad(partitionKeys.slice(half), candidate)',
        replacement: 'dividesLoad(partitionKeys, candidate)',
      },
    ],
    test: {
      file: CHOICE,
      name: 'a shard is not split for load if one partition key dominates or the hot spot moves',
    },
  },
  {
    name: 'growth-fails-writers',
    bug: 'writes to a shard that is being split fail instead of waiting for space',
    edits: [{ file: 'src/client/rpc/classify-error.ts', text: "  'part-full',\n", replacement: '' }],
    test: {
      file: 'src/cluster/spaces/sharding/auto-split.long.test.ts',
      name: 'writes that outpace a split wait for it',
    },
  },
  {
    name: 'growth-stops-all-writes',
    bug: 'a full shard also rejects smaller values, so clients cannot free space with them',
    edits: [
      {
        file: 'src/cluster/member/storage/shard-quota.ts',
        text: 'else if (grows()) waitOrReject(growingWrites)',
        replacement: 'else if (grows !== undefined) waitOrReject(growingWrites)',
      },
      {
        file: 'src/cluster/member/storage/shard-quota.ts',
        text: '&& !grows())',
        replacement: '&& grows === undefined)',
      },
    ],
    test: {
      file: 'src/cluster/spaces/sharding/auto-split.long.test.ts',
      name: 'a full partition key rejects only growing writes, and at once',
    },
  },
]

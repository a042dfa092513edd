/** Mutants in the write-ahead log and its use of the disk. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const SCAN = 'src/storage/wal/scan.ts'

export const WAL_MUTANTS: readonly Mutant[] = [
  {
    name: 'ack-before-fdatasync',
    bug: 'batches are acknowledged that are written and not synced',
    edits: [
      {
        file: 'src/storage/wal/writer.ts',
        text: 'disk.open(path, { create: true, durable: true }',
        replacement: 'disk.open(path, { create: true, durable: false }',
      },
      {
        file: 'src/storage/wal/open.ts',
        text: '{ create: false, durable: true }',
        replacement: '{ create: false, durable: false }',
      },
    ],
    scenario: 'kv',
    check: 'starts',
    seeds: 20,
  },
  {
    name: 'newest-segment-not-missed',
    bug: 'a log that has lost its newest segment counts as intact',
    edits: [
      {
        file: 'src/storage/wal/recovery.ts',
        text: 'this.noted > (this.numbers.at(-1) ?? 0)',
        replacement: 'this.noted < 0',
      },
    ],
    scenario: 'bootstrap-crashes',
    check: 'raft durability',
    seeds: 20,
  },
  {
    name: 'full-disk-acknowledged',
    bug: 'a batch that failed on a full disk is acknowledged',
    edits: [
      {
        file: 'src/storage/wal/log.ts',
        text: "if (outcome === 'full') this.hold(items)\n        else this.durable",
        replacement: 'this.durable',
      },
    ],
    scenario: 'dense-faults',
    check: 'starts',
    seeds: 10,
  },
  {
    name: 'refused-batch-left',
    bug: 'a partial write on a full disk stays at the end of a finished segment, and counts as the next batch',
    edits: [
      {
        file: 'src/storage/wal/writer.ts',
        text: 'if (this.refused !== undefined)\n      return this.truncateFailedBatch',
        replacement: 'if (this.refused !== undefined && segment.number < 0) return this.truncateFailedBatch',
      },
    ],
    test: {
      file: 'src/storage/wal/disk-full.test.ts',
      name: 'a failed compaction at the end of a segment is not mistaken for the next batch',
    },
  },
  {
    name: 'append-overtakes-read',
    bug: 'a read of the log that an append overtakes reports corruption',
    edits: [
      {
        file: 'src/storage/wal/read-entries.ts',
        text: 'if (!read.ok) return done(read)\n      for (const entry of read.value) {\n        if (entry.index < next || entry.index > last) continue',
        replacement:
          'if (!read.ok) return done(read)\n      const last = Math.min(extent.last, through)\n      for (const entry of read.value) {\n        if (entry.index < next || entry.index > last) continue',
      },
    ],
    test: { file: 'src/storage/wal/log.long.test.ts', name: 'a read concurrent with an append finds every entry' },
  },
  {
    name: 'relocated-extents-not-joined',
    bug: 'a batch of the cleaner is read once for each of its records',
    edits: [
      {
        file: 'src/storage/wal/group-log.ts',
        text: 'return isSameBatch &&',
        replacement: 'return !isSameBatch && isSameBatch &&',
      },
    ],
    test: {
      file: 'src/storage/wal/compaction.long.test.ts',
      name: 'consecutive entries that were relocated together are read together',
    },
  },
  {
    name: 'relocated-extents-unbounded',
    bug: 'each relocation joins more entries into one batch',
    edits: [
      {
        file: 'src/storage/wal/group-log.ts',
        text: ' && left.liveBytes + right.liveBytes <= MAX_EXTENT_BYTES',
        replacement: '',
      },
    ],
    test: {
      file: 'src/storage/wal/group-log.test.ts',
      name: 'a joined extent stays small, so that relocation does not write ever larger batches',
    },
  },
  {
    name: 'appends-of-batch-not-joined',
    bug: 'a large batch is read once for each of its appends',
    edits: [
      {
        file: 'src/storage/wal/group-log.ts',
        text: '(fitsInBatch || endOffset',
        replacement: '((fitsInBatch && !fitsInBatch) || endOffset',
      },
    ],
    test: { file: 'src/storage/wal/stats.test.ts', name: 'appends that share a large batch are read together' },
  },
  {
    name: 'extent-retains-batch',
    bug: 'the read of an extent returns all entries of its batch',
    edits: [
      {
        file: 'src/storage/wal/read-entries.ts',
        text: 'index >= extent.first && index <= extent.last',
        replacement: 'index > 0',
      },
    ],
    test: {
      file: 'src/storage/wal/compaction.long.test.ts',
      name: 'a relocated entry does not retain the others of its batch',
    },
  },
  {
    name: 'checksum-ignored',
    bug: 'a batch whose payload is torn is accepted as valid',
    edits: [
      {
        file: SCAN,
        text: 'return this.world.checksum(payload) === header.payloadCrc ? { header, payload } : undefined',
        replacement: 'return { header, payload }',
      },
    ],
    test: {
      file: 'src/storage/wal/recovery.test.ts',
      name: 'a corrupt last batch without a sync marker is a torn tail, which is truncated',
    },
  },
  {
    name: 'torn-tail-cut-too-far',
    bug: 'the last valid batch is truncated together with a torn tail',
    edits: [
      {
        file: 'src/storage/wal/open.ts',
        text: 'file.truncate(last.endBytes, (cut) => {\n    if (!cut.ok) return done(cut)',
        replacement:
          'file.truncate(rewrite.offset, (cut) => {\n    if (!cut.ok || rewrite.offset > 0) return done(cut)',
      },
    ],
    test: {
      file: 'src/storage/wal/recovery.test.ts',
      name: 'a corrupt last batch without a sync marker is a torn tail, which is truncated',
    },
  },
  {
    name: 'damage-cut',
    bug: 'corruption of data that was known to be durable is truncated like a torn tail',
    edits: [
      {
        file: 'src/storage/wal/recovery.ts',
        text: 'if (end.witnessed > chained) return this.refuse(end.number, end.offset, lost(end.witnessed))',
        replacement: '',
      },
    ],
    test: {
      file: 'src/storage/wal/recovery.test.ts',
      name: 'corruption of any earlier batch is rejected with file and offset',
    },
  },
  {
    name: 'last-batch-not-rewritten',
    bug: 'recovery reports a last batch that may never have been synced',
    edits: [
      {
        file: 'src/storage/wal/open.ts',
        text: 'if (!isTorn) return settle()',
        replacement: 'if (!isTorn) return done(ok())',
      },
    ],
    test: {
      file: 'src/storage/wal/log.long.test.ts',
      name: 'after a failed sync, recovery makes data from the page cache durable before reporting it',
    },
  },
  {
    name: 'compaction-beyond-durable',
    bug: 'the log is compacted up to what is applied, and not up to what the engine has on disk',
    edits: [
      {
        file: 'src/replication/replica/apply/applier.ts',
        text: 'const durableIndex = environment.engine.durableIndex(options.group)',
        replacement: 'const durableIndex = state.appliedIndex + options.keepEntries',
      },
    ],
    scenario: 'kv',
    check: 'invariant compacts-only-checkpointed',
    seeds: 20,
  },
  {
    name: 'recovered-log-not-compacted',
    bug: 'a server that restarts often never compacts its Raft log',
    edits: [
      {
        file: 'src/replication/replica/maintenance/log-compaction.ts',
        text: 'start.snapshot.index > 2 * keepEntries',
        replacement: 'start.snapshot.index > Infinity',
      },
    ],
    test: {
      file: 'src/cluster/member/groups/frequent-restarts.long.test.ts',
      name: 'servers that restart often compact their logs',
    },
  },
  {
    name: 'relocation-pins-segment',
    bug: 'the compacted head of a relocated extent pins its WAL segment',
    edits: [
      {
        file: 'src/storage/wal/group-log.ts',
        text: 'this.firstLive(extent) < first',
        replacement: 'extent.first < first',
      },
    ],
    test: {
      file: 'src/storage/wal/compaction.long.test.ts',
      name: 'a batch that is compacted in part does not pin its segment',
    },
  },
  {
    name: 'truncation-pins-segment',
    bug: 'the compacted head of a truncated extent pins its WAL segment',
    edits: [
      {
        file: 'src/storage/wal/group-log.ts',
        text: 'this.firstLive(this.extents.at(-1) as Extent)',
        replacement: '(this.extents.at(-1) as Extent).first',
      },
    ],
    test: {
      file: 'src/storage/wal/compaction.long.test.ts',
      name: 'a batch that is compacted in part does not pin its segment',
    },
  },
  {
    name: 'wal-cleaning-not-retried',
    bug: 'one read error stops WAL cleaning until a restart',
    edits: [{ file: 'src/storage/wal/retry.ts', text: '      timer = undefined\n', replacement: '' }],
    test: { file: 'test/integration/failing-tasks.long.test.ts', name: 'WAL cleaning resumes after a read error' },
  },
]

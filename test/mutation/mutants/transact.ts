/** Bugs in the guards of transaction functions, and of a handler's reads. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const testIn = (file: string) => (name: string) => ({ file: `src/client/${file}.test.ts`, name })
const inFunctions = testIn('keys/transact/transact.long')
const inOutages = testIn('keys/transact/outages.long')
const inJobs = testIn('queue/worker/job-data.long')

const ANOMALIES = testIn('keys/transact/anomalies')('a strong space has no isolation anomaly')
const VALIDATED = inFunctions('a result or an error from known values is validated')
const ACROSS = inFunctions('across partition keys, no inconsistent read reaches the caller')
const MISUSE = inFunctions('misuse is refused, and writes nothing')
const EARLIER = inJobs('a handler’s calls follow the writes that earlier jobs returned')

const edit = (file: string, text: string, replacement: string) => [{ file: `src/client/${file}`, text, replacement }]

export const TRANSACT_MUTANTS: readonly Mutant[] = [
  {
    name: 'transact-ignores-missing-keys',
    bug: 'a key that was read as missing may be created before the commit',
    edits: edit(
      'keys/transact/read-set.ts',
      '[...this.keys.values(), ...inRanges]',
      '[...this.keys.values(), ...inRanges].filter(({ modRevision }) => modRevision > 0)',
    ),
    test: ANOMALIES,
  },
  {
    name: 'transact-ignores-insertions',
    bug: 'a key may be inserted into a range that was read',
    edits: edit('keys/transact/read-set.ts', 'this.#revision + 1', 'this.#revision + 1_000'),
    test: ANOMALIES,
  },
  {
    name: 'transact-ignores-deletions',
    bug: 'a key may be deleted from a range that was read',
    edits: edit('keys/transact/read-set.ts', '({ found }) => found)', '({ found }) => found.slice(0, 0))'),
    test: ANOMALIES,
  },
  {
    name: 'transact-reads-the-latest',
    bug: 'each read sees another revision',
    edits: edit('keys/transact/read-set.ts', 'send(this.#revision)', 'send(0)'),
    test: ANOMALIES,
  },
  {
    name: 'transact-trusts-known-values',
    bug: 'a result that rests on a stale value reaches the caller',
    edits: edit('keys/transact/read-set.ts', 'return !this.#hasUnconfirmed && (', 'return ('),
    test: VALIDATED,
  },
  {
    name: 'transact-trusts-errors',
    bug: 'an error that rests on a stale value reaches the caller',
    edits: edit(
      'keys/transact/transact.ts',
      '(await reads.validate())',
      "(outcome.type === 'threw' || (await reads.validate()))",
    ),
    test: VALIDATED,
  },
  {
    name: 'transact-trusts-reads-across-shards',
    bug: 'reads of two shards at different instants count as a snapshot',
    edits: edit('keys/transact/read-set.ts', 'this.#requests <= 1', 'this.#requests >= 0'),
    test: ACROSS,
  },
  {
    name: 'transact-misses-an-intent',
    bug: 'a second read misses an acknowledged transaction across shards',
    edits: edit('sharded/transact-stores.ts', 'partition.length < 2', 'partition.length > 0'),
    test: inOutages('a later read sees a transaction across shards that its shard has yet to apply'),
  },
  {
    name: 'transact-mixes-revisions-of-shards',
    bug: 'one shard is read at the revision of another',
    edits: edit(
      'sharded/transact-stores.ts',
      'rejectCrossPartition(intervals)',
      'rejectCrossPartition(intervals.slice(-1))',
    ),
    test: ACROSS,
  },
  {
    name: 'transact-accepts-a-caught-outage',
    bug: 'a run counts although one of its reads has failed',
    edits: edit(
      'keys/transact/transact.ts',
      'reads.outage !== undefined',
      "reads.outage !== undefined && outcome.type === 'threw'",
    ),
    test: inFunctions('a compacted read voids the run, even if the function catches it'),
  },
  {
    name: 'transact-repeats-an-unknown-outcome',
    bug: 'a function commits twice after a lost response',
    edits: edit(
      'keys/transact/transact.ts',
      'if (error.retryable)',
      "if (error.retryable || error.code === 'outcome-unknown')",
    ),
    test: inOutages('an unknown outcome runs no function again'),
  },
  {
    name: 'transact-never-rests',
    bug: 'one client keeps a hot key for ever',
    edits: edit('keys/transact/key-locks.ts', 'lock.users > 1', 'lock.users < 0'),
    test: inOutages('a client’s updates starve no other client'),
  },
  {
    name: 'transact-keeps-its-turn',
    bug: 'a hung function blocks its keys',
    edits: edit('keys/transact/transact.ts', 'setTimer(this.#holdMs,', 'setTimer(100 * this.#holdMs,'),
    test: inFunctions('a hung or nested function does not block the others'),
  },
  {
    name: 'transact-takes-no-turns',
    bug: 'functions of one client collide on a hot key',
    edits: edit('keys/transact/key-locks.ts', 'ahead.length === 0', 'ahead.length >= 0'),
    test: inFunctions('a hot key costs one request per function, and spread keys share theirs'),
  },
  {
    name: 'transact-spans-spaces',
    bug: 'a view of another space reads this one',
    edits: edit('keys/transact/run.ts', 'origin === this.#space', "origin !== ''"),
    test: MISUSE,
  },
  {
    name: 'transact-outlives-its-function',
    bug: 'a late tx.do is dropped in silence',
    edits: edit('keys/transact/run.ts', 'this.#isOver = true', 'this.#isOver = false'),
    test: MISUSE,
  },
  {
    name: 'transact-leaves-reads-behind',
    bug: 'a function commits before the writes that follow its reads',
    edits: edit('keys/transact/run.ts', 'this.#pendingReads > 0', 'this.#pendingReads < 0'),
    test: MISUSE,
  },
  {
    name: 'transact-update-trusts-known-values',
    bug: 'update declines because of a stale value',
    edits: edit(
      'watches/update.ts',
      'next.modRevision !== assumed.modRevision',
      'next.modRevision < assumed.modRevision',
    ),
    test: inFunctions('an update that writes nothing validates a known value'),
  },
  {
    name: 'transact-job-ignores-its-reads',
    bug: 'job.transact loses updates',
    edits: edit('queue/commit/completion.ts', '.if(...condition.compares)', '.if()'),
    test: inJobs('job.transact keeps its group’s slot, and stores the last run’s value'),
  },
  {
    name: 'transact-job-completes-early',
    bug: 'a job completes without a job.transact that was not awaited',
    edits: edit(
      'queue/worker/slot.ts',
      'while (attempt.awaitTransaction !== undefined) await attempt.awaitTransaction()',
      'void attempt.awaitTransaction?.().catch(() => undefined)',
    ),
    test: inJobs('a job waits for a job.transact that is not awaited, and fails with it'),
  },
  {
    name: 'transact-job-misses-earlier-writes',
    bug: 'a prefetched job does not read what the one before it returned',
    edits: edit('keys/deferred-writes.ts', 'earlier.length === 0', 'earlier.length >= 0'),
    test: EARLIER,
  },
  {
    name: 'transact-job-overtakes-earlier-writes',
    bug: 'job.complete commits before what an earlier job returned',
    edits: edit('queue/commit/committer.ts', 'await earlierJobs', 'void earlierJobs'),
    test: EARLIER,
  },
  {
    name: 'transact-compares-nothing',
    bug: 'a function commits although what it read has changed',
    edits: edit('keys/transact/transact.ts', 'reads.compares()', 'reads.compares().slice(0, 0)'),
    scenario: 'append',
    check: 'serializable',
    seeds: 4,
  },
  {
    name: 'pipeline-trusts-uncommitted-value',
    bug: 'a commit does not compare the uncommitted value that it has read',
    edits: [
      {
        file: 'src/client/keys/transact/read-set.ts',
        text: 'return hasValueWithoutLease(key, value)',
        replacement: 'return []',
      },
    ],
    test: {
      file: 'src/client/keys/transact/transact.long.test.ts',
      name: 'no function commits, returns or throws on a value that was never committed',
    },
  },
  {
    name: 'pipeline-never-releases-early',
    bug: 'commits on a hot key wait for each other',
    edits: [
      { file: 'src/client/keys/transact/key-locks.ts', text: 'users > 1 && commits > 0', replacement: 'users < 0' },
    ],
    test: {
      file: 'src/client/keys/transact/transact.long.test.ts',
      name: 'commits on a hot key are pipelined, each with a revision of its own',
    },
  },
  {
    name: 'pipeline-never-rests',
    bug: 'a pipeline leaves other clients no gap',
    edits: [
      {
        file: 'src/client/keys/transact/key-locks.ts',
        text: ' && streak.length + pipeline.size + 1 < commitsPerRest',
        replacement: '',
      },
    ],
    test: {
      file: 'src/client/keys/transact/key-locks.test.ts',
      name: 'the commit that ends a streak is not pipelined, so the key rests behind it',
    },
  },
  {
    name: 'pipeline-rests-half-the-time',
    bug: 'a hot key rests after every few round trips of a pipeline',
    edits: [
      { file: 'src/client/keys/transact/key-locks.ts', text: 'Math.max(1, lock.pipeline.size)', replacement: '1' },
    ],
    test: {
      file: 'src/client/keys/transact/key-locks.test.ts',
      name: 'quick commits that share a round trip lengthen a streak as one, up to four of them',
    },
  },
  {
    name: 'pipeline-drops-lease',
    bug: 'a commit on an uncommitted value removes the lease of an equal one',
    edits: [
      {
        file: 'src/client/keys/transact/read-set.ts',
        text: 'return hasValueWithoutLease(key, value)',
        replacement: 'return hasValueWithoutLease(key, value).slice(0, 1)',
      },
    ],
    test: {
      file: 'src/client/keys/transact/run.test.ts',
      name: 'a run on an uncommitted write commits only over exactly that state',
    },
  },
  {
    name: 'update-overtakes-pipeline',
    bug: 'an update starts from a value that commits in flight replace',
    edits: [{ file: 'src/client/watches/update.ts', text: '.then(async () => locks.drained())', replacement: '' }],
    test: {
      file: 'src/client/keys/transact/transact.long.test.ts',
      name: 'an update waits for the pipelined commits on its key',
    },
  },
]

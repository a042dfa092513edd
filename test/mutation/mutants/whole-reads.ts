/** Bugs in what a read returns, in what a commit skips, and in a process that Skein shares. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const testIn = (file: string) => (name: string) => ({ file: `${file}.test.ts`, name })
const inBytes = testIn('src/client/own-bytes')
const inJobs = testIn('src/client/queue/worker/job-data.long')
const inCommits = testIn('src/client/queue/producer/whole-commits')

const OWN = inBytes('keys and values that leave as bytes have buffers of their own')
const EARLIER = inJobs('a handler’s calls follow the writes that earlier jobs returned')
const UNCANCELLED = inCommits('a transaction that cannot cancel a job writes nothing')
const NO_LIST = testIn('test/integration/second-lmdb.long')(
  'an embedded server that reads locally publishes no list of LMDB environments',
)

const edit = (file: string, text: string, replacement: string) => [{ file: `src/${file}.ts`, text, replacement }]

export const WHOLE_READ_MUTANTS: readonly Mutant[] = [
  {
    name: 'pairs-share-their-response',
    bug: 'the keys and values of a response are views of one buffer',
    edits: edit('protocol/etcd/protobuf-message', 'decoder(true)', 'decoder(false)'),
    test: OWN,
  },
  {
    name: 'local-gets-share-a-pool',
    bug: 'the values of separate local gets are views of one buffer',
    edits: edit('client/keys/key-calls', 'ownKeyValue(local.found[0])', 'local.found[0]'),
    test: testIn('test/integration/local-reads.long')('the bytes of local reads have buffers of their own'),
  },
  {
    name: 'codec-gets-shared-bytes',
    bug: 'a handler that streams its payload empties the job',
    edits: edit('client/base/codec', 'raw : new Uint8Array(raw)', 'raw : raw'),
    test: inBytes('a job whose payload was transferred is retried with it'),
  },
  {
    name: 'function-reads-before-flush',
    bug: 'a transaction function fixes its revision before an earlier job’s writes have committed',
    edits: edit(
      'client/keys/transact/read-set',
      'this.#revision === 0 ? this.#store.before',
      'this.#revision < 0 ? this.#store.before',
    ),
    test: EARLIER,
  },
  {
    name: 'get-many-reads-before-flush',
    bug: 'the later requests of getMany miss an earlier job’s writes',
    edits: edit('client/watches/views', 'keys.length > MAX_OPERATIONS', 'keys.length < 0'),
    test: EARLIER,
  },
  {
    name: 'include-reads-before-flush',
    bug: 'an included record lacks an earlier job’s write',
    edits: edit('client/tables/reading', 'if (included.length > 0) await', 'if (included.length < 0) await'),
    test: inJobs('a handler’s include and history have the writes that earlier jobs returned'),
  },
  {
    name: 'run-mixes-assumed-and-stored',
    bug: 'a run on assumed values reads other keys from a store that lacks them',
    edits: [
      ...edit('client/keys/transact/read-set', '    await drained()\n', ''),
      ...edit('client/keys/transact/read-set', '!isConfirmedBy(assumed, state)', 'assumed === state'),
    ],
    test: testIn('src/client/keys/transact/run')(
      'a run commits only where it would have read the same, and has then its net effect',
    ),
  },
  {
    name: 'assumed-value-not-compared',
    bug: 'a pipelined value counts as confirmed, whatever the store has',
    edits: edit(
      'client/keys/transact/read-set',
      'equalBytes(stored.value, assumed.value ?? EMPTY)',
      'equalBytes(EMPTY, EMPTY)',
    ),
    test: testIn('src/client/keys/transact/run')(
      'a run on a pipelined value reads no other key, once the store has another value',
    ),
  },
  {
    name: 'watches-share-previous-value',
    bug: 'two watches of a key get views of one buffer as its previous value',
    edits: edit('client/watches/watch', '{ prevKv: ownKeyValue(prevKv) }', '{ prevKv }'),
    test: inBytes('two watches of a key share no previous value'),
  },
  {
    name: 'run-assumes-half-a-commit',
    bug: 'a run gets a hot key as another client has left it, and that commit’s other key from before',
    edits: edit('client/keys/transact/transact', 'if (isConsistent) return', 'if (isConsistent || isStale) return'),
    scenario: 'ledger',
    check: 'opacity',
    seeds: 4,
  },
  {
    name: 'commit-skips-cancelling-a-run',
    bug: 'a transaction commits without its cancellation of a run',
    edits: edit('client/queue/producer/cancel', 'if (hasBegun(results[0]))', "if (id === '')"),
    test: UNCANCELLED,
  },
  {
    name: 'push-after-spared-job-dropped',
    bug: 'a transaction that cancels an active job and pushes it again does neither',
    edits: edit('client/queue/producer/job-sequence', "state.worker !== 'none'\n", "state.worker === 'paused'\n"),
    test: UNCANCELLED,
  },
  {
    name: 'operation-ignores-options',
    bug: 'op.cancel ignores active',
    edits: edit('client/base/unknown-options', 'given[count]', 'given[count + 1]'),
    test: inCommits('an operation refuses an option that it would ignore'),
  },
  {
    name: 'results-kept-for-minutes',
    bug: 'keepResult takes 6m for minutes',
    edits: edit(
      'client/base/durations',
      "refuseIfMonths('keepResult', fields['keepResult'])",
      "refuseIfMonths('', '')",
    ),
    test: inCommits('a retention with a lone m is refused, and one in minutes is returned as such'),
  },
  {
    name: 'loop-timer-counts-stalls',
    bug: 'four stalls of the event loop use up a timeout',
    edits: edit('platform/world/loop-timer', 'wasBlocked ? LATE_SHARE : share', 'share'),
    test: testIn('src/platform/world/loop-timer')('a loop timer has most of its time left after four stalls'),
  },
  {
    name: 'lmdb-list-published',
    bug: 'another copy of lmdb overwrites the list by which local reads find the server’s environment',
    edits: edit('server/embedded/node/thread', 'protectLmdbList(message.lmdbList)', 'protectLmdbList(undefined)'),
    test: NO_LIST,
  },
  {
    name: 'newcomer-replays-history',
    bug: 'a new member replays a bulk load from the log',
    edits: edit('raft/replication', 'prevIndex === 0 &&', 'prevIndex < 0 &&'),
    test: testIn('test/integration/growth.long')(
      'a newcomer installs a snapshot in place of a long log that is complete',
    ),
  },
]

/** Bugs in transaction functions, steps and deploy guards that their quick model tests must find. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const testIn = (file: string, name: string) => ({ file: `src/${file}.test.ts`, name })

const RUN = testIn(
  'client/keys/transact/run',
  'a run commits only where it would have read the same, and has then its net effect',
)
const CONCURRENT = testIn(
  'client/keys/transact/model',
  'concurrent functions are strictly serializable, and commit at most once',
)
const ENTRY_POINTS = testIn('client/keys/transact/stores', 'the functions of clients, jobs and steps are serializable')
const CALLS = testIn('client/queue/steps/model', 'each call of a workflow runs as often as promised, and on time')
const TURNS = testIn(
  'client/queue/steps/run-order',
  'each turn does the most urgent thing that a replay and the rival waits allow',
)
const SWEEP = testIn(
  'client/queue/steps/removal',
  'the sweep deletes a run only if no job names it, even at the last moment',
)
const CANCELLATION = testIn(
  'client/queue/steps/removal',
  'a cancellation removes all descendants but the dead, and nothing else',
)
const RISK = testIn('cluster/placement/risk-model', 'the loss and the repair of a replica set follow from its servers')
const STOP = testIn('server/data-risks', 'a stop counts on no newcomer, and on no peer that is stopping too')
const BACKFILL = testIn(
  'server/backfill',
  'a new server is ready once no data is missing, or the rest has long had no source',
)
const DISCOVERY = testIn(
  'cluster/member/members/discovery',
  'only an empty founder stops for another cluster, and a server is unready while the evidence lasts',
)
const MARKS = testIn(
  'cluster/member/members/lineage-tracker',
  'a restart has every announced mark, and an earlier copy lacks the later ones',
)
const REPLACEMENT = testIn(
  'server/embedded/replace-lost-disk',
  'a member is replaced only if it is gone, and reachable servers have all its data',
)

const edit = (file: string, text: string, replacement: string) => [{ file: `src/${file}`, text, replacement }]

export const MODEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'transact-short-page-ends-at-last-key',
    bug: 'a key may be inserted behind a page that has not reached its limit',
    edits: edit('client/keys/transact/read-set.ts', 'pairs.length === limit ?', 'limit !== Infinity ?'),
    test: RUN,
  },
  {
    name: 'transact-range-hides-assumed-version',
    bug: 'a range’s compare of a key replaces that of its state at another revision',
    edits: edit('client/keys/transact/read-set.ts', '`${read.modRevision} ${latin1(read.key)}`', 'latin1(read.key)'),
    test: { ...RUN, name: 'a range does not replace the compare of a key that was checked at another revision' },
  },
  {
    name: 'transact-assumed-states-pass-for-snapshot',
    bug: 'a result from assumed states is not validated',
    edits: edit(
      'client/keys/transact/read-set.ts',
      'this.#hasUnconfirmed = true\n      this.#assumed',
      'this.#assumed',
    ),
    test: RUN,
  },
  {
    name: 'transact-repeats-unknown-outcome',
    bug: 'a function runs again after a commit with an unknown outcome',
    edits: edit(
      'client/keys/transact/transact.ts',
      'if (error.retryable) return { type',
      "if (error.retryable || error.code === 'outcome-unknown') return { type",
    ),
    test: CONCURRENT,
  },
  {
    name: 'transact-job-compares-first-read',
    bug: 'a job’s completion compares only the first read',
    edits: edit(
      'client/queue/worker/job-transact.ts',
      'const condition = { compares,',
      'const condition = { compares: compares.slice(0, 1),',
    ),
    test: ENTRY_POINTS,
  },
  {
    name: 'steps-replay-reads-first-page',
    bug: 'a replay loads only the first page of a journal',
    edits: edit(
      'client/queue/steps/journal.ts',
      'page.entries.length < FIRST_PAGE',
      'page.entries.length <= FIRST_PAGE',
    ),
    test: CALLS,
  },
  {
    name: 'steps-foreign-record-passes-for-resend',
    bug: 'another client’s record passes for an earlier send of the checkpoint',
    edits: edit(
      'client/queue/steps/journal.ts',
      'stored === undefined || !equalBytes(stored.bytes, bytes)',
      'stored === undefined',
    ),
    test: CALLS,
  },
  {
    name: 'steps-later-event-wins',
    bug: 'of two events before all deadlines, the later may win',
    edits: edit('client/queue/steps/run.ts', '(a, b) => a.revision - b.revision', '() => 0'),
    test: TURNS,
  },
  {
    name: 'steps-sweep-ignores-returned-job',
    bug: 'the sweep deletes a run whose job returns just before the commit',
    edits: edit(
      'client/queue/steps/sweep.ts',
      'guards.push(notWritten(keyIn(records.all, section + id), EMPTY), ',
      'guards.push(',
    ),
    test: SWEEP,
  },
  {
    name: 'steps-header-lists-last-queue',
    bug: 'a second map’s queue replaces the first in the header',
    edits: edit('client/queue/steps/journal.ts', 'childQueues: [...known, queue]', 'childQueues: [queue]'),
    test: CANCELLATION,
  },
  {
    name: 'deploy-counts-on-lost-leaver',
    bug: 'a server that is down and leaving counts as a replica',
    edits: edit('cluster/placement/risk.ts', ' || (leaving.includes(server) && !servers.isUp(server))', ''),
    test: RISK,
  },
  {
    name: 'deploy-counts-on-stopping-peer',
    bug: 'two servers that stop together count on each other',
    edits: edit('server/data-risks.ts', ' || view.isStopping(server)', ''),
    test: STOP,
  },
  {
    name: 'deploy-releases-at-first-disconnect',
    bug: 'the time spent copying counts as time without a source',
    edits: edit(
      'server/backfill-state.ts',
      'before?.phase === phase && !hasProgressed',
      'before !== undefined && !hasProgressed',
    ),
    test: BACKFILL,
  },
  {
    name: 'deploy-abandons-unapplied-write',
    bug: 'a founder abandons a directory whose log has an unapplied write',
    edits: edit(
      'cluster/member/members/discovery.ts',
      '(status?.lastIndex ?? 0) <= Math.max(',
      '(status?.appliedIndex ?? 0) <= Math.max(',
    ),
    test: DISCOVERY,
  },
  {
    name: 'deploy-announces-unsaved-mark',
    bug: 'a mark is announced although its save has failed',
    edits: edit('cluster/member/members/lineage-tracker.ts', '      if (!saved.ok) return done(saved)\n', ''),
    test: MARKS,
  },
  {
    name: 'deploy-replaces-beside-joining-replica',
    bug: 'a replica that is still joining vouches for a lost disk’s data',
    edits: edit(
      'server/embedded/replace-lost-disk.ts',
      "memberId === former.id || state === 'joining' || isAway === true",
      'memberId === former.id || isAway === true',
    ),
    test: REPLACEMENT,
  },
]

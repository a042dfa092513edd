/** Bugs in the guards of a disk, indexes, steps and embedded stores that their quick tests must find. */
import type { Mutant } from '../../../src/cli/lab/mutants.ts'

const testIn = (file: string, name: string) => ({ file: `src/${file}.test.ts`, name })
const edit = (file: string, text: string, replacement: string) => [{ file: `src/${file}`, text, replacement }]

export const QUICK_MODEL_MUTANTS: readonly Mutant[] = [
  {
    name: 'dead-intervals-remember-too-far',
    bug: 'a range at the revision before the oldest remembered deletion skips a key that it has',
    edits: edit(
      'storage/mvcc/dead-intervals.ts',
      'Math.max(this.#deletionsAfter, newestDropped.revision)',
      'Math.max(this.#deletionsAfter, newestDropped.revision - 1)',
    ),
    test: testIn(
      'storage/mvcc/dead-intervals',
      'a range at each older revision finds what was deleted since, beyond the remembered deletions too',
    ),
  },
  {
    name: 'reserve-file-flaps',
    bug: 'creating the reserve file leaves so little that it is released again',
    edits: edit(
      'cluster/member/storage/disk-budget.ts',
      'leftBytes >= 2 * wantedBytes + WAL_ROOM_BYTES &&',
      'leftBytes >= wantedBytes &&',
    ),
    test: testIn(
      'cluster/member/storage/disk-budget-model',
      'creating or releasing the reserve file never calls for the opposite',
    ),
  },
  {
    name: 'failed-write-stays-in-flight',
    bug: 'a write that has failed takes its room on the disk for ever',
    edits: edit(
      'cluster/member/storage/storage-guard.ts',
      '      this.#inFlightBytes -= costBytes',
      '      if (result.ok) this.#inFlightBytes -= costBytes',
    ),
    test: testIn(
      'cluster/member/storage/storage-guard',
      'a write is admitted if it fits beside those in flight, and rejected only once the disk has settled',
    ),
  },
  {
    name: 'rejection-compacts-later-mistake',
    bug: 'a rejected write costs the history that the undo of a later delete needs',
    edits: edit(
      'cluster/member/storage/storage-guard.ts',
      'rejected.supersededBytes + reserveBytes(usage) / 2',
      'rejected.supersededBytes + usage.sizeBytes',
    ),
    test: testIn(
      'cluster/member/storage/storage-guard',
      'a rejection shortens history only while that may help, and never that of a later mistake',
    ),
  },
  {
    name: 'disk-compacts-for-learner',
    bug: 'the disk of a learner shortens the history of its space',
    edits: edit(
      'cluster/member/storage/compactor.ts',
      'space.yieldsToDisk() && !space.#host.isRemovalHeld()',
      '!space.#host.isRemovalHeld()',
    ),
    test: testIn(
      'cluster/member/storage/compactor-disk',
      'the histories of a disk are halved until they fit, within their pins and retentions',
    ),
  },
  {
    name: 'first-rejected-snapshot-compacts',
    bug: 'history is compacted for a follower that has yet to truncate its WAL',
    edits: edit(
      'cluster/member/storage/compactor.ts',
      'each.isRepeated && !this.#handledSnapshots.has(each)',
      '!this.#handledSnapshots.has(each)',
    ),
    test: testIn(
      'cluster/member/storage/compactor-disk',
      'history is compacted for a snapshot only if a voter has rejected it twice, and it then fits',
    ),
  },
  {
    name: 'sweep-takes-newest-revision',
    bug: 'a sweep drops the responses of writes that clients may still retry',
    edits: edit(
      'cluster/member/storage/sweeper.ts',
      'const revision = Math.min(Number(timer), newest)',
      'const revision = newest',
    ),
    test: testIn(
      'cluster/member/storage/sweeper',
      'the leader drops every old response, none early, however often the history is compacted',
    ),
  },
  {
    name: 'quota-monitor-disarms-corrupt',
    bug: 'a server with room disarms its CORRUPT alarm',
    edits: edit('cluster/member/storage/quota-monitor.ts', 'if (alarm !== ALARM_TYPE.nospace) return false', ''),
    test: testIn(
      'cluster/member/storage/quota-monitor',
      'a server disarms only its own NOSPACE alarm, or as leader that of an absent one, once there is room',
    ),
  },
  {
    name: 'fence-ignores-next-tombstone',
    bug: 'a name counts as free although a later space of that name awaits its fence',
    edits: edit(
      'cluster/spaces/deletion-fence.ts',
      'removed.ok ? awaitFenced(context, name, deadlineMs, done) : done(removed)',
      'done(removed.ok ? barrier : removed)',
    ),
    test: testIn(
      'cluster/spaces/fence-model',
      'a name is free only once each server has confirmed, or one lease after the last that did',
    ),
  },
  {
    name: 'index-escapes-first-zero-only',
    bug: 'a string with two zero bytes sorts wrongly',
    edits: edit('protocol/wire/index-entries.ts', ".replaceAll('\\0', '\\0\\xff')", ".replace('\\0', '\\0\\xff')"),
    test: testIn('protocol/wire/index-entries', 'entries sort by each field in turn, and then by key'),
  },
  {
    name: 'successor-carries-once',
    bug: 'a prefix that ends in two bytes 0xff has a successor that is no byte string',
    edits: edit(
      'protocol/wire/index-entries.ts',
      "while (start[last] === '\\xff') last--",
      "if (start[last] === '\\xff') last--",
    ),
    test: testIn(
      'protocol/wire/index-entries',
      'intervals are split at an entry without a gap or an overlap, and narrowed to a prefix',
    ),
  },
  {
    name: 'lower-bound-matches-later-types',
    bug: 'a lower bound on numbers matches strings too',
    edits: edit(
      'client/keys/indexes/conditions.ts',
      "if (operator === 'gte') return { from: at, to: successor(type) }",
      "if (operator === 'gte') return { from: at, to: head + '\\xff' }",
    ),
    test: testIn(
      'client/keys/indexes/conditions',
      'a query matches a record exactly if each condition accepts its field',
    ),
  },
  {
    name: 'redeclared-index-forgets-it-may-fail',
    bug: 'declaring an index again lets an odd record fail it',
    edits: edit(
      'client/keys/indexes/record-checks.ts',
      'mayFail: mayFail ?? known?.mayFail ?? false',
      'mayFail: mayFail ?? false',
    ),
    test: testIn(
      'client/keys/indexes/record-checks',
      'a write is refused only if a declared index would fail on it, or see it differently from the schema',
    ),
  },
  {
    name: 'live-query-leaves-with-its-index',
    bug: 'the other live queries of an index get no changes once one has closed',
    edits: edit(
      'client/keys/indexes/live-queries.ts',
      'if (index.queries.isEmpty) feed.indexes.delete(indexName)',
      'feed.indexes.delete(indexName)',
    ),
    test: testIn(
      'client/keys/indexes/live-queries',
      'every subscriber catches up with the records, and a prefix is watched only while it has one',
    ),
  },
  {
    name: 'building-index-not-maintained',
    bug: 'the entries of an index that is being built are left out of a write’s size',
    edits: edit(
      'client/keys/indexes/index-requests.ts',
      "phase.type === 'ready' || phase.type === 'building'",
      "phase.type === 'ready'",
    ),
    test: testIn(
      'client/keys/indexes/index-requests',
      'only an index that is ready answers at once, and one that is being built is maintained too',
    ),
  },
  {
    name: 'direct-write-in-else-unnoticed',
    bug: 'a function may write directly in the failure branch of a transaction',
    edits: edit(
      'client/keys/transact/direct-calls.ts',
      '[...request.txn.success, ...request.txn.failure].map',
      'request.txn.success.map',
    ),
    test: testIn(
      'client/keys/transact/direct-calls',
      'whatever may write is refused, if a running function sends it through its own client',
    ),
  },
  {
    name: 'new-order-counts-outcomes',
    bug: 'after a retry has left gaps, a new outcome sorts before stored ones',
    edits: edit('client/queue/steps/replay.ts', 'Math.floor(outcomes.at(-1)?.[1] ?? -1) + 1', 'outcomes.length'),
    test: testIn(
      'client/queue/steps/replay',
      'a new outcome follows all stored ones, whatever gaps a retry has left, and each interruption is stored once',
    ),
  },
  {
    name: 'rewind-takes-later-call-for-sibling',
    bug: 'a retry keeps the steps of a later job.all whose branch has another key',
    edits: edit(
      'client/queue/steps/rewind.ts',
      'call !== otherCall)',
      'otherCall === undefined && call !== otherCall)',
    ),
    test: testIn(
      'client/queue/steps/rewind',
      'a retry resets what began after its step, except in other branches, and keeps waits that have written',
    ),
  },
  {
    name: 'race-ignores-delivered-outcome',
    bug: 'a branch that has consumed its event loses the race',
    edits: edit(
      'client/queue/steps/combinators.ts',
      'isInserted ? decisive[0]',
      'isInserted || decisive.length > 1 ? decisive[0]',
    ),
    test: testIn(
      'client/queue/steps/combinators',
      'a branch whose outcome is delivered before the decision starts wins, unless a deploy has added the race',
    ),
  },
  {
    name: 'cancel-ignores-new-child-queue',
    bug: 'a map that begins during a cancellation keeps its children',
    edits: edit(
      'client/queue/steps/cancel-run.ts',
      '[...guards, records.workflows.when(run).unchangedSince(stored)]',
      'guards',
    ),
    test: testIn('client/queue/steps/cancel-run', 'a map that begins during a cancellation leaves no children'),
  },
  {
    name: 'event-stream-ends-after-a-minute',
    bug: 'a response that is being read ends as an unread one does',
    edits: edit(
      'client/base/event-stream.ts',
      '    unread?.cancel()\n    scheduleHeartbeat()',
      '    scheduleHeartbeat()',
    ),
    test: testIn(
      'client/base/event-stream',
      'a response has each value once, heartbeats while it waits, and releases its source however it ends',
    ),
  },
  {
    name: 'thread-connection-drops-unread',
    bug: 'a paused reader loses what the other thread wrote before it closed',
    edits: edit(
      'platform/world/node/thread-connection.ts',
      "(type === 'draining' && this.#input.sizeBytes === 0)",
      "type === 'draining'",
    ),
    test: testIn('platform/world/connection-model', 'a connection between threads keeps the contract of a socket'),
  },
  {
    name: 'replaced-running-hook-not-closed',
    bug: 'what a hook has started stays open if it was replaced while it ran',
    edits: edit('server/embedded/open/start-hooks.ts', 'if (this.#runs.get(hook) !== run) this.#cleanUp(run)', ''),
    test: testIn(
      'server/embedded/open/start-hooks',
      'hooks run one at a time, each after the clean-up of its predecessor, and are closed in reverse',
    ),
  },
  {
    name: 'stop-leaves-backup-one-share',
    bug: 'a stop leaves the last upload of a backup too little of the grace period',
    edits: edit(
      'server/embedded/open/shutdown.ts',
      'steps.hasBackup ? SERVER_SHARES.withBackup : SERVER_SHARES.plain',
      'SERVER_SHARES.plain',
    ),
    test: testIn(
      'server/embedded/open/shutdown',
      'each step of a stop waits for the one before, but leaves the later ones their shares',
    ),
  },
  {
    name: 'rescue-replays-overwritten-log',
    bug: 'a rescue backup replays entries that a later leader has overwritten',
    edits: edit(
      'ops/node/backup/directory-copies.ts',
      'planReplay(logs, [...copies.values()])',
      'planReplay(logs, [logs])',
    ),
    test: testIn(
      'ops/node/backup/directory-copies',
      'a copy has all state, may start, and replays its log unless a later leader has overwritten it',
    ),
  },
]

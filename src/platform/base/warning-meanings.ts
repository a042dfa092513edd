/** The registry of warnings, from which the reference and `skein explain` are generated. Browser bundles leave it out. */

type WarningKind = {
  readonly meaning: string
  readonly hint: string
  /** What `strict` refuses instead, before it has any effect. That set is frozen with 0.11.0 (STRICT-1). */
  readonly strict?: string
}

/** The warnings that report a mistake in the program. */
export type MistakeCode =
  | 'data-in-build-output'
  | 'data-not-on-volume'
  | 'lost-update'
  | 'operation-dropped'
  | 'option-ignored'
  | 'plain-bounds'
  | 'prefix-overlap'
  | 'step-delayed'
  | 'ttl-removed'
  | 'unguarded-query'
  | 'unknown-option'
  | 'value-incomplete'
  | 'wrong-space'

export type WarningCode =
  | MistakeCode
  | 'backup-behind'
  | 'backup-incomplete'
  | 'backup-missing'
  | 'backup-stopped'
  | 'byte-order'
  | 'callback-failed'
  | 'disk-filling'
  | 'error'
  | 'event-ignored'
  | 'history-not-pinned'
  | 'history-shortened'
  | 'limit-near'
  | 'live-query-failed'
  | 'no-thread'
  | 'not-reloaded'
  | 'index-per-tenant'
  | 'one-partition'
  | 'quorum-lost'
  | 'quota-filling'
  | 'replay-diverged'
  | 'run-dropped'
  | 'schedule-kept'
  | 'schedules-outdated'
  | 'server-failed'
  | 'server-hung'
  | 'server-log'
  | 'server-warning'
  | 'SKEIN_DEVICES'
  | 'snapshot-too-large'
  | 'stale-current'
  | 'step-abandoned'
  | 'tick-skipped'
  | 'transform-repeats'

type Registry = { readonly [Code in WarningCode]: Code extends MistakeCode ? Required<WarningKind> : WarningKind }

export const WARNINGS: Registry = {
  'backup-behind': {
    meaning:
      'The archive of continuous backup lacks writes that are over 30 seconds old, or the server stops without them.',
    hint: 'Check the target and its credentials. The server keeps trying.',
  },
  'backup-incomplete': {
    meaning: 'The archive lacks a file or the cluster key, cannot be pruned, or its writer has refused another server.',
    hint: 'See the message, and run skein backup verify.',
  },
  'backup-missing': {
    meaning: 'A directory that has had continuous backup runs without it, or its target has no archive.',
    hint: 'Give every process that opens the directory the same `backup`.',
  },
  'backup-stopped': {
    meaning: 'The server is no longer backed up, as after another server has taken its archive.',
    hint: 'Stop one of the two. skein backup adopt makes a stopped server’s directory the writer.',
  },
  'byte-order': {
    meaning: 'A condition orders numbers by their bytes, by which 9 is greater than 10.',
    hint: 'Read and compare numbers in a transaction function.',
  },
  'callback-failed': {
    meaning: 'An application callback threw, such as `onError` or `onCall`. Skein continued.',
    hint: 'Catch the error in the callback.',
  },
  'data-in-build-output': {
    meaning: 'A data directory is inside a build’s output, which the next build deletes.',
    hint: 'Stop the application, move the directory, and give its absolute path.',
    strict: 'the start',
  },
  'data-not-on-volume': {
    meaning: 'A production store of `Skein.open` has neither a volume nor `backup`, so a deploy erases it.',
    hint: 'Put it on a volume, or give `backup`. If the data may be lost, set `allowEphemeral: true`.',
    strict: 'the start',
  },
  'disk-filling': {
    meaning: 'An embedded server has less than a fifth of its disk left, and less than 1 GiB.',
    hint: 'Delete data, or enlarge the disk.',
  },
  error: {
    meaning: 'Background work without an `onError`, such as a worker, has failed with an error that is not Skein’s.',
    hint: 'See the message, and pass `onError`.',
  },
  'event-ignored': {
    meaning: 'A job has timed out although its event was written, because that came after the deadline.',
    hint: 'Give `job.waitFor` an `onTimeout`, which closes the record against writers or accepts the event.',
  },
  'history-not-pinned': {
    meaning: 'The servers refused an undo its history pin, so a compaction may remove what it needs.',
    hint: 'Repeat the undo if it fails with `compacted`.',
  },
  'history-shortened': {
    meaning: 'An embedded server has compacted history early, to fit its disk.',
    hint: 'To undo older changes, enlarge the disk, or set a retention.',
  },
  'limit-near': {
    meaning: 'A job has used half of a limit on its steps.',
    hint: 'Store large results elsewhere, or begin afresh with `job.continue`.',
  },
  'live-query-failed': {
    meaning: 'A live query without a loop or an `onError` has stopped, so its `current` is stale.',
    hint: 'Give it `onError`, and follow the query again.',
  },
  'lost-update': {
    meaning: 'Parallel branches of a transaction function overwrite each other’s change of a key.',
    hint: 'Await one change before the next.',
    strict: 'the commit, if the reads of the key have overlapped',
  },
  'no-thread': {
    meaning: 'An embedded server runs in the application’s thread, because its own cannot start.',
    hint: 'Leave the package out of the bundle, or set `thread: false`.',
  },
  'not-reloaded': {
    meaning: 'A hot reload has stopped workers or repeated jobs, and started no successor.',
    hint: 'Start them from the module that opens the store, or from a named hook.',
  },
  'index-per-tenant': {
    meaning: 'A program has declared 30 indexes, many with the same fields under different prefixes. A space has 64.',
    hint: 'Give the views of tenants the option `perPartition`, so that they share their indexes.',
  },
  'one-partition': {
    meaning: 'A sharded view’s prefix puts all its keys under one partition key.',
    hint: 'If the keys should be spread over shards, use a prefix without a slash.',
  },
  'operation-dropped': {
    meaning:
      'A transaction lacks an operation that it was given, for example after a second `do`, or a job may drop steps: it has not awaited them, or `afterActive` can replace it.',
    hint: 'Pass all operations to one `do`, commit the transaction that it returns, and await every step.',
    strict: 'a second `do` or `else`, an empty commit that lacks a later step, and a push with its cancellation',
  },
  'option-ignored': {
    meaning: 'A call has two options that exclude each other, such as `lease` and `ttlSeconds`.',
    hint: 'Pass only one of them.',
    strict: 'the call',
  },
  'plain-bounds': {
    meaning: 'A query has a plain object for its bounds, which parsed JSON can supply in place of a value.',
    hint: 'Use the functions `gt`, `gte`, `lt`, `lte` and `startsWith`.',
    strict: 'the query',
  },
  'prefix-overlap': {
    meaning: 'A view lies in a queue’s prefix, where workers may run its keys as jobs and delete them.',
    hint: 'Rename the queue or the view.',
    strict: 'whichever of the two a client creates second',
  },
  'quorum-lost': {
    meaning: 'The stop of an embedded server costs a space its quorum.',
    hint: 'Stop one server at a time, and wait until it is ready again.',
  },
  'quota-filling': {
    meaning: 'A space of an embedded server uses four fifths of its quota.',
    hint: 'Delete data, or raise `quotaBytes`.',
  },
  'replay-diverged': {
    meaning: 'A job’s code or value no longer matches its stored steps.',
    hint: 'Keep the names and the order of the steps that running jobs have begun.',
  },
  'run-dropped': {
    meaning: 'A call has removed or replaced a job that had begun its steps.',
    hint: 'See the message for a call that lets the job finish or clean up.',
  },
  'schedule-kept': {
    meaning: 'A schedule is no longer declared, but `schedules.set` has changed it since, so it stays and still fires.',
    hint: 'Remove it with `schedules.delete`, unless it is wanted.',
  },
  'schedules-outdated': {
    meaning:
      '`schedules.declare` was called with a lower version than the queue has, as by an old instance in a deploy.',
    hint: 'To go back to earlier schedules, declare them with a higher version.',
  },
  'server-failed': {
    meaning: 'The server of an opened store has failed, and restarts.',
    hint: 'See the message. If it names the disk, replace that; if it names a bug, report it.',
  },
  'server-hung': {
    meaning: 'The thread of a failed server does not exit, so `Skein.open` ends the process.',
    hint: 'Let a supervisor restart the process, and check the disk.',
  },
  'server-log': {
    meaning:
      'An embedded server reports what a server process logs as an error, such as `checkpoint-failed` or `files-lost`, or a `deletion-unconfirmed`.',
    hint: 'Run skein doctor.',
  },
  'server-warning': {
    meaning: 'An opened store reports a condition without a code of its own, such as a start that still waits.',
    hint: 'See the message, and run skein doctor.',
  },
  SKEIN_DEVICES: {
    meaning: 'The application could not issue a token to an offline client.',
    hint: 'Check that the cluster responds, and that the client’s user may use the space.',
  },
  'snapshot-too-large': {
    meaning: 'A follower of this embedded server cannot catch up: its disk has no room for a Raft snapshot.',
    hint: 'Enlarge that follower’s disk, or delete data.',
  },
  'stale-current': {
    meaning: 'The program has read `current` of a followed key or live query that is closed, has failed or has paused.',
    hint: 'Await `ready` first, and keep it open for as long as you read it.',
  },
  'step-abandoned': {
    meaning: 'A step that has lost in `Promise.race` or `Promise.all` still has effects.',
    hint: 'Use `job.race` or `job.all`.',
  },
  'step-delayed': {
    meaning:
      'A job with steps waits longer than it should: an event came without `op.wake`, I/O is outside a step, or names change between replays.',
    hint: 'See the message for the call to change.',
    strict: 'a timestamp for `job.sleep`, and a duration or seconds for `job.sleepUntil`',
  },
  'tick-skipped': {
    meaning: 'A schedule has skipped a tick, because its last job is a run that sleeps or waits for an event.',
    hint: 'Give the schedule `overlap: true` if every tick needs a job.',
  },
  'transform-repeats': {
    meaning: 'A schema’s transform changes a value each time it is read and written back.',
    hint: 'Apply the transform before the write, and give the codec a schema without it.',
  },
  'ttl-removed': {
    meaning: '`update` removed the TTL or lease of a key, and had no option that says so.',
    hint: 'Pass `keepTtl` or `ttlSeconds`.',
    strict: 'the update',
  },
  'unguarded-query': {
    meaning:
      'A transaction function runs a query directly, or so reads a key that it writes. Its commit does not check the result.',
    hint: 'Read through `tx.first`, `tx.range`, `tx.count` or `tx.get`.',
    strict: 'the query',
  },
  'unknown-option': {
    meaning: 'A call has no option of this name, and ignored it.',
    hint: 'Correct the name, or remove the option.',
    strict: 'any call but `stop`',
  },
  'value-incomplete': {
    meaning:
      'A value contains something that JSON cannot store, such as a Map or a Set, or a schema strips stored fields.',
    hint: 'Convert it to plain data, or give the view `keepUnknownFields`.',
    strict: 'the write of a key or job. A job’s result is stored',
  },
  'wrong-space': {
    meaning: 'A transaction has a step that was built in the space `default`, and acts on its own space.',
    hint: 'Build the step with a view of the transaction’s space.',
    strict: 'the transaction',
  },
}

/** The registry of warnings, from which the reference and `skein explain` are generated. Browser bundles leave it out. */

type WarningKind = {
  readonly meaning: string
  readonly hint: string
}

export type WarningCode =
  | 'backup-behind'
  | 'backup-incomplete'
  | 'backup-missing'
  | 'backup-stopped'
  | 'callback-failed'
  | 'disk-filling'
  | 'error'
  | 'event-ignored'
  | 'history-not-pinned'
  | 'history-shortened'
  | 'limit-near'
  | 'lost-update'
  | 'migration-failed'
  | 'no-thread'
  | 'not-reloaded'
  | 'index-per-tenant'
  | 'one-partition'
  | 'operation-dropped'
  | 'quorum-lost'
  | 'quota-filling'
  | 'replay-diverged'
  | 'schedule-kept'
  | 'schedules-outdated'
  | 'server-failed'
  | 'server-hung'
  | 'server-log'
  | 'server-warning'
  | 'SKEIN_DEVICES'
  | 'snapshot-too-large'
  | 'step-abandoned'
  | 'step-delayed'
  | 'tick-skipped'
  | 'transform-repeats'
  | 'unknown-option'

export const WARNINGS: Readonly<Record<WarningCode, WarningKind>> = {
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
    meaning: 'The target has no archive of a directory that has had continuous backup, so a new one begins.',
    hint: 'Unless the target is new, check that it is mounted, and that no lifecycle rule expires its files.',
  },
  'backup-stopped': {
    meaning: 'The server is no longer backed up, as after another server has taken its archive.',
    hint: 'Stop one of the two. skein backup adopt makes a stopped server’s directory the writer.',
  },
  'callback-failed': {
    meaning: 'An application callback threw, such as `onError` or `onCall`. Skein continued.',
    hint: 'Catch the error in the callback.',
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
  'lost-update': {
    meaning:
      'A transaction function has read a key several times in a row and then written it several times, so only its last write counts.',
    hint: 'If each change should count, read the key again after each.',
  },
  'migration-failed': {
    meaning: 'After `skein.start()`, some records of a table could not be migrated. They stay as they were.',
    hint: 'Correct the migration, or repair the records that the warning names, and start again.',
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
    meaning:
      'A program has declared 30 indexes, many with the same fields under different prefixes. A space has 1,024.',
    hint: 'Give the views of tenants the option `perPartition`, so that they share their indexes.',
  },
  'one-partition': {
    meaning: 'A sharded view’s prefix puts all its keys under one partition key.',
    hint: 'If the keys should be spread over shards, use a prefix without a slash.',
  },
  'operation-dropped': {
    meaning: 'A handler has called a step after it had ended its job, so the step does not run.',
    hint: 'Call `job.complete`, `job.fail` and the like after the last step.',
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
    meaning: 'A replay has continued without a stored step, or a retried job keeps the steps of its old value.',
    hint: 'Unless that is meant, keep I/O and clocks inside steps, or pass `from` to `dead.retry`.',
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
  'step-abandoned': {
    meaning: 'A step that has lost in `Promise.race` or `Promise.all` still has effects.',
    hint: 'Use `job.race` or `job.all`.',
  },
  'step-delayed': {
    meaning: 'A job with steps waits longer than it should: an event came without `op.wake`, or I/O is outside a step.',
    hint: 'See the message for the call to change.',
  },
  'tick-skipped': {
    meaning: 'A schedule has skipped a tick, because its last job is a run that sleeps or waits for an event.',
    hint: 'Give the schedule `overlap: true` if every tick needs a job.',
  },
  'transform-repeats': {
    meaning:
      'A value was stored through a schema whose transform is not idempotent. `update` and `transact` refuse to write it back.',
    hint: 'Apply the transform before the write, and give the codec a schema without it.',
  },
  'unknown-option': {
    meaning: 'A call of `stop` has no option of this name. It stops nevertheless.',
    hint: 'Correct the name, or remove the option.',
  },
}

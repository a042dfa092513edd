/** docs/reference/errors.md, from the table of error codes. */
import { exitCodeFor } from '../../../src/cli/exit.ts'
import { FAILURES, type FailureCode } from '../../../src/platform/base/index.ts'
import { code, page, prose, table } from './markdown.ts'

const WARNINGS = [
  ['`callback-failed`', 'An application callback threw, such as `onError` or `onCall`. Skein continued.'],
  ['`value-incomplete`', 'A value contains something that JSON stores as `{}`, such as a Map or a Set.'],
  ['`history-not-pinned`', 'The servers refused an undo its history pin, so a compaction may remove what it needs.'],
  ['`unknown-option`', 'A call has no option of this name, and ignored it.'],
  ['`option-ignored`', 'A call has two options that exclude each other, such as `lease` and `ttlSeconds`.'],
  ['`ttl-removed`', '`update` removed the TTL or lease of a key, and had no option that says so.'],
  ['`wrong-space`', 'A transaction has a step that was built in the space `default`, and acts on its own space.'],
  ['`live-query-failed`', 'A live query without a loop or an `onError` has stopped, so its `current` is stale.'],
  ['`one-partition`', 'A sharded view’s prefix puts all its keys under one partition key.'],
  ['`prefix-overlap`', 'A view lies in a queue’s prefix, where workers may run its keys as jobs and delete them.'],
  ['`byte-order`', 'A condition orders numbers by their bytes, by which 9 is greater than 10.'],
  ['`transform-repeats`', 'A schema’s transform changes a value each time it is read and written back.'],
  [
    '`operation-dropped`',
    'A transaction lacks an operation that it was given, for example after a second `do`, or a job may drop steps: it has not awaited them, or `afterActive` can replace it.',
  ],
  [
    '`step-delayed`',
    'A job with steps waits longer than it should: an event came without `op.wake`, I/O is outside a step, or names change between replays.',
  ],
  [
    '`step-abandoned`',
    'A step that has lost in `Promise.race` or `Promise.all` still has effects. Use `job.race` or `job.all`.',
  ],
  ['`replay-diverged`', 'A job’s code or value no longer matches its stored steps.'],
  ['`run-dropped`', 'A call has removed or replaced a job that had begun its steps.'],
  ['`limit-near`', 'A job has used half of a limit on its steps.'],
  ['`lost-update`', 'Parallel branches of a transaction function overwrite each other’s change of a key.'],
  ['`disk-filling`', 'An embedded server has less than a fifth of its disk left, and less than 1 GiB.'],
  ['`quota-filling`', 'A space of an embedded server uses four fifths of its quota.'],
  ['`history-shortened`', 'An embedded server has compacted history early, to fit its disk.'],
  [
    '`snapshot-too-large`',
    'A follower of this embedded server cannot catch up: its disk has no room for a Raft snapshot.',
  ],
  [
    '`server-log`',
    'An embedded server reports what a server process logs as an error, such as `checkpoint-failed` or `files-lost`, or a `deletion-unconfirmed`.',
  ],
  ['`data-in-build-output`', 'A data directory is inside a build’s output, which the next build deletes.'],
  ['`SKEIN_DEVICES`', 'The application could not issue a token to an offline client.'],
  ['an error code', 'An error in the background, for example in a worker without `onError`.'],
]

export function errorsPage(): string {
  const rows = (Object.keys(FAILURES) as FailureCode[]).sort().map((name) => {
    const { meaning, hint, retryable } = FAILURES[name]
    return [code(name), prose(meaning), prose(hint), retryable ? 'yes' : 'no', `${exitCodeFor(name)}`]
  })
  return page('Errors', [
    'The library throws `SkeinError`, with a stable `code`, a `retryable` flag and a `hint`. The command line prints the same fields with `--json`, and `skein explain CODE` prints an entry of this table. An error is retryable if the same request may succeed later.',
    table(['Code', 'Meaning', 'What to do', 'Retryable', 'Exit code'], rows),
    '## Warnings',
    "Problems that no call can report become process warnings, for `process.on('warning', …)`.",
    table(['Code', 'Meaning'], WARNINGS),
  ])
}

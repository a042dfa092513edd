/** docs/reference/errors.md, from the table of error codes. */
import { exitCodeFor } from '../../../src/cli/exit.ts'
import { FAILURES, WARNINGS, type FailureCode } from '../../../src/platform/base/index.ts'
import { code, page, prose, table } from './markdown.ts'

export function errorsPage(): string {
  const rows = (Object.keys(FAILURES) as FailureCode[]).sort().map((name) => {
    const { meaning, hint, retryable } = FAILURES[name]
    return [code(name), prose(meaning), prose(hint), retryable ? 'yes' : 'no', `${exitCodeFor(name)}`]
  })
  return page('Errors', [
    'The library throws `SkeinError`, with a stable `code`, a `retryable` flag and a `hint`. The command line prints the same fields with `--json`, and `skein explain CODE` prints an entry of this table. An error is retryable if the same request may succeed later.',
    table(['Code', 'Meaning', 'What to do', 'Retryable', 'Exit code'], rows),
    '## Warnings',
    "Problems that no call can report become process warnings, for `process.on('warning', …)`. An error in the background, as in a worker without `onError`, has its own code.",
    table(
      ['Code', 'Meaning', 'What to do'],
      Object.entries(WARNINGS).map(([name, { meaning, hint }]) => [code(name), prose(meaning), prose(hint)]),
    ),
  ])
}

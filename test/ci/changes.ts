/** What a submission has changed, by Git's history. */
import { spawnSync } from 'node:child_process'

/** A submission may change `.ci/slice` several times. Counting an earlier submission's change too only widens the range. */
const SUBMISSION_SECONDS = 6 * 60 * 60

/** The lines that a Git command prints, or undefined if it fails. */
function git(checkout: string, ...words: readonly string[]): readonly string[] | undefined {
  const options = { cwd: checkout, encoding: 'utf8', maxBuffer: 2 ** 28 } as const
  const { status, stdout } = spawnSync('git', ['-c', 'core.quotePath=false', ...words], options)
  return status === 0 ? stdout.split('\n').filter((line) => line !== '') : undefined
}

/** The last commit that changed `.ci/slice` before this submission did. Undefined if the history has none. */
export function previousSliceChange(checkout: string): string | undefined {
  const changes = (git(checkout, 'log', '--format=%H %ct', '--', '.ci/slice') ?? []).map((line) => {
    const [commit, seconds] = line.split(' ')
    return { commit, seconds: Number(seconds) }
  })
  const latestSeconds = changes[0]?.seconds ?? 0
  return changes.find(({ seconds }) => latestSeconds - seconds > SUBMISSION_SECONDS)?.commit
}

/** The files that differ from `base`, uncommitted ones included. Undefined if Git does not know `base`. */
export function changedSince(checkout: string, base: string): readonly string[] | undefined {
  const changed = git(checkout, 'diff', '--name-only', '--no-renames', '--end-of-options', base, '--')
  return changed && [...changed, ...(git(checkout, 'ls-files', '--others', '--exclude-standard') ?? [])]
}

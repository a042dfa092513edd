/** The previous release's README, manual and examples, and what this version breaks in them. */
import { execFileSync } from 'node:child_process'
import { repository } from '../../architecture/sources.ts'
import { PREVIOUS } from './older.testkit.ts'

export type Break = {
  /** Matches each line of code, or command, that no longer works. */
  readonly line: RegExp
  /** The words with which the changelog of this version announces it. */
  readonly changelog: string
  /** Matches the error of such a line, which names the upgrade step. */
  readonly error: RegExp
}

export const BREAKS: readonly Break[] = [
  { line: /\.migrate\(/, changelog: '`table.migrate` is refused', error: /pass migrations: .* to client\.table/ },
]

/** Copies them, unchanged, from Git history. */
export function extractManual(directory: string): void {
  const words = ['archive', PREVIOUS.commit, 'README.md', 'docs', 'examples']
  const archive = execFileSync('git', words, { cwd: repository(), maxBuffer: 2 ** 28 })
  execFileSync('tar', ['x', '-C', directory], { input: archive })
}

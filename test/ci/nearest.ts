/** Selects the long tests and the mutants that a change bears on, nearest first, because time may not suffice for all. */
import { dirname } from 'node:path'
import type { Mutant } from '../../src/cli/lab/mutants.ts'
import { hashOf } from './slices.ts'

export type Change = {
  readonly files: readonly string[]
  /** Shuffles what is equally near, so that successive runs leave out different things. */
  readonly round: number
}

/** Orders the names by the first of their reasons that holds, and drops those without one. */
function ranked(reasons: readonly (readonly [string, readonly boolean[]])[], round: number): readonly string[] {
  return reasons
    .map(([name, holds]) => ({ name, rank: holds.indexOf(true), lot: hashOf(`${round} ${name}`) }))
    .filter(({ rank }) => rank >= 0)
    .toSorted((a, b) => a.rank - b.rank || a.lot - b.lot)
    .map(({ name }) => name)
}

/** `src/a/b` for `src/a/b.ts` and `src/a/b.long.test.ts`. */
const stemOf = (file: string): string => file.replace(/\.[^/]*$/, '')

/** What has no tests beside it, and the folder of those that run it. */
const TESTED_ELSEWHERE: readonly (readonly [changed: RegExp, folder: string])[] = [
  [/^(?:README\.md$|docs\/|examples\/)/, 'test/docs/'],
  [/^deploy\//, 'test/deploy/'],
  [/^web\//, 'test/browser/'],
]

/** The tests that have changed, then those named after a changed file, the others in its folder, and those elsewhere. */
export function nearestTests(tests: readonly string[], { files, round }: Change): readonly string[] {
  const changed = new Set(files)
  const stems = new Set(files.map(stemOf))
  const folders = new Set(files.map(dirname))
  const elsewhere = TESTED_ELSEWHERE.filter(([pattern]) => files.some((file) => pattern.test(file)))
  const isElsewhere = (test: string): boolean => elsewhere.some(([, folder]) => test.startsWith(folder))
  return ranked(
    tests.map((test) => [
      test,
      [changed.has(test), stems.has(stemOf(test)), folders.has(dirname(test)), isElsewhere(test)],
    ]),
    round,
  )
}

/**
 * The mutants whose definition, test or mutated file has changed. Those with a short test come first: dozens of them
 * run in the time of one search for a seed.
 */
export function nearestMutants(
  mutantFiles: ReadonlyMap<string, readonly Mutant[]>,
  { files, round }: Change,
): readonly string[] {
  const changed = new Set(files)
  const reasonsOf = (definition: string, { test, edits }: Mutant): readonly boolean[] => {
    const reasons = [
      test !== undefined && changed.has(test.file),
      changed.has(definition),
      edits.some(({ file }) => changed.has(file)),
    ]
    const isQuick = test !== undefined && !test.file.endsWith('.long.test.ts')
    return [...reasons.map((holds) => holds && isQuick), ...reasons]
  }
  return ranked(
    [...mutantFiles].flatMap(([file, mutants]) => mutants.map((one) => [one.name, reasonsOf(file, one)] as const)),
    round,
  )
}

/** Divides the long tests and the mutants into the core, which CI always runs, and slices, of which it runs one. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Mutant } from '../../src/cli/lab/mutants.ts'
import { repository } from '../architecture/sources.ts'

export const SLICES = 16

/** Paths of test sources, and names of mutants. */
export type Slice = { readonly tests: readonly string[]; readonly mutants: readonly string[] }

/** The lines of a file in `.ci`, without its comments. */
export function listed(name: string): readonly string[] {
  const lines = readFileSync(join(repository(), '.ci', name), 'utf8').split('\n')
  return lines.map((line) => line.trim()).filter((line) => line !== '' && !line.startsWith('#'))
}

export function longTests(): readonly string[] {
  return ['bench', 'src', 'test']
    .flatMap((top) => readdirSync(join(repository(), top), { recursive: true }).map((file) => `${top}/${String(file)}`))
    .filter((file) => file.endsWith('.long.test.ts'))
    .toSorted()
}

/** A hash, because a position would move when a test is added, and a test that moves could miss its turn. */
const sliceOf = (name: string): number => createHash('sha256').update(name).digest().readUInt32BE() % SLICES

export function divide(
  tests: readonly string[],
  core: readonly string[],
  mutants: readonly Pick<Mutant, 'name' | 'test'>[],
): readonly Slice[] {
  const sliced = new Set(tests.filter((file) => !core.includes(file)))
  // A test that fails without its mutant would seem to kill it, so both belong to the same slice.
  const keyOf = ({ name, test }: (typeof mutants)[number]): string =>
    test !== undefined && sliced.has(test.file) ? test.file : name
  return Array.from({ length: SLICES }, (_, slice) => ({
    tests: [...sliced].filter((file) => sliceOf(file) === slice),
    mutants: mutants.filter((mutant) => sliceOf(keyOf(mutant)) === slice).map(({ name }) => name),
  }))
}

/** The slice that a number selects. The committed number only ever grows. */
export function parseSlice(text: string): number | undefined {
  return /^\d{1,9}$/.test(text) ? Number(text) % SLICES : undefined
}

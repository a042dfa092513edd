/** Divides the long tests into the core, which CI always runs, and slices, of which it runs one. */
import { createHash } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { repository } from '../architecture/sources.ts'

export const SLICES = 4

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

export const hashOf = (text: string): number => createHash('sha256').update(text).digest().readUInt32BE()

/**
 * The tests of the slice that `number` selects. A hash assigns them, because a position would move when a test is
 * added, and a test that moves could miss its turn.
 */
export function sliceOf(number: number, tests: readonly string[], core: readonly string[]): readonly string[] {
  return tests.filter((file) => !core.includes(file) && hashOf(file) % SLICES === number % SLICES)
}

export function parseNumber(text: string): number | undefined {
  return /^\d{1,9}$/.test(text) ? Number(text) : undefined
}

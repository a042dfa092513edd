/**
 * The bugs that tests and scenarios must detect. `skein lab mutants` plants each in a copy of the source. Every file in
 * `mutants/` exports a list of them.
 */
import { readdirSync } from 'node:fs'
import { createRequire } from 'node:module'
import { basename, extname } from 'node:path'
import type { Mutant } from '../../src/cli/lab/mutants.ts'

// `require`, because a test that shares its process must not load a module with top-level await.
const require = createRequire(import.meta.url)
const extension = extname(import.meta.url)

function mutantsIn(name: string): readonly Mutant[] {
  const lists = require(`./mutants/${name}`) as Readonly<Record<string, readonly Mutant[]>>
  return Object.values(lists).flat()
}

/** The mutants by the source file that defines them. */
export const MUTANT_FILES: ReadonlyMap<string, readonly Mutant[]> = new Map(
  readdirSync(new URL('mutants', import.meta.url))
    .filter((name) => name.endsWith(extension))
    .toSorted()
    .map((name) => [`test/mutation/mutants/${basename(name, extension)}.ts`, mutantsIn(name)]),
)

export const MUTANTS: readonly Mutant[] = [...MUTANT_FILES.values()].flat()

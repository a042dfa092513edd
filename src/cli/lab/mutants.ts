/**
 * Builds mutants (known bugs, listed in `test/mutation/mutants/`) in a temporary copy of the checkout, to test
 * whether the simulator finds them.
 *
 * One compiler run builds all mutants, because each mutated file gets its own name next to the original. Everything
 * else comes from the checkout's build.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, cpSync, existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import type { Case, MixParts } from '../../lab/index.ts'
import { temporaryDirectory } from '../../ops/node/index.ts'
import type { NamedTest } from './mutant-tests.ts'

/** A text replacement in a source file. `text` must occur exactly once in `file`, a path from the repository root. */
export type Edit = { readonly file: string; readonly text: string; readonly replacement: string }

export type Changed = { readonly name: string; readonly edits: readonly Edit[] }

export type Mutant = Changed & {
  /** A description of the bug. */
  readonly bug: string
} & (CaughtBySeeds | CaughtByTest)

export type CaughtBySeeds = {
  readonly scenario: string
  /** The invariant that must catch the bug. */
  readonly check: string
  /** The bug must be caught by one of the seeds from 1 to this number. */
  readonly seeds: number
  /** Runs before the search. It is for a rare bug that is the only test of its checker, so that no test can stand in. */
  readonly firstSeed?: number
  /** What runs, in the scenario `mixed`. If the seed chose, each new workload would make the bug rarer. */
  readonly mix?: MixParts
  /** What a case must have to reach the bug, such as a fault. A search skips the other seeds. */
  readonly needs?: (drawn: Case) => boolean
  readonly test?: undefined
}

/** A mutant (injected bug) that a named test must catch, because random simulation would find it too rarely. */
export type CaughtByTest = { readonly test: NamedTest }

/** Applies the edits. Throws if an edit's text does not occur exactly once. */
export function mutated(source: string, edits: readonly Edit[]): string {
  let text = source
  for (const edit of edits) {
    const parts = text.split(edit.text)
    if (parts.length !== 2)
      throw new Error(`${edit.file}: ${JSON.stringify(edit.text)} occurs ${parts.length - 1} times, not once`)
    text = parts.join(edit.replacement)
  }
  return text
}

export function byFile(edits: readonly Edit[]): ReadonlyMap<string, readonly Edit[]> {
  const files = new Map<string, Edit[]>()
  for (const edit of edits) files.set(edit.file, [...(files.get(edit.file) ?? []), edit])
  return files
}

export type MutableBuild = {
  /** Activates one mutant, or none, in the build, and returns the build directory's URL. */
  install(mutant: Changed | undefined): URL
}

export type MutantBuilder = {
  /** Compiler errors. Empty if all mutants compile. */
  readonly complaints: readonly string[]
  /** Returns independent builds, one for each mutant that is to run at a time. Call it once. */
  builds(count: number): readonly MutableBuild[]
  remove(): void
}

/** The lab worker's entry point, relative to a build directory. */
export const WORKER = 'src/cli/lab/lab-worker.js'

const besides = (file: string, name: string): string => file.replace(/\.ts$/, `.mutant-${name}.ts`)
const compiled = (file: string): string => file.replace(/\.ts$/, '.js')

/** What a copy shares with the checkout. Tests of the manual read their programs from it. */
const LINKED = ['node_modules', 'package.json', 'README.md', 'docs', 'examples'] as const

/** Matches the path of an ES bundle in `exports`, and the name that it shares with its module. */
const BUNDLED_ENTRY_POINT = /"\.\/(dist\/(?!src\/)\w+\/([\w-]+\.js))"/g

/** A temporary copy of the checkout, which is safe to modify. */
type Copy = { readonly folder: string; readonly remove: () => void }

/** Copies the checkout's `src` to a temporary directory. With `withBuild`, also copies `dist`, including its tests. */
function openCopy(root: string, withBuild: boolean): Copy {
  const { path: folder, remove } = temporaryDirectory('skein-mutants-')
  try {
    const isProduct = (path: string): boolean => !/\.(test|testkit)\.ts$/.test(path)
    cpSync(join(root, 'src'), join(folder, 'src'), { recursive: true, filter: isProduct })
    for (const name of LINKED) symlinkSync(join(root, name), join(folder, name))
    // Skip source maps, type declarations, and the lock files and file lists of builds or test runs in progress.
    const isRun = (path: string): boolean => !/\.(?:map|d\.ts|lock)$|\/groups-[^/]*$/.test(path)
    if (withBuild) {
      cpSync(join(root, 'dist'), join(folder, 'dist'), { recursive: true, filter: isRun })
      unbundleEntryPoints(folder)
    }
    return { folder, remove }
  } catch (error) {
    remove()
    throw error
  }
}

/**
 * Makes the package's entry points re-export the modules, because no mutant reaches a bundle. Being files, they also
 * serve the threads and processes that a test starts.
 */
function unbundleEntryPoints(folder: string): void {
  const { exports } = JSON.parse(readFileSync(join(folder, 'package.json'), 'utf8')) as { readonly exports: object }
  for (const [, bundle = '', name] of JSON.stringify(exports).matchAll(BUNDLED_ENTRY_POINT))
    writeFileSync(join(folder, bundle), `export * from '../src/${name}'\n`)
}

/** Compiles all mutants in a temporary copy of the checkout. If `emits` is false, type-checks them instead. */
export function openMutantBuilder(root: string, mutants: readonly Changed[], emits: boolean): MutantBuilder {
  const { folder, remove } = openCopy(root, emits)
  try {
    for (const { name, edits } of mutants) {
      for (const [file, of] of byFile(edits))
        writeFileSync(join(folder, besides(file, name)), mutated(readFileSync(join(root, file), 'utf8'), of))
    }
    return { complaints: compile(root, folder, emits), builds: (count) => buildsIn(folder, count), remove }
  } catch (error) {
    remove()
    throw error
  }
}

function compile(root: string, folder: string, emits: boolean): string[] {
  // A mutant may leave code unused or unreachable, which must not fail the build.
  const lenient = { noUnusedLocals: false, noUnusedParameters: false, allowUnreachableCode: true }
  const output = { rootDir: '.', outDir: 'dist', declaration: false, sourceMap: false, noEmit: !emits }
  const config = {
    extends: join(root, 'tsconfig.json'),
    compilerOptions: { ...lenient, ...output, isolatedDeclarations: false, noCheck: emits },
    // The build's CLI is a bundle, which no mutant would reach. Compiling its entry point replaces it.
    include: ['src/**/*.mutant-*.ts', ...(emits ? ['src/cli/main.ts'] : [])],
  }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify(config))
  const tsc = join(root, 'node_modules', 'typescript', 'bin', 'tsc')
  const { status, stdout, stderr } = spawnSync(process.execPath, [tsc, '-p', folder, '--pretty', 'false'], {
    encoding: 'utf8',
    cwd: folder,
  })
  if (status === 0) return []
  return `${stdout}${stderr}`.split('\n').filter((line) => line.trim() !== '')
}

function buildsIn(folder: string, count: number): readonly MutableBuild[] {
  const others = Array.from({ length: count - 1 }, (_, i) => join(folder, `worker-${i + 1}`))
  for (const other of others) {
    cpSync(join(folder, 'dist'), join(other, 'dist'), { recursive: true })
    for (const name of ['src', ...LINKED]) symlinkSync(join(folder, name), join(other, name))
  }
  return [folder, ...others].map((own) => ({ install: (mutant) => install(own, mutant) }))
}

function install(folder: string, mutant: Changed | undefined): URL {
  const build = join(folder, 'dist')
  const saved = join(folder, 'saved')
  // Restore the files that the previous mutant replaced.
  if (existsSync(saved)) {
    cpSync(saved, build, { recursive: true })
    rmSync(saved, { recursive: true })
  }
  for (const file of new Set(mutant?.edits.map((edit) => compiled(edit.file)))) {
    cpSync(join(build, file), join(saved, file))
    copyFileSync(join(build, compiled(besides(file.replace(/\.js$/, '.ts'), mutant?.name ?? ''))), join(build, file))
  }
  return pathToFileURL(`${build}/`)
}

/**
 * Mutants are known mistakes that are put into a copy of this checkout's source, to see whether the lab finds them. The
 * mistakes are listed in `test/mutation/mutants.ts`. The copy and its build are in a temporary directory, and never become part
 * of the product.
 *
 * One run of the compiler builds all mutants, because each changed file has a name of its own beside the unchanged one.
 * Everything else comes from the checkout's own build, with the tests.
 */
import { spawnSync } from 'node:child_process'
import { copyFileSync, cpSync, existsSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { temporaryDirectory } from '../temporary.ts'
import type { NamedTest } from './mutant-tests.ts'

/** `text` must occur exactly once in `file`, whose path begins at the root of the checkout. */
export type Edit = { readonly file: string; readonly text: string; readonly replacement: string }

/** A name for a few edits that belong together. */
export type Changed = { readonly name: string; readonly edits: readonly Edit[] }

export type Mutant = Changed & {
  /** A description of the mistake. */
  readonly mistake: string
} & (SoughtBySeeds | SoughtByTest)

export type SoughtBySeeds = {
  readonly scenario: string
  /** The check that must find the mistake. */
  readonly check: string
  /** The check must find it with one of the seeds from 1 to this number. */
  readonly seeds: number
  readonly test?: undefined
}

/** For mistakes that a campaign would find too rarely. */
export type SoughtByTest = { readonly test: NamedTest }

/** Returns the source with the mistake. Throws if a text does not occur exactly once. */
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

/** Groups the edits by file. */
export function byFile(edits: readonly Edit[]): ReadonlyMap<string, readonly Edit[]> {
  const files = new Map<string, Edit[]>()
  for (const edit of edits) files.set(edit.file, [...(files.get(edit.file) ?? []), edit])
  return files
}

export type Workshop = {
  /** The errors of the compiler. The list is empty if all mutants compile. */
  readonly complaints: readonly string[]
  /** Makes a build with only this mutant, or without any, and returns the address of its folder. */
  install(mutant: Changed | undefined): URL
  remove(): void
}

/** The file that a thread of the lab runs, as seen from the folder of a build. */
export const WORKER = 'src/cli/lab/lab-worker.js'

const besides = (file: string, name: string): string => file.replace(/\.ts$/, `.mutant-${name}.ts`)
const compiled = (file: string): string => file.replace(/\.ts$/, '.js')

/** A copy of the checkout, in a temporary folder. Whatever happens there, the checkout stays as it is. */
export type Copy = { readonly folder: string; readonly remove: () => void }

/** Copies the source, and the build with its tests if that is wanted. */
export function openCopy(root: string, withBuild: boolean): Copy {
  const { path: folder, remove } = temporaryDirectory('skein-mutants-')
  try {
    const isProduct = (path: string): boolean => !/\.(test|testkit)\.ts$/.test(path)
    cpSync(join(root, 'src'), join(folder, 'src'), { recursive: true, filter: isProduct })
    for (const name of ['node_modules', 'package.json']) symlinkSync(join(root, name), join(folder, name))
    // Builds and tests that run now have a lock and lists of files there.
    const isRun = (path: string): boolean => !/\.(?:map|d\.ts|lock)$|\/groups-[^/]*$/.test(path)
    if (withBuild) cpSync(join(root, 'dist'), join(folder, 'dist'), { recursive: true, filter: isRun })
    return { folder, remove }
  } catch (error) {
    remove()
    throw error
  }
}

/** Adds all mutants to a copy, and compiles them. If `emits` is false, it only checks their types. */
export function openWorkshop(root: string, mutants: readonly Changed[], emits: boolean): Workshop {
  const { folder, remove } = openCopy(root, emits)
  try {
    for (const { name, edits } of mutants) {
      for (const [file, of] of byFile(edits))
        writeFileSync(join(folder, besides(file, name)), mutated(readFileSync(join(root, file), 'utf8'), of))
    }
    return { complaints: compile(root, folder, emits), install: (mutant) => install(folder, mutant), remove }
  } catch (error) {
    remove()
    throw error
  }
}

function compile(root: string, folder: string, emits: boolean): string[] {
  // A mistake may leave code unused or unreachable, which must not stop the compiler.
  const lenient = { noUnusedLocals: false, noUnusedParameters: false, allowUnreachableCode: true }
  const output = { rootDir: '.', outDir: 'dist', declaration: false, sourceMap: false, noEmit: !emits }
  const config = {
    extends: join(root, 'tsconfig.json'),
    compilerOptions: { ...lenient, ...output, isolatedDeclarations: false },
    include: ['src/**/*.mutant-*.ts'],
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

function install(folder: string, mutant: Changed | undefined): URL {
  const build = join(folder, 'dist')
  const saved = join(folder, 'saved')
  // These are the files that the mutant before this one has replaced.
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

/**
 * Says which files of a directory belong to a backup of `--all-spaces`. The directory may also hold the files of
 * spaces that were deleted since an earlier backup, and files of other programs, so a manifest lists the spaces.
 */
import {
  closeSync,
  existsSync,
  fsyncSync,
  openSync,
  readdirSync,
  readFileSync,
  renameSync,
  statSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { isSpaceName } from '../../wire/index.ts'
import { refuse } from '../exit.ts'
import type { Output } from '../output.ts'
import { inOneLine } from '../printable.ts'
import { unwritable } from '../unwritable.ts'
import { SUFFIX } from './backup-file.ts'

/** Hidden, so that `DIR/*` in scripts still matches backup files only. */
const MANIFEST = '.skein-spaces.json'

/** Call it before the spaces are saved, so that a restore notices what an interrupted backup lacks. */
export function writeManifest(directory: string, spaces: readonly string[]): void {
  const path = join(directory, MANIFEST)
  const unfinished = `${path}.unfinished`
  try {
    const file = openSync(unfinished, 'w', 0o600)
    try {
      writeFileSync(file, `${JSON.stringify({ spaces })}\n`)
      fsyncSync(file)
    } finally {
      closeSync(file)
    }
    renameSync(unfinished, path)
  } catch (error) {
    unwritable(path, error)
  }
}

/** Returns undefined for a backup of a version before 0.5.0, which has no manifest. */
function readManifest(directory: string): readonly string[] | undefined {
  const path = join(directory, MANIFEST)
  if (!existsSync(path)) return undefined
  const json = readFileSync(path, 'utf8')
  try {
    const { spaces } = JSON.parse(json) as { readonly spaces: readonly unknown[] }
    if (spaces.every((name): name is string => typeof name === 'string' && isSpaceName(name))) return spaces
  } catch {
    // Reported below.
  }
  return refuse('backup-damaged', `${path} is damaged`, `Delete it to restore every ${SUFFIX} file in the directory.`)
}

type SpaceFile = { readonly name: string; readonly file: string }

/**
 * Lists the files to restore, and warns of those that it skips. Files that should exist and do not come last. The space
 * `default` is left out, because the new cluster was created from it.
 */
export function spaceFilesIn(directory: string, output: Output): readonly SpaceFile[] {
  const fileOf = (name: string): string => join(directory, `${name}${SUFFIX}`)
  const found = readdirSync(directory)
    .filter((name) => name.endsWith(SUFFIX))
    .map((name) => name.slice(0, -SUFFIX.length))
  const isPresent = (name: string): boolean => statSync(fileOf(name), { throwIfNoEntry: false })?.isFile() === true
  const spaces = readManifest(directory) ?? found.filter((name) => isSpaceName(name) && isPresent(name))
  if (!spaces.some(isPresent))
    refuse('not-found', `${directory} has no backups`, 'Name a directory that skein backup --all-spaces has written.')
  for (const name of found)
    if (!spaces.includes(name) && !name.startsWith('.'))
      output.progress(
        inOneLine(
          `warning: ${fileOf(name)} is skipped, because it is not part of this backup. --space NAME restores a single file.`,
        ),
      )
  return [...spaces.filter(isPresent), ...spaces.filter((name) => !isPresent(name))]
    .filter((name) => name !== 'default')
    .map((name) => ({ name, file: fileOf(name) }))
}

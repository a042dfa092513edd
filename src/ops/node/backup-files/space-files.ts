/**
 * Reads a directory with a backup file for each space, as releases before 0.12.0 wrote it. A manifest lists its spaces,
 * as it may also hold unrelated or old files.
 */
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { isSpaceName } from '../../../protocol/wire/index.ts'
import { jsonOfFile, refuse } from '../../../platform/base/index.ts'
import { SUFFIX } from './backup-file.ts'

/** The manifest's name begins with a dot, so that `DIR/*` in scripts still matches only backup files. */
const MANIFEST = '.skein-spaces.json'

type Manifest = {
  readonly spaces: readonly string[]
  /** Whether the spaces were saved at one instant. Absent before 0.8.0, and until all are saved. */
  readonly instant?: { readonly isCommon: boolean; readonly reason?: string }
  /** Set with `--serializable`. `lacksObjects`: the cluster had lost its quorum, and had objects. */
  readonly rescue?: { readonly lacksObjects: boolean }
  /** If the files are encrypted: the key's id, and a random id of this backup. */
  readonly encryption?: { readonly key: string; readonly backup: string }
}

/** Undefined for a backup from before 0.5.0, which has no manifest. */
export function readManifest(directory: string): Manifest | undefined {
  const path = join(directory, MANIFEST)
  if (!existsSync(path)) return undefined
  const json = jsonOfFile(readFileSync(path), path)
  try {
    const manifest = json as Manifest
    if (manifest.spaces.every((name) => typeof name === 'string' && isSpaceName(name)))
      return { ...manifest, spaces: manifest.spaces.toSorted() }
  } catch {
    // Invalid JSON is reported as a damaged manifest below.
  }
  return refuse('backup-damaged', `${path} is damaged`, `Delete it to restore every ${SUFFIX} file in the directory.`)
}

export type SpaceFile = { readonly name: string; readonly file: string }

/**
 * Lists the backup file of every space, including `default`, in a directory of backup files. Empty for any other path.
 */
export function allSpaceFilesIn(path: string): readonly SpaceFile[] {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return []
  const names = readManifest(path)?.spaces ?? namesIn(path).filter((name) => isSpaceName(name))
  return names.map((name) => ({ name, file: join(path, `${name}${SUFFIX}`) }))
}

/** Returns the backup file of the space `name` if `path` is a directory of backups, and otherwise `path` itself. */
export function fileOfSpace(path: string, name: string): string {
  if (statSync(path, { throwIfNoEntry: false })?.isDirectory() !== true) return path
  const names = namesIn(path).filter((name) => isSpaceName(name))
  if (names.length === 0) return path
  if (!names.includes(name)) refuse('not-found', `${path} has no ${name}${SUFFIX}`, `It has ${names.join(', ')}.`)
  return join(path, `${name}${SUFFIX}`)
}

function namesIn(directory: string): readonly string[] {
  return readdirSync(directory)
    .filter((name) => name.endsWith(SUFFIX))
    .map((name) => name.slice(0, -SUFFIX.length))
}

/**
 * Lists the spaces' backup files to restore, missing ones last, and warns of files not in the manifest. Omits
 * `default`, from which the new cluster was created.
 */
export function spaceFilesIn(directory: string, warn: (line: string) => void): readonly SpaceFile[] {
  const fileOf = (name: string): string => join(directory, `${name}${SUFFIX}`)
  if (!statSync(directory).isDirectory())
    refuse('not-found', `${directory} is one file, and --all-spaces takes a directory`, 'Restore it with --space NAME.')
  const found = namesIn(directory)
  const isPresent = (name: string): boolean => statSync(fileOf(name), { throwIfNoEntry: false })?.isFile() === true
  const spaces = readManifest(directory)?.spaces ?? found.filter((name) => isSpaceName(name) && isPresent(name))
  if (!spaces.some(isPresent))
    refuse('not-found', `${directory} has no backups`, 'Name a directory that skein backup create has written.')
  for (const name of found)
    if (!spaces.includes(name) && !name.startsWith('.'))
      warn(
        `warning: ${fileOf(name)} is skipped, because it is not part of this backup. --space NAME restores a single file.`,
      )
  return [...spaces.filter(isPresent), ...spaces.filter((name) => !isPresent(name))]
    .filter((name) => name !== 'default')
    .map((name) => ({ name, file: fileOf(name) }))
}

/** `skein backup create` and `verify` for files. Targets of incremental backups have their own code, loaded on demand. */
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { SkeinError } from '../../platform/base/index.ts'
import { allSpaceFilesIn, readManifest, requireFile } from '../../ops/node/backup-files/index.ts'
import { printIfNoInstant, printSummary, printEtcdSummary, WITHOUT_OBJECTS } from './print-summary.ts'
import { warnInsideDataDirectory } from './data-directory-warning.ts'
import type { FileKey } from '../../ops/node/backup/index.ts'
import { cipherOf } from './encryption-key.ts'
import { isTarget, refuseArchive } from './known-target.ts'
import { isBucket } from './s3-settings.ts'
import { isForEtcd } from './sources.ts'
import { EXIT, refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export async function createBackup(location: string, parsed: Parsed, output: Output): Promise<number> {
  const isOneSpace = parsed.text('space') !== undefined || isForEtcd(parsed)
  const everything = ['all', 'all-spaces', 'files'].find((name) => parsed.flag(name))
  if (isOneSpace && everything !== undefined)
    usage(`--${everything} saves everything, so it cannot be used with --space or --as etcd`)
  if (isForEtcd(parsed) && parsed.text('encryption-key-file') !== undefined)
    usage('etcd cannot read an encrypted snapshot: give either --as etcd or --encryption-key-file')
  if (!isBucket(location)) warnInsideDataDirectory(location, output)
  if (isOneSpace) {
    if (isBucket(location)) usage('a backup in s3://BUCKET has everything: leave out --space and --as')
    return (await import('./backup-space.ts')).saveToFile(location, parsed, output)
  }
  await refuseArchive(location, parsed, output, 'Give snapshots a directory or prefix of their own.')
  if (!isBucket(location)) refuseSpaceFiles(location)
  return (await import('./backup-objects.ts')).saveWithObjects(parsed, output, location)
}

/** A script that expects this command to replace its files would go on copying the old ones. */
function refuseSpaceFiles(location: string): void {
  if (!existsSync(location) || isTarget(location)) return
  if (isDirectory(location) && readManifest(location) === undefined) return
  refuse(
    'already-exists',
    `${location} is ${isDirectory(location) ? 'a backup in the format of one file for each space' : 'a file'}, but a backup of everything is a directory of snapshots`,
    'Name a new directory. To save only one space into a file, add --space default.',
  )
}

/** Verifies a backup file, an etcd data directory, a directory of backup files, or the snapshots of a target. */
export async function verifyBackup(location: string, parsed: Parsed, output: Output): Promise<number> {
  // A target that has lost files may not look like one, and its own code explains what is missing.
  const isOfEtcd = existsSync(join(location, 'member'))
  const isOtherDirectory = isDirectory(location) && !isOfEtcd && allSpaceFilesIn(location).length === 0
  if (isTarget(location) || isOtherDirectory)
    return (await import('./snapshot-commands.ts')).useTarget('verify', location, parsed, output)
  requireFile(location)
  if (parsed.text('at') !== undefined && !output.json)
    output.progress(`warning: ${location} has no snapshots, so --at is ignored`)
  const { keysOfDirectory, verifyFile } = await import('../../ops/node/backup/index.ts')
  const { PARTLY_RESTORED, TORN } = await import('../../ops/backup/index.ts')
  const cipher = await cipherOf(parsed)
  const verify = async (path: string, key: FileKey): Promise<number> => {
    requireFile(path)
    const { type, summary, tear, isPartial } = await verifyFile(path, key)
    if (tear !== undefined) output.progress(`warning: ${path} ${TORN}: ${tear}`)
    if (isPartial) output.progress(`warning: ${path} has only a part of the space: ${PARTLY_RESTORED}`)
    if (type === 'skein') printSummary(output, path, summary, 'is intact')
    else printEtcdSummary(output, path, `is intact: a ${summary.kind} of etcd ${summary.version}`, summary)
    return tear === undefined && !isPartial ? EXIT.ok : EXIT.withoutSome
  }
  const files = allSpaceFilesIn(location)
  if (files.length === 0) return verify(location, { cipher })
  await printIfNoInstant(location, output)
  const keyOf = keysOfDirectory(location, cipher)
  let code: number = EXIT.ok
  for (const { name, file } of files)
    code = await verify(file, keyOf(name)).then(
      (own) => code || own,
      (error: unknown) => {
        if (!(error instanceof SkeinError) || !['backup-damaged', 'not-found'].includes(error.code)) throw error
        if (output.json) output.object({ file, problem: error.message })
        else output.progress(error.message)
        return EXIT.refused
      },
    )
  if (!output.json) output.print(WITHOUT_OBJECTS)
  return code
}

const isDirectory = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isDirectory() === true

/** `skein backup create` and `verify` for files. Targets of incremental backups have their own code, loaded on demand. */
import { existsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { SkeinError } from '../../platform/base/index.ts'
import { internalsOf, type Client, type ClientInternals } from '../../client/index.ts'
import { allSpaceFilesIn, requireFile, SUFFIX } from '../../ops/node/backup-files/index.ts'
import { printIfNoInstant, printSummary, printEtcdSummary } from './print-summary.ts'
import { warnInsideDataDirectory } from './data-directory-warning.ts'
import type { FileKey, VerifiedFile } from '../../ops/node/backup/index.ts'
import { cipherOf } from './encryption-key.ts'
import { isTarget } from './known-target.ts'
import { isBucket } from './s3-settings.ts'
import { isForEtcd, sourceOptions } from './sources.ts'
import { spaceName } from '../client-session.ts'
import { EXIT, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

/** Calls `use` with the cluster's client and the selected space's client. */
type WithClients = (use: (client: Client, spaceClient: Client) => Promise<number>) => Promise<number>

export async function createBackup(
  location: string,
  parsed: Parsed,
  output: Output,
  withClients: WithClients,
): Promise<number> {
  const isAllSpaces = parsed.flag('all-spaces')
  if (isAllSpaces && parsed.text('space') !== undefined) usage('give either --space or --all-spaces, not both')
  if (isForEtcd(parsed) && isAllSpaces) usage('--as etcd saves one space: name it with --space')
  if (isForEtcd(parsed) && parsed.text('encryption-key-file') !== undefined)
    usage('etcd cannot read an encrypted snapshot: give either --as etcd or --encryption-key-file')
  if (!isBucket(location)) warnInsideDataDirectory(location, output)
  if (parsed.flag('files')) {
    if (!isAllSpaces) usage('--files requires --all-spaces, because objects and their metadata belong together')
    const { saveWithObjects } = await import('./backup-objects.ts')
    return saveWithObjects(parsed, output, location)
  }
  if (isBucket(location)) usage('backups in s3://BUCKET need --all-spaces --files')
  return saveToFiles(location, parsed, output, withClients)
}

async function saveToFiles(path: string, parsed: Parsed, output: Output, withClients: WithClients): Promise<number> {
  const { rejectExisting, saveDirectory, saveFile } = await import('../../ops/node/backup/index.ts')
  const { describeNoInstant, listSpaces, openInstant, PARTLY_RESTORED, sourcesOf, spaceNamesOf, stateOf } =
    await import('../../ops/backup/index.ts')
  const readOptions = sourceOptions(parsed, output)
  const options = { replaces: parsed.flag('force'), isForEtcd: isForEtcd(parsed), cipher: await cipherOf(parsed) }
  const printSaved = (file: string, saved: VerifiedFile): number => {
    const code =
      saved.type === 'etcd'
        ? printEtcdSummary(output, file, 'written for etcd', saved.summary)
        : printSummary(output, file, saved.summary, 'written')
    if (saved.isPartial !== true) return saved.tear === undefined ? code : EXIT.withoutSome
    output.progress(`warning: ${file} has only a part of the space: ${PARTLY_RESTORED}`)
    return EXIT.withoutSome
  }
  if (parsed.flag('all-spaces'))
    return withClients(async (client) => {
      const sources = sourcesOf(client, await listSpaces(client, readOptions.serializable), readOptions)
      // Before any write is held.
      for (const name of sources.keys()) rejectExisting(join(path, `${name}${SUFFIX}`), options)
      const instant = await openInstant((internalsOf(client) as ClientInternals).world, sources, {
        isSerializable: readOptions.serializable,
        spaceNames: async () => spaceNamesOf(client),
      })
      let code: number = EXIT.ok
      try {
        await saveDirectory(instant, path, options, (file, result) => {
          if (result instanceof SkeinError) output.progress(`${file} was not written: ${result.message}`)
          else code = Math.max(code, printSaved(file, result))
        })
      } finally {
        await instant.close()
      }
      const record = instant.record()
      if (!record.isCommon) output.progress(describeNoInstant(record.reason))
      return code
    })
  rejectExisting(path, options)
  return withClients(async (client, spaceClient) => {
    const name = spaceName(parsed)
    const spaces = name === undefined ? [] : await client.spaces.list({ serializable: true })
    const source = sourcesOf(client, spaces, readOptions).get(name ?? '') ?? stateOf(spaceClient, readOptions)
    return printSaved(path, await saveFile(source, path, options))
  })
}

/** Verifies a backup file, an etcd data directory, all files of an `--all-spaces` directory, or the snapshots of a target. */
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
  const { TORN } = await import('../../ops/backup/index.ts')
  const cipher = await cipherOf(parsed)
  const verify = async (path: string, key: FileKey): Promise<number> => {
    requireFile(path)
    const { type, summary, tear } = await verifyFile(path, key)
    if (tear !== undefined) output.progress(`warning: ${path} ${TORN}: ${tear}`)
    if (type === 'skein')
      return Math.max(printSummary(output, path, summary, 'is intact'), tear === undefined ? 0 : EXIT.withoutSome)
    return printEtcdSummary(output, path, `is intact: a ${summary.kind} of etcd ${summary.version}`, summary)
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
  return code
}

const isDirectory = (path: string): boolean => statSync(path, { throwIfNoEntry: false })?.isDirectory() === true

/** `skein backup`: saves spaces to files, and dispatches to the commands for incremental backups. */
import { quote, SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import { allSpaceFilesIn, requireFile } from '../../ops/node/backup-files/index.ts'
import { printSummary, printEtcdSummary } from './print-summary.ts'
import { warnInsideDataDirectory } from './data-directory-warning.ts'
import type { FileKey, VerifiedFile } from '../../ops/node/backup/index.ts'
import { cipherOf, ENCRYPTION_OPTION } from './encryption-key.ts'
import { isTarget } from './known-target.ts'
import { isBucket, S3_OPTIONS } from './s3-settings.ts'
import { isForEtcd, sourceOptions } from './sources.ts'
import { DATA_OPTIONS, spaceName } from '../client-session.ts'
import { EXIT, usage } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import { flag, option, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'

export const BACKUP_OPTIONS: OptionSpecs = {
  ...DATA_OPTIONS,
  'all-spaces': flag('back up every space into DIR, one file each'),
  files: flag('with --all-spaces: also back up objects, buckets, permissions and access keys, incrementally'),
  at: option('SNAPSHOT', 'forget, check: only this snapshot, as named by backup list (default: all for check)'),
  'keep-days': option('DAYS', 'forget: prune older snapshots, except the newest one (required without --at)'),
  as: option('etcd', 'write an etcd snapshot, with everything that etcd can represent (default: Skein’s format)'),
  ...ENCRYPTION_OPTION,
  ...S3_OPTIONS,
  force: flag('replace an existing file once the new backup is complete'),
  serializable: flag('back up one server’s local state, which may lack the latest writes; works without a quorum'),
}

export async function backup(parsed: Parsed, output: Output, withClients: WithClients): Promise<number> {
  const [first, second, ...extra] = parsed.positionals
  const isAllSpaces = parsed.flag('all-spaces')
  if (first === undefined || extra.length > 0) usage('skein backup takes the name of a file, or status and a file')
  if (second !== undefined) {
    if (first === 'adopt') return (await import('./adopt.ts')).adopt(second, parsed, output)
    if (isTargetSubcommand(first)) {
      const { useTarget } = await import('./snapshot-commands.ts')
      return useTarget(first, second, parsed, output)
    }
    if (isBucket(second)) usage('skein backup status takes a file: see skein backup list and check')
    if (first !== 'status') usage(`skein backup takes one file, not also ${JSON.stringify(second)}`)
    return showStatus(second, parsed, output)
  }
  if (isAllSpaces && parsed.text('space') !== undefined) usage('give either --space or --all-spaces, not both')
  if (isForEtcd(parsed) && isAllSpaces) usage('--as etcd saves one space: name it with --space')
  if (isForEtcd(parsed) && parsed.text('encryption-key-file') !== undefined)
    usage('etcd cannot read an encrypted snapshot: give either --as etcd or --encryption-key-file')
  if (!isBucket(first)) warnInsideDataDirectory(first, output)
  if (parsed.flag('files')) {
    if (!isAllSpaces) usage('--files requires --all-spaces, because objects and their metadata belong together')
    const { saveWithObjects } = await import('./backup-objects.ts')
    return saveWithObjects(parsed, output, first)
  }
  if (isBucket(first)) usage('backups in s3://BUCKET need --all-spaces --files')
  return saveToFiles(first, parsed, output, withClients)
}

async function saveToFiles(path: string, parsed: Parsed, output: Output, withClients: WithClients): Promise<number> {
  const { rejectExisting, saveDirectory, saveFile } = await import('../../ops/node/backup/index.ts')
  const { listSpaces, PARTLY_RESTORED, sourcesOf, stateOf } = await import('../../ops/backup/index.ts')
  const readOptions = sourceOptions(parsed, output)
  const options = { replaces: parsed.flag('force'), isForEtcd: isForEtcd(parsed), cipher: await cipherOf(parsed) }
  const printSaved = (file: string, saved: VerifiedFile): number => {
    const code =
      saved.type === 'etcd'
        ? printEtcdSummary(output, file, 'written for etcd', saved.summary)
        : printSummary(output, file, saved.summary, 'written')
    if (saved.isPartial !== true) return code
    output.progress(`warning: ${file} has only a part of the space: ${PARTLY_RESTORED}`)
    return EXIT.withoutSome
  }
  if (parsed.flag('all-spaces'))
    return withClients(async (client) => {
      const spaces = await listSpaces(client, parsed.flag('serializable'))
      let code: number = EXIT.ok
      await saveDirectory(sourcesOf(client, spaces, readOptions), path, options, (file, result) => {
        if (result instanceof SkeinError) output.progress(`${file} was not written: ${result.message}`)
        else code = Math.max(code, printSaved(file, result))
      })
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

/** `skein backup status`: verifies a backup file, or all files of an `--all-spaces` directory. */
async function showStatus(location: string, parsed: Parsed, output: Output): Promise<number> {
  if (isTarget(location))
    usage(`${location} holds many backups. Verify them: ${commandLine(`backup check ${quote(location)}`)}`)
  requireFile(location)
  const { keysOfDirectory, verifyFile } = await import('../../ops/node/backup/index.ts')
  const cipher = await cipherOf(parsed)
  const verify = async (path: string, key: FileKey): Promise<number> => {
    requireFile(path)
    const { type, summary } = await verifyFile(path, key)
    if (type === 'skein') return printSummary(output, path, summary, 'is intact')
    return printEtcdSummary(output, path, `is intact: a ${summary.kind} of etcd ${summary.version}`, summary)
  }
  const files = allSpaceFilesIn(location)
  if (files.length === 0) return verify(location, { cipher })
  const keyOf = keysOfDirectory(location, cipher)
  let code: number = EXIT.ok
  for (const { name, file } of files)
    await verify(file, keyOf(name)).catch((error: unknown) => {
      if (!(error instanceof SkeinError) || !['backup-damaged', 'not-found'].includes(error.code)) throw error
      if (output.json) output.object({ file, problem: error.message })
      else output.progress(error.message)
      code = EXIT.refused
    })
  return code
}

type TargetSubcommand = 'list' | 'check' | 'forget'

function isTargetSubcommand(word: string): word is TargetSubcommand {
  return word === 'list' || word === 'check' || word === 'forget'
}

/** Calls `use` with the cluster's client and the selected space's client. */
export type WithClients = (use: (client: Client, spaceClient: Client) => Promise<number>) => Promise<number>

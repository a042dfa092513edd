/** `skein backup`. The backup file is renamed into place only when it is complete, verified and fsynced. */
import { closeSync, fsyncSync, lstatSync, mkdirSync, openSync, renameSync, writeSync } from 'node:fs'
import { dirname, join, resolve } from 'node:path'
import type { SpaceSource } from '../../ops/backup/index.ts'
import { quote, SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { BackupSummary } from '../../cluster/member/index.ts'
import { allSpaceFilesIn, requireFile, SUFFIX, summaryOf, writeManifest } from '../../ops/node/backup-files/index.ts'
import { printSummary, printEtcdSummary } from './print-summary.ts'
import { warnInsideDataDirectory } from './data-directory-warning.ts'
import type { EtcdFileSummary } from '../../ops/node/backup/index.ts'
import { isTarget } from './known-target.ts'
import { isBucket, S3_OPTIONS } from './s3-settings.ts'
import { isForEtcd, sourcesOf, stateOf, NO_QUORUM_HINT } from './sources.ts'
import { DATA_OPTIONS, spaceName } from '../client-session.ts'
import { EXIT, exitCodeOf, refuse, usage } from '../exit.ts'
import { commandLine } from '../command-name.ts'
import type { OptionSpecs, Parsed } from '../options.ts'
import { flag, option } from '../options.ts'
import type { Output } from '../output.ts'
import { temporaryAt, unwritable } from '../../ops/node/index.ts'

export const BACKUP_OPTIONS: OptionSpecs = {
  ...DATA_OPTIONS,
  'all-spaces': flag('back up every space into DIR, one file each'),
  files: flag('with --all-spaces: also back up objects, buckets, permissions and access keys, incrementally'),
  at: option('SNAPSHOT', 'forget, check: only this snapshot, as named by backup list (default: all for check)'),
  'keep-days': option('DAYS', 'forget: prune older snapshots, except the newest one (required without --at)'),
  as: option('etcd', 'write an etcd snapshot, with everything that etcd can represent (default: Skein’s format)'),
  ...S3_OPTIONS,
  force: flag('replace an existing file once the new backup is complete'),
  serializable: flag('back up one server’s local state, which may lack the latest writes; works without a quorum'),
}

export async function backup(parsed: Parsed, output: Output, withClients: WithClients): Promise<number> {
  const [first, second, ...more] = parsed.positionals
  const isAll = parsed.flag('all-spaces')
  if (first === undefined || more.length > 0) usage('skein backup takes the name of a file, or status and a file')
  if (second !== undefined) {
    if (isAboutTarget(first)) {
      const { useTarget } = await import('./snapshot-commands.ts')
      return useTarget(first, second, parsed, output)
    }
    if (isBucket(second)) usage('skein backup status takes a file: see skein backup list and check')
    if (first !== 'status') usage(`skein backup takes one file, not also ${JSON.stringify(second)}`)
    if (isTarget(second))
      usage(`${second} holds many backups. Verify them: ${commandLine(`backup check ${quote(second)}`)}`)
    requireFile(second)
    const { withBackup } = await import('../../ops/node/backup/index.ts')
    const files = allSpaceFilesIn(second).map(({ file }) => file)
    const verify = async (path: string): Promise<number> => {
      requireFile(path)
      return withBackup(path, async (file, etcd) => {
        if (etcd === undefined) return printSummary(output, path, await summaryOf(file), 'is whole')
        return printEtcdSummary(output, path, `is whole: a ${etcd.kind} of etcd ${etcd.version}`, etcd)
      })
    }
    if (files.length === 0) return verify(second)
    let code: number = EXIT.ok
    for (const path of files)
      await verify(path).catch((error: unknown) => {
        if (!(error instanceof SkeinError) || !['backup-damaged', 'not-found'].includes(error.code)) throw error
        if (output.json) output.object({ file: path, problem: error.message })
        else output.progress(error.message)
        code = EXIT.refused
      })
    return code
  }
  if (isAll && parsed.text('space') !== undefined) usage('give either --space or --all-spaces, not both')
  if (isForEtcd(parsed) && isAll) usage('--as etcd saves one space: name it with --space')
  if (!isBucket(first)) warnInsideDataDirectory(first, output)
  if (parsed.flag('files')) {
    if (!isAll) usage('--files goes with --all-spaces, because objects and their metadata belong together')
    const { saveWithObjects } = await import('./backup-objects.ts')
    return saveWithObjects(parsed, output, first)
  }
  if (isBucket(first)) usage('backups in s3://BUCKET need --all-spaces --files')
  if (!isAll) rejectExisting(first, parsed)
  return withClients(async (client, chosen) => {
    if (!isAll) {
      const name = spaceName(parsed)
      const spaces = name === undefined ? [] : await client.spaces.list({ serializable: true })
      return save(sourcesOf(client, spaces, parsed).get(name ?? '') ?? stateOf(chosen, parsed), first, parsed, output)
    }
    mkdirSync(first, { recursive: true })
    const sources = sourcesOf(client, await client.spaces.list({ serializable: parsed.flag('serializable') }), parsed)
    const files = Array.from(sources, ([name, source]) => [source, join(first, `${name}${SUFFIX}`)] as const)
    for (const [, file] of files) rejectExisting(file, parsed)
    writeManifest(first, Array.from(sources.keys()))
    // A space without a quorum must not block the backup of the others.
    let firstError: unknown
    for (const [source, file] of files)
      await save(source, file, parsed, output).catch((error: unknown) => {
        if (!(error instanceof SkeinError) || error.code !== 'no-leader') throw error
        output.progress(`${file} was not written: ${error.message}`)
        firstError ??= error
      })
    if (firstError !== undefined) throw firstError
    return EXIT.ok
  })
}

type AboutTarget = 'list' | 'check' | 'forget'

function isAboutTarget(word: string): word is AboutTarget {
  return word === 'list' || word === 'check' || word === 'forget'
}

function rejectExisting(file: string, parsed: Parsed): void {
  if (parsed.flag('force') || lstatSync(file, { throwIfNoEntry: false }) === undefined) return
  refuse('already-exists', `${file} exists already`, 'Choose another name, or replace it with --force.')
}

async function save(source: SpaceSource, file: string, parsed: Parsed, output: Output): Promise<number> {
  const least = await source.least()
  const path = resolve(file)
  const { path: unfinished, remove } = temporaryAt(`${path}.unfinished`)
  try {
    const { summary, etcd } = await receiveSince(least, source, path, unfinished)
    if (isForEtcd(parsed) && etcd === undefined)
      refuse('unimplemented', `${file} was not written, because no etcd could take it`, WHY_NOT_ETCD)
    // The backup lacks committed writes: the server that sent it was partitioned from the quorum.
    if (summary.revision < least)
      refuse(
        'no-leader',
        `the backup ends at revision ${summary.revision}, but revision ${least} was written before it`,
        NO_QUORUM_HINT,
      )
    // Check again: another program may have created the destination file during the download.
    rejectExisting(file, parsed)
    onDisk(path, () => renameSync(unfinished, path))
    syncDirectory(dirname(path))
    if (etcd !== undefined) return printEtcdSummary(output, file, 'written for etcd', etcd)
    return printSummary(output, file, summary as BackupSummary, 'written')
  } finally {
    remove()
  }
}

type Received = { readonly summary: BackupSummary | EtcdFileSummary; readonly etcd: EtcdFileSummary | undefined }

/**
 * Downloads a backup at revision `least` or later. Tries the other servers if the first one lags, for example because
 * it is partitioned or its disk is full.
 */
async function receiveSince(least: number, source: SpaceSource, path: string, unfinished: string): Promise<Received> {
  const from = async (server?: string): Promise<Received> => {
    await receive(source.parts(server), path, unfinished)
    const { withBackup } = await import('../../ops/node/backup/index.ts')
    return withBackup(unfinished, async (backup, etcd) => ({ summary: etcd ?? (await summaryOf(backup)), etcd }))
  }
  const first = await from()
  if (first.summary.revision >= least) return first
  for (const server of await source.servers()) {
    try {
      const other = await from(server)
      if (other.summary.revision >= least) return other
    } catch (error) {
      if (exitCodeOf(error) !== EXIT.unreachable) throw error
    }
  }
  return first
}

async function receive(parts: AsyncIterable<Uint8Array>, path: string, unfinished: string): Promise<void> {
  const file = onDisk(path, () => openSync(unfinished, 'w', 0o600))
  try {
    for await (const bytes of parts) onDisk(path, () => writeSync(file, bytes))
    onDisk(path, () => fsyncSync(file))
  } finally {
    closeSync(file)
  }
}

function onDisk<T>(path: string, act: () => T): T {
  try {
    return act()
  } catch (error) {
    return unwritable(path, error)
  }
}

const WHY_NOT_ETCD =
  'Available and sharded spaces have no revisions: save them without --as. Older servers must be upgraded first: skein upgrade finish'

/** Calls `use` with the cluster's client and the selected space's client. */
export type WithClients = (use: (client: Client, chosen: Client) => Promise<number>) => Promise<number>

function syncDirectory(path: string): void {
  const directory = openSync(path, 'r')
  try {
    fsyncSync(directory)
  } finally {
    closeSync(directory)
  }
}

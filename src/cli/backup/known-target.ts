/** Recognises a backup target (a directory or S3 bucket of incremental backups) without loading the backup code. */
import { existsSync, readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { withDisk } from '../../ops/node/backup-files/index.ts'
import { refuse, usage } from '../exit.ts'
import { flag, isGiven, type OptionSpecs, type Parsed } from '../options.ts'
import type { Output } from '../output.ts'
import { isBucket } from './s3-settings.ts'

/** Whether `place` is a target of `skein backup create`, rather than a backup file or a directory of them. */
export function isTarget(location: string): boolean {
  const has = (name: string): boolean => existsSync(join(location, name))
  return isBucket(location) || (has('moments') && (has('cluster') || has('pieces')))
}

export const CLOCK_STEP_OPTIONS: OptionSpecs = {
  'before-clock-step': flag(
    'if an archive has the time of --at more than once, because a clock was set back: take the first',
  ),
  'after-clock-step': flag('if an archive has the time of --at more than once: take the last'),
}

/** Starts the name of the temporary target through which an archive is restored into a running cluster. */
export const SNAPSHOT_OF_ARCHIVE = 'skein-archive-'

/** The folder of a member's archive, which may have outlived the marks. */
const SERVER = /^[0-9a-f]{1,16}-[0-9a-f]{8}$/

/** Whether continuous backup uses the directory or prefix, or `skein backup init` has marked it. */
export async function isArchive(location: string, parsed: Parsed, output: Output): Promise<boolean> {
  const marks = ['archive.json', 'archive-store.json']
  if (!isBucket(location)) {
    if (marks.some((name) => existsSync(join(location, name)))) return true
    const servers = join(location, 'servers')
    return (
      existsSync(servers) && statSync(servers).isDirectory() && readdirSync(servers).some((name) => SERVER.test(name))
    )
  }
  const open = (await import('./targets.ts')).storageAt(location, parsed, output)
  return withDisk(async (world) => {
    const target = open(world)
    if ((await target.list('archive', { limit: 10 })).some(({ name }) => marks.includes(name))) return true
    const found = await target.list('servers/', { limit: 10 })
    return found.some(({ name }) => SERVER.test(name.split('/')[1] ?? ''))
  })
}

export async function refuseArchive(location: string, parsed: Parsed, output: Output, hint: string): Promise<void> {
  if (await isArchive(location, parsed, output))
    refuse('invalid-request', `${location} is the target of continuous backup`, hint)
}

/**
 * Rejects options such as `--at` and `--bucket` if they do not apply to the backup: ignoring them restores the wrong
 * data.
 */
export function checkSelection(parsed: Parsed, location: string, hasArchive: boolean): void {
  const firstGivenOption = (names: readonly string[]): string | undefined =>
    names.find((name) => parsed.text(name) !== undefined)
  const bucketOption = firstGivenOption(['prefix', 'file', 'to'])
  if (bucketOption !== undefined && parsed.text('bucket') === undefined) usage(`--${bucketOption} requires --bucket`)
  const targetOption = firstGivenOption(['at', 'bucket'])
  if (targetOption !== undefined && !hasArchive && !isTarget(location))
    refuse(
      'not-found',
      `${location} has no backups with objects, so --${targetOption} selects nothing`,
      'skein backup create TARGET creates them.',
    )
}

/** With one of these, `--data` names a running cluster, or one member of a new one. */
const OTHER_RESTORES: readonly string[] =
  'whole-cluster space all-spaces bucket up-data name cluster cluster-token follow'.split(' ')

export const isIntoSingleServer = (parsed: Parsed): boolean =>
  isGiven(parsed, 'data') && !OTHER_RESTORES.some((name) => isGiven(parsed, name))

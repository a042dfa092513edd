/** Recognises a backup target (a directory or S3 bucket of incremental backups) without loading the backup code. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import { isBucket } from './s3-settings.ts'

/** Whether `place` is a target of `skein backup create --files`, rather than a backup file or a directory of them. */
export function isTarget(location: string): boolean {
  const has = (name: string): boolean => existsSync(join(location, name))
  return isBucket(location) || (has('moments') && (has('cluster') || has('pieces')))
}

/**
 * Rejects options such as `--at` and `--bucket` if they do not apply to the backup: ignoring them restores the wrong
 * data.
 */
export function checkSelection(parsed: Parsed, location: string): void {
  const firstGivenOption = (names: readonly string[]): string | undefined =>
    names.find((name) => parsed.text(name) !== undefined)
  const bucketOption = firstGivenOption(['prefix', 'file', 'to'])
  if (bucketOption !== undefined && parsed.text('bucket') === undefined) usage(`--${bucketOption} requires --bucket`)
  const targetOption = firstGivenOption(['at', 'bucket'])
  if (targetOption !== undefined && !isTarget(location))
    refuse(
      'not-found',
      `${location} has no backups with objects, so --${targetOption} selects nothing`,
      'skein backup create TARGET --all-spaces --files creates them.',
    )
}

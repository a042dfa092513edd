/** Recognises a backup target (a directory or S3 bucket of incremental backups) without loading the backup code. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import { isBucket } from './s3-settings.ts'

/** Whether `place` is a target of `skein backup --files`, rather than a backup file or a directory of them. */
export function isTarget(place: string): boolean {
  const has = (name: string): boolean => existsSync(join(place, name))
  return isBucket(place) || (has('moments') && (has('cluster') || has('pieces')))
}

/**
 * Rejects options such as `--at` and `--bucket` if they do not apply to the backup: ignoring them restores the wrong
 * data.
 */
export function checkSelection(parsed: Parsed, place: string): void {
  const given = (names: readonly string[]): string | undefined => names.find((name) => parsed.text(name) !== undefined)
  const ofBucket = given(['prefix', 'file', 'to'])
  if (ofBucket !== undefined && parsed.text('bucket') === undefined) usage(`--${ofBucket} requires --bucket`)
  const ofTarget = given(['at', 'bucket'])
  if (ofTarget !== undefined && !isTarget(place))
    refuse(
      'not-found',
      `${place} has no backups with objects, so --${ofTarget} selects nothing`,
      'skein backup TARGET --all-spaces --files creates them.',
    )
}

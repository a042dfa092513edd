/** Finds out what a person names without the code that reads and writes it, which every command would load otherwise. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { refuse, usage } from '../exit.ts'
import type { Parsed } from '../options.ts'
import { isBucket } from './s3-settings.ts'

/**
 * Whether `skein backup --files` has written there. Other backups are files, or directories with a file for each space.
 */
export function isTarget(place: string): boolean {
  const has = (name: string): boolean => existsSync(join(place, name))
  return isBucket(place) || (has('moments') && (has('cluster') || has('pieces')))
}

/** Refuses options that select something the backup cannot have. Ignoring them would restore something else. */
export function checkSelection(parsed: Parsed, place: string): void {
  const given = (names: readonly string[]): string | undefined => names.find((name) => parsed.text(name) !== undefined)
  const ofBucket = given(['prefix', 'file', 'to'])
  if (ofBucket !== undefined && parsed.text('bucket') === undefined) usage(`--${ofBucket} goes with --bucket`)
  const ofTarget = given(['at', 'bucket'])
  if (ofTarget !== undefined && !isTarget(place))
    refuse(
      'not-found',
      `${place} has no backups with files, so --${ofTarget} selects nothing`,
      'skein backup TARGET --all-spaces --files makes them.',
    )
}

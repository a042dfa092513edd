/** Finds out what a person names without the code that reads and writes it, which every command would load otherwise. */
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { isBucket } from './s3-settings.ts'

/**
 * Whether `skein backup --files` has written there. Other backups are files, or directories with a file for each space.
 */
export function isTarget(place: string): boolean {
  const has = (name: string): boolean => existsSync(join(place, name))
  return isBucket(place) || (has('moments') && (has('cluster') || has('pieces')))
}

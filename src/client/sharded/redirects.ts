/** Redirects: the errors with which a shard rejects a request or watch for keys that it no longer owns. */
import { SkeinError } from '../../platform/base/index.ts'
import { decodeShardRedirect } from '../../protocol/wire/index.ts'
import { shardOf, type Shard } from './shard-map.ts'

export type Redirect = {
  /** The child shard that owns the keys now. */
  readonly child: Shard
  /** The parent shard's last revision for the moved keys. The child shard continues from the next one. */
  readonly revision: number
  /** For a watch, the first undelivered revision on the parent shard; 0 if it was never established. */
  readonly next: number
}

/**
 * Whether the request had no effect because the shard does not own the keys. This also covers earlier attempts of the
 * same write, since a shard never regains keys.
 */
export function isWrongShard(error: unknown): boolean {
  return error instanceof SkeinError && (error.code === 'part-moved' || error.code === 'space-unknown')
}

/** Extracts the redirect from a `part-moved` error, if it has one. */
export function redirectIn(error: unknown): Redirect | undefined {
  if (!(error instanceof SkeinError) || error.code !== 'part-moved') return undefined
  const { moved, next } = error.details
  const found = typeof moved === 'string' ? decodeShardRedirect(moved) : undefined
  return found && { child: shardOf(found.part), revision: found.revision, next: typeof next === 'number' ? next : 0 }
}

/** Redirects: the errors with which a shard rejects a request or watch for keys that it no longer owns. */
import { SkeinError } from '../../platform/base/index.ts'
import { decodePartMoved } from '../../protocol/wire/index.ts'
import type { Part } from './part-map.ts'
import { partOf } from './part-map.ts'

export type Move = {
  /** The child shard that owns the keys now. */
  readonly heir: Part
  /** The parent shard's last revision for these keys. The child continues from the next one. */
  readonly revision: number
  /** For a watch, the first undelivered revision on the parent shard; 0 if it was never established. */
  readonly next: number
}

/**
 * Whether the request had no effect because the shard does not own the keys. This also covers earlier attempts of the
 * same write, since a shard never regains keys.
 */
export function isElsewhere(error: unknown): boolean {
  return error instanceof SkeinError && (error.code === 'part-moved' || error.code === 'space-unknown')
}

/** Extracts the redirect from a `part-moved` error, if it has one. */
export function moveIn(error: unknown): Move | undefined {
  if (!(error instanceof SkeinError) || error.code !== 'part-moved') return undefined
  const { moved, next } = error.details
  const found = typeof moved === 'string' ? decodePartMoved(moved) : undefined
  return found && { heir: partOf(found.part), revision: found.revision, next: typeof next === 'number' ? next : 0 }
}

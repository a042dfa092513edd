/** Detects a queue whose name lies under another queue's `jobs/` prefix, so that its keys look like that queue's jobs. */
import type { SkeinError } from '../../platform/base/index.ts'
import { collisionError } from '../primitives/name-collisions.ts'
import type { Records } from './key-layout.ts'

const NESTED = /(^|\/)jobs\/([!~]\d)?\d{16}-[0-9a-f]{16}(-[0-9a-z]{1,10})?$/

export function isNested(id: string): boolean {
  return NESTED.test(id)
}

/** The error for a queue whose key prefix overlaps another queue's. */
export function nestedIn({ name }: Records, id: string): SkeinError {
  const inner = `${name}/jobs/${id}`.replace(NESTED, '')
  return collisionError(`the queue ${name}`, `the queue ${inner}`)
}

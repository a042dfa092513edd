/** Deletes one object or version. Shared by DeleteObject and DeleteObjects. */
import type { Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { Ask } from './ask.ts'
import { changeObject } from './changing.ts'
import { isConditional } from './conditions.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { Context } from './service-types.ts'
import { NULL_VERSION } from './versions/names.ts'
import { removeVersion } from './versions/removing.ts'
import { PLAIN } from './versions/writing.ts'
import { changePlain, KEPT, type Written } from './writing.ts'

const CONDITION_ON_VERSION = problem(
  'NotImplemented',
  'A deletion can name a version or have a condition, but not both: a version never changes.',
)

/** An empty id is usually an unset variable. Reading it as no id would delete the current version. */
export const EMPTY_VERSION: Result<never, Problem> = problem('InvalidArgument', 'A version id must not be empty.')
const CONDITION_ON_TIME = problem('NotImplemented', 'A deletion takes no If-Unmodified-Since: use If-Match.')

/** Without a version id, a versioned bucket gets a delete marker. */
export function deleteOne(
  context: Context,
  ask: Ask,
  version: string | undefined,
  done: (deleted: Result<Written, Problem>) => void,
): void {
  if (version === '') return done(EMPTY_VERSION)
  if (ask.fields.has('if-unmodified-since')) return done(CONDITION_ON_TIME)
  if (version === undefined) return changeObject(context, { ask, isDone: () => false }, done)
  if (isConditional(ask)) return done(CONDITION_ON_VERSION)
  return removeVersion(context, ask, { version }, (removed) => {
    if (removed !== PLAIN) return done(removed)
    // In an unversioned bucket, an object's only version is `null`.
    if (version !== NULL_VERSION) return done(ok({ isNew: false }))
    // If versioning was enabled concurrently, start over: a delete marker would keep this version and hide newer ones.
    return changePlain(context, { ask, isDone: () => false }, (deleted) =>
      deleted === KEPT ? deleteOne(context, ask, version, done) : done(deleted),
    )
  })
}

/** Deletes one object or version. Shared by DeleteObject and DeleteObjects. */
import { ok, type Result } from '../../platform/base/index.ts'
import type { S3Request } from './request.ts'
import { writeObject } from './write-object.ts'
import { isConditional } from './preconditions.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { OperationContext } from './context.ts'
import { NULL_VERSION } from './versioning/version-ids.ts'
import { removeVersion } from './versioning/delete-version.ts'
import { UNVERSIONED } from './versioning/add-version.ts'
import { writeUnversioned, VERSIONED, type WriteResult } from './write-unversioned.ts'

const CONDITION_ON_VERSION = s3Error(
  'NotImplemented',
  'A deletion can name a version or have a condition, but not both: a version never changes.',
)

/**
 * An empty version id is usually an unset variable in the client. Treating it as absent would delete the current
 * version.
 */
export const EMPTY_VERSION: Result<never, S3Error> = s3Error('InvalidArgument', 'A version id must not be empty.')
const CONDITION_ON_TIME = s3Error('NotImplemented', 'A deletion takes no If-Unmodified-Since: use If-Match.')

/** Deletes an object or one version of it. Without a version id, a versioned bucket gets a delete marker. */
export function deleteOne(
  context: OperationContext,
  req: S3Request,
  version: string | undefined,
  done: (deleted: Result<WriteResult, S3Error>) => void,
): void {
  if (version === '') return done(EMPTY_VERSION)
  if (req.fields.has('if-unmodified-since')) return done(CONDITION_ON_TIME)
  if (version === undefined) return writeObject(context, { request: req, isDone: () => false }, done)
  if (isConditional(req)) return done(CONDITION_ON_VERSION)
  return removeVersion(context, req, { version }, (removed) => {
    if (removed !== UNVERSIONED) return done(removed)
    // In an unversioned bucket, an object's only version is `null`.
    if (version !== NULL_VERSION) return done(ok({ isNew: false }))
    // If versioning was enabled concurrently, start over: a delete marker would keep the `null` version and hide newer
    // ones.
    return writeUnversioned(context, { request: req, isDone: () => false }, (deleted) =>
      deleted === VERSIONED ? deleteOne(context, req, version, done) : done(deleted),
    )
  })
}

/**
 * Routes an object write to the unversioned (`write-unversioned.ts`) or versioned path (`versioning/add-version.ts`). The unversioned
 * write is tried optimistically, and fails on a versioned bucket.
 */
import type { Done } from '../../platform/base/index.ts'
import { withFreshDeadline } from './request.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { OperationContext } from './context.ts'
import { addVersion, UNVERSIONED } from './versioning/add-version.ts'
import { writeUnversioned, VERSIONED, OUTDATED, type ObjectWrite, type WriteResult } from './write-unversioned.ts'

const ABANDONED = s3Error('SlowDown', 'The upload was abandoned before it was complete: send it again.')

/**
 * Writes or deletes an object, re-evaluating preconditions after a conflict. If the new blob's placement group has
 * moved, re-replicates the blob first, so that the client need not upload it again.
 */
export function writeObject(context: OperationContext, change: ObjectWrite, done: Done<WriteResult, S3Error>): void {
  const { request: req, content } = change
  // Storing the blob can take long, as when it waits for the archive. Its client may have written something newer since.
  if (content !== undefined && 'written' in content && req.isCancelled?.() === true) {
    context.blobs.abandon(content.written)
    return done(ABANDONED)
  }
  return routeWrite(context, change, (result) => {
    const isUsed = result.ok && result.value.isNew
    if (isUsed || content === undefined || !('written' in content)) return done(result)
    const { blobs, clock } = context
    const isDisconnected = (): boolean => req.isCancelled?.() === true
    if (result !== OUTDATED || isDisconnected()) {
      blobs.abandon(content.written)
      return done(result)
    }
    return blobs.ensureReplicated(content.written, (written) => {
      if (written === undefined) return done(result)
      // Do not retry for a disconnected client: it may have written something newer through another server.
      if (!isDisconnected())
        return writeObject(
          context,
          { ...change, request: withFreshDeadline({ clock }, req), content: { written } },
          done,
        )
      blobs.abandon(written)
      return done(result)
    })
  })
}

function routeWrite(context: OperationContext, change: ObjectWrite, done: Done<WriteResult, S3Error>): void {
  const { versionedBuckets, objectLocks } = context
  const { bucket, key } = change.request
  if (versionedBuckets.has(bucket))
    return objectLocks.enter(`${bucket}/${key}`, (leave) =>
      addVersion(context, change, (result) => {
        leave()
        if (result !== UNVERSIONED) return done(result)
        versionedBuckets.delete(bucket)
        return routeWrite(context, change, done)
      }),
    )
  return writeUnversioned(context, change, (result) => {
    if (result !== VERSIONED) return done(result)
    versionedBuckets.add(bucket)
    return routeWrite(context, change, done)
  })
}

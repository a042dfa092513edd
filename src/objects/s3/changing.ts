/**
 * Routes an object write to the unversioned (`writing.ts`) or versioned path (`versions/writing.ts`). The unversioned
 * write is tried optimistically, and fails on a versioned bucket.
 */
import type { Done } from '../../platform/base/index.ts'
import { renewed } from './ask.ts'
import type { Problem } from './problem.ts'
import type { Context } from './service-types.ts'
import { addVersion, PLAIN } from './versions/writing.ts'
import type { Change, Written } from './writing.ts'
import { changePlain, KEPT, OUTDATED } from './writing.ts'

/**
 * Applies the write, re-evaluating preconditions after a conflict. If the new blob's placement group has moved,
 * re-replicates the blob first, so that the client need not upload it again.
 */
export function changeObject(context: Context, change: Change, done: Done<Written, Problem>): void {
  const { ask, content } = change
  decide(context, change, (result) => {
    const isUsed = result.ok && result.value.isNew
    if (isUsed || content === undefined || !('written' in content)) return done(result)
    const { blobs, clock } = context
    const isGone = (): boolean => ask.isGone?.() === true
    if (result !== OUTDATED || isGone()) {
      blobs.giveUp(content.written)
      return done(result)
    }
    return blobs.secure(content.written, (written) => {
      if (written === undefined) return done(result)
      // Do not retry for a disconnected client: it may have written something newer through another server.
      if (!isGone())
        return changeObject(context, { ...change, ask: renewed({ clock }, ask), content: { written } }, done)
      blobs.giveUp(written)
      return done(result)
    })
  })
}

function decide(context: Context, change: Change, done: Done<Written, Problem>): void {
  const { kept, lines } = context
  const { bucket, key } = change.ask
  if (kept.has(bucket))
    return lines.enter(`${bucket}/${key}`, (leave) =>
      addVersion(context, change, (result) => {
        leave()
        if (result !== PLAIN) return done(result)
        kept.delete(bucket)
        return decide(context, change, done)
      }),
    )
  return changePlain(context, change, (result) => {
    if (result !== KEPT) return done(result)
    kept.add(bucket)
    return decide(context, change, done)
  })
}

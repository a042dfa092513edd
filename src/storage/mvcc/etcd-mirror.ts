/**
 * Applies changes mirrored from an upstream etcd. Revision numbers are preserved, so clients can switch over and
 * resume. Leases never expire here: the upstream etcd decides that.
 */
import { EMPTY, err, failure, ok, type Result } from '../../platform/base/index.ts'
import type { FollowedChange, FollowedRevision } from '../../protocol/wire/index.ts'
import type { Work } from './time-slice.ts'
import { isTombstone } from './version-encoding.ts'
import type { Write } from './write.ts'

/** Applies one upstream revision. Fails with `invalid-request` if the store has diverged or a key is too long. */
export function* applyMirroredRevision(
  write: Write,
  { main, changes }: FollowedRevision,
  left: () => number,
): Work<Result<Uint8Array>> {
  for (const change of changes) {
    const applied = applyMirroredChange(write, change)
    if (!applied.ok) return applied
    if (left() <= 0) yield* write.pause()
  }
  if (changes.length === 0) return err(failure('invalid-request', `revision ${main} of the etcd has no changes`))
  return ok(EMPTY)
}

function applyMirroredChange(write: Write, { key, value, lease }: FollowedChange): Result<Uint8Array> {
  if (value !== undefined)
    return write.put({ key, value, lease, prevKv: false, ignoreValue: false, ignoreLease: false })
  const before = write.newest(key)
  if (before === undefined || isTombstone(before))
    return err(
      failure('invalid-request', 'the etcd has deleted a key that does not exist here: the two were not equal'),
    )
  write.deleteKeys([key])
  return ok(EMPTY)
}

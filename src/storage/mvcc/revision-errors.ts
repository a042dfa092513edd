/** Errors for revisions that cannot be read: those above the store's revision and those below the compacted one. */
import { failure, PHRASE, type Failure } from '../../platform/base/index.ts'

export function revisionInFuture(requested: number, current: number): Failure {
  const text = `revision ${requested} ${PHRASE.revisionRequested}, the store is at ${current}`
  return failure('future-revision', text, { etcd: 'ErrFutureRev', revision: current })
}

export function revisionCompacted(requested: number, compacted: number): Failure {
  const text = `revision ${requested} was asked for, the store is compacted at ${compacted}`
  return failure('compacted', text, { etcd: 'ErrCompacted', compacted })
}

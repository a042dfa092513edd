/**
 * Computes key hashes in the background, one request at a time and one time slice per turn. A snapshot install restarts
 * the current hash.
 */
import { err, failure, workSlice, type Result } from '../../../platform/base/index.ts'
import type { HashCursor, HashKind, HashScope, KeysHash } from '../../../storage/mvcc/index.ts'
import type { StoreView } from '../types.ts'
import type { World } from '../../../platform/world/index.ts'

/** Time budget for hashing keys in one event loop turn. */
const SLICE = { maxMs: 4, maxSteps: 8 } as const
const RECORDS_PER_STEP = 250
/** Maximum queued hash requests; more are rejected. */
const MAX_JOBS = 64

type HashRun = {
  readonly kind: HashKind
  readonly revision: number
  readonly done: (result: Result<KeysHash>) => void
  store: StoreView
  cursor: HashCursor
}

export interface Hashes {
  /**
   * Hashes the keys at a revision, or at the newest one if it is 0. Failures: compacted, future-revision,
   * too-many-requests, stopping.
   */
  compute(kind: HashKind, revision: number, done: (result: Result<KeysHash>) => void): void
  close(): void
}

export function createHashes(
  world: World,
  currentStore: () => StoreView,
  scope: () => HashScope | undefined = () => undefined,
): Hashes {
  let jobs: HashRun[] = []
  let isClosed = false

  const open = (store: StoreView, kind: HashKind, revision: number): HashCursor =>
    kind === 'etcd' ? store.etcdHash(revision) : store.hash(revision, world.checksum, scope)

  const finish = (job: HashRun, result: Result<KeysHash>): void => {
    jobs = jobs.filter((other) => other !== job)
    job.done(result)
  }

  const slice = (): void => {
    const [job] = jobs
    if (job === undefined || isClosed) return
    const store = currentStore()
    if (store !== job.store) {
      job.store = store
      job.cursor = open(store, job.kind, job.revision)
    }
    const { cursor } = job
    const isDone = workSlice(
      () => world.clock.monotonicMs(),
      SLICE,
      () => cursor.step(RECORDS_PER_STEP),
    )
    if (isDone) finish(job, cursor.result())
    if (jobs.length > 0) world.endOfTurn(slice)
  }

  return {
    compute(kind, revision, done) {
      if (isClosed) return done(err(failure('stopping', 'cannot compute the hash: this server is shutting down')))
      if (jobs.length >= MAX_JOBS)
        return done(
          err(
            failure('too-many-requests', `${jobs.length} hashes are being computed on this server, which is the limit`),
          ),
        )
      const store = currentStore()
      jobs.push({ kind, revision, done, store, cursor: open(store, kind, revision) })
      if (jobs.length === 1) world.endOfTurn(slice)
    },
    close() {
      isClosed = true
      const unfinished = jobs
      jobs = []
      for (const { done } of unfinished)
        done(err(failure('stopping', 'cannot compute the hash: this server is shutting down')))
    },
  }
}

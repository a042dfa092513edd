/**
 * Names new blobs, and writes their records before their first byte. The records are written for several blobs at once,
 * ahead of the uploads that will need them: otherwise each upload would wait for a transaction more. The more uploads
 * begin, the more names are kept ready. A server that gets no uploads keeps none.
 */
import { toHex } from '../../platform/base/index.ts'
import type { BlobName } from '../../storage/blobs/index.ts'
import type { RequestOp } from '../../protocol/etcd/index.ts'
import type { Timer, World } from '../../platform/world/index.ts'
import type { ShardChoice } from './shard-choice.ts'
import type { FilesSpace, BlobLeases, TakenLease } from '../metadata/index.ts'
import { deleting, encodeBlobRecord, isFirst, blobKey, putting } from '../metadata/index.ts'

const ID_BYTES = 16
const PATIENCE_MS = 15_000
/** Names that nobody has taken for so long are given up. */
const IDLE_MS = 10_000
/** The most names that are kept ready. */
const MOST_READY = 16
/** A transaction has at most 128 operations. */
const MOST_AT_ONCE = 64

/** A blob whose record exists as long as the lease. Whoever has taken the name releases the lease. */
export type NamedBlob = { readonly blob: BlobName; readonly lease: TakenLease }

export interface BlobNames {
  /** Calls back with a name, or with nothing if no record can be written now. */
  take(done: NameCallback): void
  /**
   * Deletes the records of blobs that nobody has kept, and tries again until that is answered. Their lease may last as
   * long as other uploads that share it.
   */
  giveUp(blobs: readonly BlobName[]): void
}

type NameCallback = (named: NamedBlob | undefined) => void

export type BlobNamesContext = {
  readonly world: Pick<World, 'clock' | 'random' | 'endOfTurn'>
  readonly files: Pick<FilesSpace, 'commit'>
  readonly leases: BlobLeases
  readonly choice: Pick<ShardChoice, 'choose' | 'isGood'>
}

/**
 * The version of a record is 1 as long as nobody has kept its blob. Each has a condition of its own, because some may
 * not exist.
 */
function deletingUnkept(blob: BlobName): RequestOp {
  const key = blobKey(blob)
  return { type: 'txn', txn: { compare: [isFirst(key)], success: [deleting(key)], failure: [] } }
}

export function createBlobNames({ world, files, leases, choice }: BlobNamesContext): BlobNames {
  const { clock, random } = world
  let ready: readonly NamedBlob[] = []
  let waiting: readonly NameCallback[] = []
  let isReserving = false
  /** How many names were taken since the timer was set. */
  let taken = 0
  let idle: Timer | undefined
  const untilMs = (): number => clock.monotonicMs() + PATIENCE_MS

  const forget = (names: readonly NamedBlob[]): void => {
    if (names.length === 0) return
    for (const { lease } of names) lease.release()
    giveUp(names.map(({ blob }) => blob))
  }

  const giveUp = (blobs: readonly BlobName[]): void =>
    files.commit({ compare: [], success: blobs.map(deletingUnkept), failure: [] }, { untilMs: untilMs() }, (result) => {
      if (!result.ok) clock.setTimer(PATIENCE_MS, () => giveUp(blobs))
    })

  const watchIdle = (): void => {
    idle ??= clock.setTimer(IDLE_MS, () => {
      idle = undefined
      const surplus = ready.slice(taken)
      ready = ready.slice(0, taken)
      taken = 0
      forget(surplus)
      if (ready.length > 0) watchIdle()
    })
  }

  /** Hands names to those who wait, in the order in which they came. */
  const serve = (names: readonly NamedBlob[]): void => {
    const served = waiting.slice(0, names.length)
    waiting = waiting.slice(names.length)
    ready = [...ready, ...names.slice(served.length)]
    for (const [at, done] of served.entries()) done(names[at])
  }

  /** Writes the records of as many blobs as uploads wait for, and of some more if uploads begin often. */
  const reserve = (): void => {
    const ahead = Math.min(taken - 1, MOST_READY)
    if (isReserving || (waiting.length === 0 && ready.length * 2 >= ahead)) return
    isReserving = true
    const count = Math.min(MOST_AT_ONCE, waiting.length + Math.max(0, ahead - ready.length))
    const asked = waiting.length
    const fail = (): void => {
      isReserving = false
      const failed = waiting.slice(0, asked)
      waiting = waiting.slice(asked)
      for (const done of failed) done(undefined)
      if (waiting.length > 0) reserve()
    }
    leases.take(untilMs(), (lease) => {
      if (lease === undefined) return fail()
      const shards = Array.from({ length: count }, choice.choose).filter((shard) => shard !== undefined)
      const names = shards.map((shard) => ({
        blob: { shard, id: toHex(random.bytes(ID_BYTES)) },
        lease: lease.share(),
      }))
      lease.release()
      if (names.length === 0) return fail()
      const success = names.map(({ blob }) => putting(blobKey(blob), encodeBlobRecord({ sizeBytes: 0 }), lease.id))
      return files.commit({ compare: [], success, failure: [] }, { untilMs: untilMs() }, (result) => {
        if (!result.ok) {
          // The answer may have been lost.
          forget(names)
          return fail()
        }
        isReserving = false
        serve(names)
        return reserve()
      })
    })
  }

  return {
    giveUp,
    take(done) {
      taken++
      watchIdle()
      const at = ready.findIndex(({ blob, lease }) => lease.isFresh() && choice.isGood(blob.shard))
      const named = ready[at]
      forget(ready.slice(0, named === undefined ? ready.length : at))
      ready = named === undefined ? [] : ready.slice(at + 1)
      if (named === undefined) waiting = [...waiting, done]
      else world.endOfTurn(() => done(named))
      reserve()
    },
  }
}

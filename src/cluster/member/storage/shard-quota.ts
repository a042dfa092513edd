/**
 * The quota of one shard. A shard normally splits long before it is full. If it outgrows the split, writes that grow it
 * are rejected from 90 % of the quota. No alarm is raised: deletes and non-growing writes continue while their history
 * fits in the remainder.
 *
 * Writes are checked before proposal, never at apply time, because sizes differ between replicas.
 */
import type { Failure } from '../../../platform/base/index.ts'
import { quotaOf, type Quota, type QuotaHost } from './quota.ts'
import type { SpaceSize } from './space-size.ts'
import { createWaitingWrites, type Admitted, type WaitingWrites } from './quota-wait-queue.ts'

/** Quota fraction from which growing writes are rejected. */
const GROWTH_FRACTION = 9 / 10

export type ShardQuotaHost = Pick<QuotaHost, 'sizeBytes' | 'history'> & {
  readonly own: Pick<SpaceSize, 'measure'>
  /** Builds the error for a full shard. `sizes` describes its size and quota. */
  readonly refusal: (sizes: string) => Failure
}

export function createShardQuota(
  quotaBytes: number | undefined,
  { own, history, sizeBytes, refusal }: ShardQuotaHost,
): Quota {
  const limitBytes = quotaOf(quotaBytes)
  const maxBytes = limitBytes * GROWTH_FRACTION
  /** The shard's last measured size, for the error message. */
  let lastBytes = 0

  /** Calls back with whether the shard's size plus `costBytes` stays below `withinBytes`. */
  const fits = (costBytes: number, withinBytes: number, done: (fits: boolean) => void): void =>
    own.measure(withinBytes, costBytes, (size) => {
      lastBytes = size
      done(size + costBytes < withinBytes)
    })
  const refuse = (costBytes: number, done: Admitted): void =>
    done(refusal(`it has ${lastBytes} bytes, the write may add ${costBytes}, and the quota is ${limitBytes}`))
  const createWaitQueue = (withinBytes: number): WaitingWrites | undefined =>
    history &&
    createWaitingWrites(history, {
      ...history,
      checkFit: (costBytes, done) => fits(costBytes, withinBytes, (isFitting) => done(isFitting ? 'well' : 'full')),
      refuse,
    })
  const growingWrites = createWaitQueue(maxBytes)
  const otherWrites = createWaitQueue(limitBytes)

  return {
    limitBytes,
    admit(costBytes, done, { grows = () => true } = {}) {
      // The whole database's size is an upper bound on the shard's.
      const databaseBytes = sizeBytes() + costBytes
      if (costBytes === 0) return done(undefined)
      if (databaseBytes >= limitBytes / 2) history?.compactIfDue()
      if (databaseBytes < maxBytes) return done(undefined)
      const waitOrReject = (waitQueue: WaitingWrites | undefined): void =>
        waitQueue === undefined ? refuse(costBytes, done) : waitQueue.add(costBytes, done)
      const useReserve = (): void =>
        fits(costBytes, limitBytes, (fitsInReserve) => (fitsInReserve ? done(undefined) : waitOrReject(otherWrites)))
      // Measuring a full shard against `maxBytes` waits for a scan, which this write does not need.
      if (lastBytes + costBytes >= maxBytes && !grows()) return useReserve()
      return fits(costBytes, maxBytes, (isFitting) => {
        if (isFitting) done(undefined)
        else if (grows()) waitOrReject(growingWrites)
        else useReserve()
      })
    },
    close() {
      growingWrites?.close()
      otherWrites?.close()
    },
  }
}

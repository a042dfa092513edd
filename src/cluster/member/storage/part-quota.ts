/**
 * Enforces the quota of one part of a wide space. A part is cut long before it is full. If it grows faster than that,
 * it refuses growth from nine tenths of the quota on, until a cut has made room. No alarm is raised, because each write
 * is judged by itself: deletions go on, and so does what makes no key larger, as long as its history fits into the rest
 * of the quota.
 *
 * Writes are judged before they are proposed and never when they are applied, because sizes differ between copies.
 */
import type { Failure } from '../../../platform/base/index.ts'
import type { Quota, QuotaHost } from './quota.ts'
import { quotaOf } from './quota.ts'
import type { StoredBytes } from './stored-bytes.ts'
import type { Admitted, WaitingWrites } from './waiting-writes.ts'
import { createWaitingWrites } from './waiting-writes.ts'

/** From this share of the quota on, the part does not grow. */
const MOST = 9 / 10

export type PartQuotaHost = Pick<QuotaHost, 'sizeBytes' | 'history'> & {
  readonly own: Pick<StoredBytes, 'measure'>
  /** Says why there is no room. `sizes` is a text with the size and the quota. */
  readonly refusal: (sizes: string) => Failure
}

export function createPartQuota(
  quotaBytes: number | undefined,
  { own, history, sizeBytes, refusal }: PartQuotaHost,
): Quota {
  const limitBytes = quotaOf(quotaBytes)
  const mostBytes = limitBytes * MOST
  /** The size at the last look. */
  let lastBytes = 0

  /** Calls back with whether so much can be added to the part. */
  const fits = (costBytes: number, withinBytes: number, done: (fits: boolean) => void): void =>
    own.measure(withinBytes, costBytes, (size) => {
      lastBytes = size
      done(size + costBytes < withinBytes)
    })
  const refuse = (costBytes: number, done: Admitted): void =>
    done(refusal(`it has ${lastBytes} bytes, the write may add ${costBytes}, and the quota is ${limitBytes}`))
  const waitsFor = (withinBytes: number): WaitingWrites | undefined =>
    history &&
    createWaitingWrites(history, {
      ...history,
      judge: (costBytes, done) => fits(costBytes, withinBytes, (isFitting) => done(isFitting ? 'well' : 'full')),
      refuse,
    })
  const growing = waitsFor(mostBytes)
  const others = waitsFor(limitBytes)

  return {
    limitBytes,
    admit(costBytes, done, { grows = () => true } = {}) {
      // All spaces of the server together have this size.
      const wholeBytes = sizeBytes() + costBytes
      if (costBytes === 0) return done(undefined)
      if (wholeBytes >= limitBytes / 2) history?.look()
      if (wholeBytes < mostBytes) return done(undefined)
      const full = (waits: WaitingWrites | undefined): void =>
        waits === undefined ? refuse(costBytes, done) : waits.add(costBytes, done)
      return fits(costBytes, mostBytes, (isFitting) => {
        if (isFitting) done(undefined)
        else if (grows()) full(growing)
        else fits(costBytes, limitBytes, (isInRest) => (isInRest ? done(undefined) : full(others)))
      })
    },
    close() {
      growing?.close()
      others?.close()
    },
  }
}

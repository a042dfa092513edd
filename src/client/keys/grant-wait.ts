/**
 * Applies a call's timeout and signal to the lease for its TTL. Calls share the grant, which therefore has the client's
 * timeout: a call stops waiting for it earlier, or has it repeated. A lease that is granted twice only expires unused.
 */
import { failure, SkeinError } from '../../platform/base/index.ts'
import { isTransient } from '../base/wait-scope.ts'
import type { GrantWait } from '../leases/ttl-leases.ts'
import type { CallOptions } from '../rpc/index.ts'
import { Deadline, type DeadlineHost } from './deadline.ts'

const BACKOFF_MS = 500

export type GrantLimits = {
  readonly wait: GrantWait | undefined
  /** Gives the write the time that the grant has left. */
  readonly limit: <Options extends CallOptions | undefined>(options: Options) => Options
}

const CLIENT_LIMITS: GrantLimits = { wait: undefined, limit: (options) => options }

const notGranted = (): SkeinError =>
  new SkeinError(failure('unreachable', 'the write was not sent: the lease for its TTL was not granted in time'))

export function grantLimitsOf(host: DeadlineHost | undefined, options: CallOptions | undefined): GrantLimits {
  if (host === undefined || (options?.timeoutMs ?? options?.signal) === undefined) return CLIENT_LIMITS
  const deadline = new Deadline(host, options)
  const wait: GrantWait = async (obtain) => {
    for (;;) {
      try {
        return await deadline.race(obtain(), notGranted)
      } catch (error) {
        if (!isTransient(error)) throw error
      }
      await deadline.backOff(BACKOFF_MS)
      if (deadline.leftMs() <= 0) throw notGranted()
    }
  }
  return { wait, limit: (given) => deadline.limit(given) }
}

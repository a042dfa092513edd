/** Reports each call to the `onCall` hook, for metrics and logs. */
import { callback, SkeinError } from '../../platform/base/index.ts'
import type { CallReport } from './options.ts'
import type { Call, Calls } from './calls.ts'

export function withCallReports(calls: Calls, onCall: ((report: CallReport) => void) | undefined): Calls {
  if (onCall === undefined) return calls
  const { clock, warn } = calls.world
  const report = callback(warn, 'the function onCall', onCall)
  const call: Call = async (rpc, options) => {
    const beganMs = clock.monotonicMs()
    const notify = (error?: SkeinError): void =>
      report({
        method: rpc.path.replace(/^\/\w+\./, ''),
        durationMs: clock.monotonicMs() - beganMs,
        error,
      })
    try {
      const response = await calls.call(rpc, options)
      notify()
      return response
    } catch (error) {
      if (error instanceof SkeinError) notify(error)
      throw error
    }
  }
  return { ...calls, call }
}

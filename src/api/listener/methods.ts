/** The listener's gRPC methods by path, each with its handler and metrics. */
import { MethodCounters } from './method-counters.ts'
import { callStatsOf, type CallStats, type CallStatsByKind } from './call-stats.ts'
import type { Services, StreamHandler, UnaryHandler } from './types.ts'

export type Method =
  | {
      readonly type: 'unary'
      readonly handler: UnaryHandler
      readonly counters: MethodCounters
      /** The read or write statistics in which this method's calls are counted, if any. */
      readonly work: CallStats | undefined
    }
  | { readonly type: 'streaming'; readonly handler: StreamHandler; readonly counters: MethodCounters }

export function methodsOf(
  services: Pick<Services, 'unary' | 'streaming'>,
  callStats: CallStatsByKind,
): ReadonlyMap<string, Method> {
  const methods = new Map<string, Method>()
  for (const [path, handler] of services.streaming ?? [])
    methods.set(path, { type: 'streaming', handler, counters: new MethodCounters(path, 'bidi_stream') })
  for (const [path, handler] of services.unary)
    methods.set(path, {
      type: 'unary',
      handler,
      counters: new MethodCounters(path, 'unary'),
      work: callStatsOf(path, callStats),
    })
  return methods
}

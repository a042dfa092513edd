/**
 * Records histories of client operations, and checks them against consistency models. Start with `history.ts`;
 * `jepsen/check.ts` also reads the histories of other tools.
 *
 * Guarantees: (1) checkers use only what clients observed, so they work on any system, simulated or real; (2) a
 * violation comes with a witness; (3) a check that runs out of time or memory is undecided, never a pass.
 * Never: depends on the simulator or a server.
 * Source: Herlihy and Wing, "Linearizability" (1990); Adya's thesis (1999); jepsen-io/elle; anishathalye/porcupine.
 */
export { checkElections } from './guarantees/election.ts'
export { type Answer, type Call, createHistory, type HistoryRecorder, type Operation } from './history.ts'
export { checkLinearizable } from './guarantees/key-value.ts'
export { checkHistory, type CheckHistoryOptions, type HistoryVerdict } from './jepsen/check.ts'
export { type ModelName, MODELS } from './jepsen/validate-responses.ts'
export { type Converted, convertHistory, type ConvertOptions } from './jepsen/convert.ts'
export { type Format, FORMATS } from './jepsen/events.ts'
export { guessFormat, guessModel } from './jepsen/guess.ts'
export { historyLines } from './jepsen/export-history.ts'
export { checkRevisions } from './guarantees/revisions.ts'
export { type AcknowledgedWrite, checkWatches, type WatchSegment } from './guarantees/watch.ts'
export {
  type FencedWrite,
  type Hold,
  checkHoldings,
  checkOrder,
  checkTaken,
  checkTokens,
  checkTurns,
  type LineChange,
} from './guarantees/lock.ts'
export { checkLeaseEnd, checkLeaseKeys, type LeaseRevision } from './guarantees/lease.ts'
export { type Evidence, problemsOf } from './guarantees/evidence.ts'
export { checkConvergence, type Replica } from './guarantees/convergence.ts'
export { checkMonotonicReads } from './guarantees/monotonic-reads.ts'
export { deepPlace, TOO_DEEP } from './json-depth.ts'
export { type Limit, type LimitedCall, checkLimit } from './guarantees/rate-limit.ts'
export { type Effect, type Part, type Saw, type Wrote, checkAvailable } from './guarantees/eventual-consistency.ts'
export { type Interval, checkOutages } from './guarantees/outages.ts'
export { checkPatience, type Wait } from './guarantees/failover-latency.ts'
export { checkQueueFlow, type FlowHistory, type ObservedClaim } from './guarantees/queue-flow.ts'
export { LATE_MS } from './jepsen/leases.ts'
export { MAX_STEPS } from './jepsen/search.ts'

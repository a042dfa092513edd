/**
 * Records histories of client operations, and checks them against consistency models. Start with `history.ts`;
 * `check/check.ts` also reads the histories of other tools.
 *
 * Guarantees: (1) checkers use only what clients observed, so they work on any system, simulated or real; (2) a
 * violation comes with a witness; (3) a check that runs out of time or memory is undecided, never a pass.
 * Never: depends on the simulator or a server.
 * Source: Herlihy and Wing, "Linearizability" (1990); Adya's thesis (1999); jepsen-io/elle; anishathalye/porcupine.
 */
export { judgeElections } from './judges/election.ts'
export { type Answer, type Call, createHistory, type HistoryRecorder, type Operation } from './history.ts'
export { checkLinearizable } from './judges/linearizability.ts'
export { checkHistory, type CheckHistoryOptions, type HistoryVerdict } from './check/check.ts'
export { type ModelName, MODELS } from './check/answers.ts'
export { type Converted, convertHistory, type ConvertOptions } from './check/convert.ts'
export { type Format, FORMATS } from './check/events.ts'
export { guessFormat, guessModel } from './check/guess.ts'
export { historyLines } from './check/lines.ts'
export { judgeRevisions } from './judges/revisions.ts'
export { type AcknowledgedWrite, judgeWatches, type WatchSegment } from './judges/watch.ts'
export {
  type FencedWrite,
  type Hold,
  judgeHoldings,
  judgeOrder,
  judgeTaken,
  judgeTokens,
  judgeTurns,
  type LineChange,
} from './judges/lock.ts'
export { judgeLeaseEnd, judgeLeaseKeys, type LeaseRevision } from './judges/lease.ts'
export { type Evidence, problemsOf } from './judges/evidence.ts'
export { judgeConvergence, type Replica } from './judges/convergence.ts'
export { checkMonotonicReads } from './judges/monotonic.ts'
export { deepPlace, TOO_DEEP } from './depth.ts'
export { type Limit, type LimitedCall, judgeLimit } from './judges/limits.ts'
export { type Effect, type Part, type Saw, type Wrote, judgeAvailable } from './judges/available.ts'
export { type Interval, judgeOutages } from './judges/outages.ts'
export { judgePatience, type Wait } from './judges/patience.ts'

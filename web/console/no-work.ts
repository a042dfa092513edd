/**
 * Bundle stubs for the client's workers, locks and counters, to shrink the console. It only inspects their keys and
 * changes them with ordinary writes.
 */
function missing(): never {
  throw new Error('the console has no workers, locks or counters of its own')
}
const nothing = (): undefined => undefined

export { missing as createBarrier, missing as createDoubleBarrier, missing as createElection }
export { missing as lock, missing as tryLock }
export { missing as createCounter, missing as createCasUpdater, missing as createRateLimiter }
export { missing as Dispatcher, missing as jobOf, missing as startWork }
export { missing as awaitResult, missing as repeatJob }
/** Every queue handle calls this on creation, but uses the result only to process jobs. */
export { nothing as createJobWaits }

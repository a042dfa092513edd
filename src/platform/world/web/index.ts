/**
 * HTTP requests, clock and randomness for code that runs in both browsers and Node.js.
 * Start with `requests.ts`.
 *
 * Guarantees: (1) an aborted request makes no more callbacks.
 * Never: imports a Node.js module.
 * Source: WHATWG Fetch, Streams and Encoding.
 */
export { createPageClock, webClock, webRandom } from './clock.ts'
export { openIndexedRecords } from './indexeddb-records.ts'
export {
  canShare,
  isVisible,
  openChannel,
  persist,
  requestLock,
  warnPage,
  watchNetwork,
  watchSleep,
} from './browser-page.ts'
export { readEventStream, type LiveStatus, type ReadEventStreamOptions } from './read-event-stream.ts'
export { fetchLines } from './requests.ts'

/** The entry point `skein/live`: reads an `eventStream` in a browser. */
export { readEventStream, type LiveStatus, type ReadEventStreamOptions } from './platform/world/web/index.ts'

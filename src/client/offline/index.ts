/**
 * The offline client (`skein/edge`): applies writes locally at once, persists them, and pushes them to an available
 * space when a server is reachable. Start with `device.ts`.
 *
 * Guarantees: (1) a write is persisted with its target server before it is sent, and takes effect exactly once; (2) a
 * write replaces only the values that its client had seen; (3) the cache and its version vector change atomically; (4)
 * a rejected write, or a value that the servers have lost, is returned to the application.
 * Never: acts as a replica or assigns dots; depends on a platform: storage, requests and time are injected.
 * Source: Zawirski et al., "Write Fast, Read in the Past: Causal Consistency for Client-Side Applications" (2015).
 */
export type { Edge, EdgeCounter, EdgeRefusal, EdgeRegister, EdgeSet, EdgeState, TextCodec } from './api.ts'
export { openOfflineClient, type OfflineClient } from './device.ts'
export { createHttpRemote, type RequestLines } from './http-remote.ts'
export { keyOf } from './keys.ts'
export { createMemoryStore } from './memory-store.ts'
export { cachedToken, validateOfflineOptions, openOn, type DeviceOptions } from './open.ts'
export { openRecordFile } from './file-store.ts'
export type { Store } from './types.ts'
export type { EdgeWrite } from './write-handles.ts'

/** The `skein/edge` entry point in browsers: an offline client that stores its data in IndexedDB, shared by tabs. */
import type { DeviceOptions, Edge } from './client/offline/index.ts'
import { validateOfflineOptions, createMemoryStore, openOn } from './client/offline/index.ts'
import {
  fetchLines,
  canShare,
  createPageClock,
  isVisible,
  openChannel,
  openIndexedRecords,
  persist,
  requestLock,
  warnPage,
  watchNetwork,
  watchSleep,
  webRandom,
} from './platform/world/web/index.ts'

export { SkeinError, type Failure, type FailureCode } from './platform/base/index.ts'
export type {
  DeviceOptions,
  Edge,
  EdgeCounter,
  EdgeRefusal,
  EdgeRegister,
  EdgeSet,
  EdgeState,
  EdgeWrite,
  TextCodec,
} from './client/offline/index.ts'

/** The options of `openEdge`. */
export type EdgeOptions = DeviceOptions

/**
 * Opens an offline client, without waiting for a connection.
 *
 * ```ts
 * const notes = await openEdge({ url: '/skein/notes', person: 'ann', keep: ['user/ann/'], token: fetchToken })
 * notes.register('user/ann/title').put('Oslo')
 * ```
 */
export async function openEdge(options: EdgeOptions): Promise<Edge> {
  validateOfflineOptions(options)
  const clock = createPageClock()
  const platform = { clock, random: webRandom, ask: fetchLines, watchNetwork, warn: warnPage }
  const name = `skein-edge ${options.url} ${options.person}`
  const records = (await canShare(name)) ? await openIndexedRecords(name) : undefined
  if (records === undefined) return openOn({ ...platform, store: createMemoryStore(), isBrief: true }, options)
  let isPersistent = false
  const store = {
    ...records,
    get kept() {
      return isPersistent ? 'kept' : 'may-be-deleted'
    },
  } as const
  const keptLater = persist().then((agrees) => void (isPersistent = agrees))
  const sharing = {
    store,
    lock: (isTaken: boolean, held: (release: () => void) => void, lost: () => void) =>
      requestLock(name, isTaken, held, lost),
    channel: openChannel(name, () => clock.runLate()),
    isVisible,
    watchSleep,
  }
  return openOn({ ...platform, store, sharing, keptLater }, options)
}

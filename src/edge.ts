/** The `skein/edge` entry point on Node.js: an offline client that stores its data in a directory. */
import { refuse, SkeinError } from './platform/base/index.ts'
import type { DeviceOptions, Edge, Store } from './client/offline/index.ts'
import { validateOfflineOptions, openOn, openRecordFile } from './client/offline/index.ts'
import { bindContext } from './platform/world/index.ts'
import { asyncContext, openNodeWorld, warn, watchAddresses } from './platform/world/node/index.ts'
import { fetchLines, webClock, webRandom } from './platform/world/web/index.ts'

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
export type EdgeOptions = DeviceOptions & {
  /**
   * The offline client's data directory. Required on Node.js; optional in the type only because browser code is checked
   * against it too.
   */
  readonly directory?: string
}

/**
 * Opens an offline client, without waiting for a connection.
 *
 * ```ts
 * const notes = await openEdge({ url, person: 'ann', keep: ['user/ann/'], token: fetchToken, directory: './notes' })
 * notes.register('user/ann/title').put('Oslo')
 * ```
 */
export async function openEdge({ directory, ...options }: EdgeOptions): Promise<Edge> {
  if (directory === undefined) refuse('invalid-request', 'on Node.js a device needs the option directory')
  validateOfflineOptions(options)
  const watchNetwork = (changed: () => void): (() => void) => watchAddresses(webClock, changed)
  const bind = <F>(given: F): F => bindContext(asyncContext, given)
  const platform = { clock: webClock, random: webRandom, ask: fetchLines, watchNetwork, warn, bind }
  return openOn({ ...platform, store: await openStore(directory) }, { ...options, token: bind(options.token) })
}

/** Rejects with a SkeinError if another program uses the directory. */
async function openStore(directory: string): Promise<Store> {
  const { disk, checksum } = openNodeWorld({
    onFail({ message }) {
      refuse('internal', message)
    },
  })
  const store = await new Promise<Store>((resolve, reject) => {
    openRecordFile({ disk, checksum, directory }, (opened) => {
      if (opened.ok) resolve(opened.value)
      else reject(new SkeinError(opened.error))
    })
  })
  /** Run callbacks in a microtask, so that the application's exceptions do not stop this World. */
  const outside =
    <T extends readonly unknown[]>(done: (...args: T) => void) =>
    (...args: T): void =>
      void Promise.resolve().then(() => done(...args))
  return {
    kept: store.kept,
    load: (done) => store.load(outside(done)),
    commit: (changes, done) => store.commit(changes, outside(done)),
    clear: (done) => store.clear(outside(done)),
    close: (done) => store.close(outside(done)),
  }
}

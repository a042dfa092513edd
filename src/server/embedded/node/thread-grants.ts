/** Carries grants for local reads from the server's thread to the application's. */
import type { LocalServer, LocalStore } from '../../../client/index.ts'
import type { ReadGrant, RunningServer } from '../../../cluster/member/index.ts'
import { nodeSharedMemory, time, type Thread } from '../../../platform/world/node/index.ts'
import { endSharing } from '../../../storage/engine/index.ts'
import type { LocalStores } from '../index.ts'

type Metadata = Parameters<LocalServer['open']>[1]

export type GrantRequestMessage = { readonly type: 'grant-reads'; readonly space: string; readonly metadata: Metadata }

/** The server answers requests in order. */
export type GrantMessage =
  | { readonly type: 'reads-granted'; readonly grant: ReadGrant | undefined }
  | { readonly type: 'share-ended'; readonly shareId: number }

/** The server's side. */
export class GrantIssuer {
  readonly #send: (message: GrantMessage) => void
  readonly #open = new Map<number, ReadGrant['location']>()
  #nextId = 1

  constructor(send: (message: GrantMessage) => void) {
    this.#send = send
  }

  onRequest(server: RunningServer, { space, metadata }: GrantRequestMessage): void {
    const shareId = this.#nextId++
    const onEnd = (): void => {
      this.#open.delete(shareId)
      this.#send({ type: 'share-ended', shareId })
    }
    const grant = server.grantReads(space, { by: { metadata }, shareId, onEnd })
    if (grant !== undefined) this.#open.set(grant.shareId, grant.location)
    this.#send({ type: 'reads-granted', grant })
  }

  /** A server that fails closes nothing. Call before its directory is unlocked, and so may get another writer. */
  endAll(): void {
    for (const location of this.#open.values()) endSharing(nodeSharedMemory, location)
  }
}

/** The application's side. */
export class GrantReceiver {
  readonly #thread: Pick<Thread, 'send' | 'isRunning' | 'sharesAddons'>
  readonly #waiting: ((store: LocalStore | undefined) => void)[] = []
  #loading: Promise<LocalStores | undefined> | undefined
  #stores: LocalStores | undefined
  #isClosed = false

  constructor(thread: Pick<Thread, 'send' | 'isRunning' | 'sharesAddons'>) {
    this.#thread = thread
  }

  readonly open: LocalServer['open'] = async (space, metadata) => {
    if (!this.#thread.sharesAddons) return undefined
    // A test runner or a bundler may be unable to load it. The server then answers all reads.
    this.#loading ??= import('./local-reader.ts')
      .then(async ({ loadLocalStores }) => loadLocalStores(this.#thread.isRunning))
      .catch(() => undefined)
    this.#stores = await this.#loading
    if (this.#stores === undefined || this.#isClosed) return undefined
    this.#thread.send({ type: 'grant-reads', space, metadata } satisfies GrantRequestMessage)
    return new Promise((resolve) => void this.#waiting.push(resolve))
  }

  onMessage(message: GrantMessage): void {
    if (message.type === 'share-ended') this.#stores?.onEnded(message.shareId)
    else this.#waiting.shift()?.(message.grant && this.#stores?.open(message.grant, () => time().Date.now()))
  }

  /** A test runner fails a module that loads after its test has ended. */
  async whenLoaded(): Promise<void> {
    await this.#loading
  }

  /** Call before the server stops: it must be the last to close its file. */
  close(): void {
    this.#isClosed = true
    this.#stores?.close()
    for (const resolve of this.#waiting.splice(0)) resolve(undefined)
  }
}

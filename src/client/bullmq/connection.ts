/** A back end's client and life cycle: readiness, its entry in `getWorkers`, its lease, and closing. */
import type { WorkerOptions } from 'bullmq'
import { refuse, text, toHex } from '../../platform/base/index.ts'
import type { Client, ClientOptions, Lease } from '../index.ts'
import { isStoreFull, skipIfFull } from './full-store.ts'
import type { QueueKeys } from './keys.ts'
import { sessionOf, type BoundQueue, type Host, type Session } from './session.ts'

/** The options of `Skein.connect`, or a client or strong space to share. A shared client is never closed. */
export type SkeinConnection = ClientOptions | { readonly client: Client }
/** What BullMQ uses a back end for: `blocking` for `QueueEvents`, `withBlockingConnection` for a `Worker`. */
export type BackendRole = { readonly blocking?: boolean; readonly withBlockingConnection?: boolean }
export type ConnectingHost = Host & { readonly connect: (options: ClientOptions) => Client }
export type BackendOptions = Partial<Omit<WorkerOptions, 'connection'>> & {
  readonly connection?: SkeinConnection
  readonly streams?: { readonly events?: { readonly maxLen?: number } }
}

/** The lease outlasts a lock and the next two stall checks by this much, so that it is only a backstop. */
const LEASE_SLACK_MS = 10_000
const MAX_LEASE_SECONDS = 86_400 * 365

function clientOf({ connect }: ConnectingHost, connection: unknown): { client: Client; isOwn: boolean } {
  const given = typeof connection === 'object' && connection !== null ? connection : {}
  if ('client' in given) {
    const other = Object.keys(given).find((name) => name !== 'client')
    if (other !== undefined) refuse('invalid-request', `connection.${other} has no effect beside connection.client`)
    return { client: given.client as Client, isOwn: false }
  }
  if (!('endpoints' in given))
    refuse(
      'invalid-request',
      'a connection to Skein needs endpoints or a client',
      "Write connection: { endpoints: ['127.0.0.1:7701'] } instead of Redis's host and port.",
    )
  return { client: connect(given as ClientOptions), isOwn: true }
}

export class Connection {
  readonly session: Session
  closing: Promise<void> | undefined
  readonly #isOwn: boolean
  readonly #leaseSeconds: number
  readonly #calls = new Set<Promise<unknown>>()
  #ready: Promise<void> | undefined
  #lease: Promise<Lease> | undefined
  #presence: { readonly key: string; readonly name: string } | undefined

  constructor(host: ConnectingHost, { connection, lockDuration = 0, stalledInterval = 0 }: BackendOptions) {
    const { client, isOwn } = clientOf(host, connection)
    this.session = sessionOf(client, host)
    this.#isOwn = isOwn
    this.#leaseSeconds = Math.min(
      Math.ceil((lockDuration + 2 * stalledInterval + LEASE_SLACK_MS) / 1_000),
      MAX_LEASE_SECONDS,
    )
  }

  /** Resolves once the cluster has answered a read. After a failure, the next call tries again. */
  async ready(queue: QueueKeys): Promise<void> {
    const { client, internals } = this.session
    this.#ready ??= this.track(async () => {
      await client.get(queue.settings())
      await internals.time.synced()
    }).catch((error: unknown) => {
      this.#ready = undefined
      throw error
    })
    return this.#ready
  }

  /** Runs a call that `close` waits for. */
  async track<T>(call: () => Promise<T>): Promise<T> {
    const result = call()
    this.#calls.add(result)
    try {
      return await result
    } finally {
      this.#calls.delete(result)
    }
  }

  /** Lists this connection among the queue's clients, until it closes or its lease expires. */
  async announce(queue: QueueKeys, name: string): Promise<void> {
    const key = this.#presence?.key ?? queue.own('clients', toHex(this.session.internals.world.random.bytes(8)))
    const isGranted = this.#lease !== undefined
    this.#presence = { key, name }
    const lease = await this.lease(queue)
    if (isGranted) await this.session.client.put(key, name, { lease })
  }

  /** The lease of this connection's claims. A lost one is replaced. */
  async lease(queue: QueueKeys): Promise<Lease> {
    const granting = (this.#lease ??= this.#grant(queue))
    const lease = await granting.catch((error: unknown) => {
      this.#forget(granting)
      throw error
    })
    if (!lease.signal.aborted || this.closing !== undefined) return lease
    this.#forget(granting)
    return this.lease(queue)
  }

  async close(isForced: boolean): Promise<void> {
    const { client } = this.session
    if (!isForced) await Promise.allSettled(this.#calls)
    const left = new AbortController()
    const leaving = this.#leave()
      .catch(() => undefined)
      .then(() => left.abort())
    // A forced close must not wait for a cluster that is down.
    await (isForced ? this.session.pause(1_000, left.signal) : leaving)
    if (this.#isOwn) client.close()
  }

  /** The lease is left to expire: another process may still finish a job with its token. */
  async #leave(): Promise<void> {
    const lease = await this.#lease
    lease?.stopKeepAlive()
    if (lease !== undefined && this.#presence !== undefined) await this.session.client.delete(this.#presence.key)
  }

  #forget(granting: Promise<Lease>): void {
    if (this.#lease === granting) this.#lease = undefined
  }

  async #grant(queue: QueueKeys): Promise<Lease> {
    const { client } = this.session
    const lease = await client.grantLease(this.#leaseSeconds).catch(async (error: unknown) => {
      if (!isStoreFull(error)) throw error
      return this.#grantByTake(queue)
    })
    try {
      if (this.#presence !== undefined)
        await client
          .put(this.#presence.key, this.#presence.name, { lease })
          .catch(skipIfFull(this.session, 'omits this client from getWorkers'))
    } catch (error) {
      lease.stopKeepAlive()
      throw error
    }
    return lease
  }

  /** A full store grants a lease only to a `take`. */
  async #grantByTake(queue: QueueKeys): Promise<Lease> {
    const { client, internals } = this.session
    const lease = BigInt.asUintN(63, BigInt(`0x${toHex(internals.world.random.bytes(8))}`)) | 1n
    const take = { queue: queue.nameBytes(), lease, mark: 'grant', most: 0, spare: 0, ttl: this.#leaseSeconds }
    await client.txn({ compare: [], success: [{ type: 'take', take }], failure: [] })
    return client.adoptLease(lease)
  }
}

/** The queue's workers and event listeners, in the format of Redis's `CLIENT LIST`, which BullMQ parses. */
export async function listClients({ session, queue }: BoundQueue): Promise<string> {
  const prefix = queue.own('clients')
  const clients = await session.client.scan({ prefix }).all()
  return clients.map(({ key, value }) => `id=${text(key).slice(prefix.length)} name=${text(value)}`).join('\n')
}

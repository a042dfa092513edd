/** A back end's client and life cycle: readiness, its entry in `getWorkers`, its lease, and closing. */
import type { WorkerOptions } from 'bullmq'
import { isStoreFull, refuse, text, toHex } from '../../platform/base/index.ts'
import type { Client, ClientOptions, Lease } from '../index.ts'
import { CallOrder } from './call-order.ts'
import type { BorrowedClient } from './client-pool.ts'
import { skipIfFull } from './full-store.ts'
import type { QueueKeys } from './keys.ts'
import { Reports } from './reports.ts'
import { sessionOf, type BoundQueue, type Host, type Session } from './session.ts'

/** The options of `Skein.connect`, or a client or strong space to share. A shared client is never closed. */
export type SkeinConnection = ClientOptions | { readonly client: Client }
/** What BullMQ uses a back end for: `blocking` for `QueueEvents`, `withBlockingConnection` for a `Worker`. */
export type BackendRole = { readonly blocking?: boolean; readonly withBlockingConnection?: boolean }
export type ConnectingHost = Host & { readonly borrow: (options: ClientOptions) => BorrowedClient }
export type BackendOptions = Partial<Omit<WorkerOptions, 'connection'>> & {
  readonly connection?: SkeinConnection
  readonly streams?: { readonly events?: { readonly maxLen?: number } }
}

/** The lease outlasts a lock and the next two stall checks by this much, so that it is only a backstop. */
const LEASE_SLACK_MS = 10_000
const MAX_LEASE_SECONDS = 86_400 * 365

/** An instance of ioredis has a method `client`. */
export function isSkeinConnection(connection: unknown): connection is SkeinConnection {
  if (typeof connection !== 'object' || connection === null) return false
  return 'endpoints' in connection || ('client' in connection && typeof connection.client !== 'function')
}

function clientOf({ borrow }: ConnectingHost, connection: unknown): BorrowedClient {
  if (!isSkeinConnection(connection))
    refuse(
      'invalid-request',
      'a connection to Skein needs endpoints or a client',
      "Write connection: { endpoints: ['127.0.0.1:7701'] } instead of Redis's options or client, or use createSkeinBackendFactory.",
    )
  if (!('client' in connection)) return borrow(connection)
  const other = Object.keys(connection).find((name) => name !== 'client')
  if (other !== undefined) refuse('invalid-request', `connection.${other} has no effect beside connection.client`)
  return { client: connection.client, release() {} }
}

export class Connection {
  readonly session: Session
  readonly order: CallOrder = new CallOrder()
  readonly reports: Reports = new Reports(this.order)
  closing: Promise<void> | undefined
  readonly #releases: readonly (() => void)[]
  readonly #leaseSeconds: number
  readonly #calls = new Set<Promise<unknown>>()
  #ready: Promise<void> | undefined
  #lease: Promise<Lease> | undefined
  #presence: { readonly key: string; readonly name: string } | undefined

  constructor(host: ConnectingHost, { connection, lockDuration = 0, stalledInterval = 0 }: BackendOptions) {
    const { client, release } = clientOf(host, connection)
    this.session = sessionOf(client, host)
    this.#releases = [this.session.outages.join(), release]
    this.#leaseSeconds = Math.min(
      Math.ceil((lockDuration + 2 * stalledInterval + LEASE_SLACK_MS) / 1_000),
      MAX_LEASE_SECONDS,
    )
  }

  /** Resolves once the cluster has answered. After a failure, the next call tries again. A `FlowProducer` has no queue. */
  async ready(queue: QueueKeys | undefined): Promise<void> {
    const { session } = this
    this.#ready ??= this.track(async () => {
      if (queue !== undefined) await session.client.get(queue.settings())
      await session.synced()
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

  /** Waits for the calls under way, unless it is forced or the cluster is down. */
  async close(queue: QueueKeys, isForced: boolean): Promise<void> {
    const { session } = this
    const left = new AbortController()
    const leaving = Promise.allSettled(isForced ? new Set<Promise<unknown>>() : this.#calls)
      .then(async () => this.#leave())
      .catch(() => undefined)
      .then(() => left.abort())
    await (isForced ? session.pause(1_000, left.signal) : session.outages.unlessDown(queue.settings(), leaving))
    for (const release of this.#releases) release()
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
    const { client, outages } = this.session
    const granting = outages.persist(async () => client.grantLease(this.#leaseSeconds), true)
    const lease = await granting.catch(async (error: unknown) => {
      if (!isStoreFull(error)) throw error
      return this.#grantByTake(queue)
    })
    try {
      if (this.#presence !== undefined && this.closing === undefined)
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

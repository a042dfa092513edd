/** The part of a back end that is about its connection: names, life cycle, events, and the waits of a worker. */
import type { KeysMap, StreamReadRaw } from 'bullmq'
import { refuse, toBase64, utf8 } from '../../platform/base/index.ts'
import { workerTrackingOf } from '../index.ts'
import { listClients, type BackendOptions, type BackendRole, type Connection } from './connection.ts'
import { unsupported } from './errors.ts'
import { EventReader } from './events.ts'
import { Fetcher } from './fetcher.ts'
import { QueueKeys } from './keys.ts'
import { numeric } from './numbers.ts'
import type { BoundQueue } from './session.ts'
import { transact, type QueueEvent } from './transaction.ts'

type Listener = (...args: unknown[]) => void

/** A sibling is the back end of another queue in a flow. It shares the connection, and does not close it. */
export type Setup = {
  readonly connection: Connection
  readonly name: string
  readonly options: BackendOptions
  readonly role: BackendRole & { readonly isSibling?: boolean }
}

const DEFAULT_MAX_EVENTS = 1_000
export const EVENTS_HINT = "Events last as long as the store's history, which the servers compact."

export class BackendCore {
  readonly minimumBlockTimeout: number = 0.001
  readonly keys: KeysMap = {}
  readonly qualifiedName: string
  protected readonly setup: Setup
  protected readonly bound: BoundQueue
  readonly #listeners = new Map<string, Map<Listener, { readonly isOnce: boolean }>>()
  readonly #events: EventReader
  readonly #untrack: (() => void) | undefined
  #fetcher: Fetcher | undefined
  #announcing: Promise<unknown> | undefined
  #isReady = false

  constructor(setup: Setup) {
    const { connection, name, options, role } = setup
    this.setup = setup
    this.qualifiedName = `${options.prefix ?? 'bull'}:${name}`
    this.bound = { session: connection.session, queue: new QueueKeys(this.qualifiedName) }
    this.#events = new EventReader(this.bound)
    if (role.withBlockingConnection) void this.setName(this.clientName(options.name ? `:w:${options.name}` : ''))
    if (role.withBlockingConnection && options.connection && 'client' in options.connection)
      this.#untrack = workerTrackingOf(options.connection.client)?.(this.qualifiedName, {
        setRetired: (isRetired) => this.fetcher().setRetired(isRetired),
        drain: async (withinMs) => this.fetcher().running.drain(withinMs),
      })
  }

  get closing(): Promise<void> | undefined {
    return this.setup.connection.closing
  }

  async waitUntilReady(): Promise<void> {
    if (this.#isReady) return
    const { connection, name, role } = this.setup
    const ready = async (): Promise<void> => connection.ready(name === '' ? undefined : this.bound.queue)
    // `waitUntilFinished` does not catch a rejection of its `QueueEvents`, which would end the process.
    if (role.blocking) await this.insist(ready).catch((error: unknown) => this.closing ?? Promise.reject(error))
    else await ready()
    await this.#announcing
    if (this.#isReady) return
    this.#isReady = true
    this.emit('ready')
  }

  async close(force: boolean = false): Promise<void> {
    const { connection, role } = this.setup
    if (role.isSibling) return
    this.#untrack?.()
    this.stopWaiting()
    connection.closing ??= connection.close(this.bound.queue, force).then(() => this.emit('close'))
    return connection.closing
  }

  async disconnect(): Promise<void> {
    return this.close(true)
  }

  /** Never rejects: a missing entry in `getWorkers` must not stop a worker or a listener. */
  async setName(name: string): Promise<void> {
    const { connection, role } = this.setup
    const steps = [connection.announce(this.bound.queue, name), ...(role.blocking ? [this.#events.start()] : [])]
    await (this.#announcing = Promise.allSettled(steps))
  }

  on(event: string, listener: Listener): this {
    return this.#listen(event, listener, false)
  }

  once(event: string, listener: Listener): this {
    return this.#listen(event, listener, true)
  }

  removeListener(event: string, listener: Listener): this {
    this.#listeners.get(event)?.delete(listener)
    return this
  }

  toKey(type: string): string {
    return `${this.qualifiedName}:${type}`
  }

  parseNodeKey(key: string): { prefix: string; queueName: string; id: string } {
    const parts = key.split(':')
    const [queueName = '', id = ''] = parts.slice(-2)
    return { prefix: parts.slice(0, -2).join(':'), queueName, id }
  }

  clientName(suffix: string = ''): string {
    const { name, options } = this.setup
    return `${options.prefix ?? 'bull'}:${toBase64(utf8(name))}${suffix}`
  }

  async getClientList(): Promise<string[]> {
    return [await this.call(listClients)]
  }

  async waitForJob(blockTimeout: number): Promise<{ member: string; score: number } | null> {
    return this.fetcher().wait(blockTimeout * 1_000)
  }

  async disconnectBlocking(): Promise<void> {
    this.fetcher().interrupt()
  }

  async reconnectBlocking(): Promise<void> {
    if (this.closing === undefined) this.fetcher().resume()
  }

  async readEvents(id: string, blockTimeout: number): Promise<StreamReadRaw> {
    // After `disconnect`, BullMQ asks again until it is closed, and pauses only after an error.
    if (this.closing !== undefined) refuse('cancelled', `the events of ${this.qualifiedName} are disconnected`)
    const entries = await this.#events.read(id, numeric('blockingTimeout', blockTimeout))
    return entries.length === 0 ? null : [[this.toKey('events'), entries]]
  }

  async publishEvent(fields: Record<string, string | number>, maxEvents: number): Promise<string> {
    if (maxEvents !== DEFAULT_MAX_EVENTS) unsupported('the maxEvents of publishEvent', EVENTS_HINT)
    const event = Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, String(value)])) as QueueEvent
    let revision = 0
    await this.call(async ({ session, queue }) =>
      transact(session, (tx) => {
        tx.emit(queue, event)
        tx.afterCommit((committed) => (revision = committed))
      }),
    )
    if (revision === 0) refuse('quota-exceeded', 'the store is full, so the event was not published')
    return `${revision}-0`
  }

  async trimEvents(): Promise<number> {
    unsupported('trimEvents', EVENTS_HINT)
  }

  async removeDeprecatedPriorityKey(): Promise<number> {
    unsupported('removeDeprecatedPriorityKey', 'Only BullMQ 3 and older wrote that key, in Redis. Remove the call.')
  }

  /** Runs a call that `close` waits for. */
  protected async call<T>(run: (bound: BoundQueue) => Promise<T>): Promise<T> {
    return this.setup.connection.track(async () => run(this.bound))
  }

  /** Runs a call after the earlier ones with any of these keys. */
  protected async callOn<T>(keys: readonly string[], run: (bound: BoundQueue) => Promise<T>): Promise<T> {
    return this.call(async (bound) => this.setup.connection.order.onKeys(keys, async () => run(bound)))
  }

  protected async onJob<T>(id: string | undefined, run: (bound: BoundQueue) => Promise<T>): Promise<T> {
    return this.callOn([this.bound.queue.native('jobs', id)], run)
  }

  protected async onScheduler<T>(id: string, run: (bound: BoundQueue) => Promise<T>): Promise<T> {
    return this.callOn([this.bound.queue.own('schedulers', id)], run)
  }

  protected async onSettings<T>(run: (bound: BoundQueue) => Promise<T>): Promise<T> {
    return this.callOn([this.bound.queue.settings()], run)
  }

  protected async readQueue<T>(run: (bound: BoundQueue) => Promise<T>): Promise<T> {
    return this.call(async (bound) => this.setup.connection.order.readQueue(async () => run(bound)))
  }

  protected async insist<T>(read: () => Promise<T>): Promise<T> {
    return this.bound.session.outages.insist(read, () => this.closing !== undefined)
  }

  protected fetcher(): Fetcher {
    return (this.#fetcher ??= new Fetcher(this.setup.connection, this.bound.queue, this.setup.options))
  }

  protected stopWaiting(): void {
    this.fetcher().close()
    this.#events.close()
  }

  protected emit(event: 'ready' | 'error' | 'close', ...args: unknown[]): void {
    for (const [listener, { isOnce }] of this.#listeners.get(event) ?? []) {
      if (isOnce) this.removeListener(event, listener)
      listener(...args)
    }
  }

  #listen(event: string, listener: Listener, isOnce: boolean): this {
    this.#listeners.set(event, (this.#listeners.get(event) ?? new Map()).set(listener, { isOnce }))
    return this
  }
}

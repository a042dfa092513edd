/** The offline client's public API: registers, counters and sets with synchronous reads, and the status of writes. */
import {
  assertNotPromise,
  describeLoss,
  fromBase64,
  isWellFormedText,
  jsonLossIn,
  refuse,
  refuseMistake,
  text,
  toBase64,
  utf8,
} from '../../platform/base/index.ts'
import type { SharedOfflineClient } from './device.ts'
import { keyOf, splitKey, setKey, TYPES } from './keys.ts'
import { isSuspect } from './lost-values.ts'
import { createStableReads } from './stable-reads.ts'
import type { EntryKey, RejectedWrite, Store } from './types.ts'
import { createWriteHandles, type EdgeWrite } from './write-handles.ts'

/** Converts values to and from strings. `JSON` is a valid codec. */
export type TextCodec<T> = {
  /** Returns the string to store for a value. */
  stringify(value: T): string
  /** Returns the value of a stored string. */
  parse(text: string): T
}

/** A multi-value register of an offline client. */
export interface EdgeRegister<T> {
  /** The register's value, or undefined if unset. Among concurrent writes, the latest wins. */
  readonly value: T | undefined
  /** All concurrently written values of the register (siblings), latest first. The next `put` replaces them. */
  readonly values: readonly T[]
  /** Overwrites all values that this client has seen. */
  put(value: T): EdgeWrite
  /** Deletes the register's values. */
  delete(): EdgeWrite
}

/** A CRDT counter of an offline client. */
export interface EdgeCounter {
  /** The sum, including this client's unsent increments. */
  readonly value: number
  /** Adds an integer, by default 1. */
  add(by?: number): EdgeWrite
  /** Deletes a counter that is no longer used. That also discards the increments of others that this client lacks. */
  delete(options: { readonly force: true }): EdgeWrite
}

/** An add-wins set of strings of an offline client. */
export interface EdgeSet {
  /** The set's elements. */
  readonly values: readonly string[]
  /** Whether the set has the element. */
  has(element: string): boolean
  /** Adds an element. */
  add(element: string): EdgeWrite
  /** Removes an element, unless another client adds it concurrently. */
  delete(element: string): EdgeWrite
}

/**
 * A rejected write, or a value that the servers have lost. The application should show it to the user, and call `retry`
 * or `dismiss`.
 */
export type EdgeRefusal = {
  /** The type of the value that was written. */
  readonly type: 'register' | 'counter' | 'set'
  /** The name of that value. */
  readonly name: string
  /** The register value, set element or counter increment that was rejected. Undefined for a delete. */
  readonly value: string | undefined
  /** Why the write was rejected. */
  readonly why: string
  /** True if this device had the value from a server, and the servers now lack it, as after a restore. */
  readonly lost: boolean
  /** Makes the write again, over the current value, and dismisses it. Does nothing if it is no longer listed. */
  retry(): EdgeWrite | undefined
  /** Removes this write from `state.refused`. */
  dismiss(): void
}

/** An offline client's connection, unsent writes and storage. */
export type EdgeState = {
  /** Whether the client is connected. */
  readonly online: boolean
  /** Why the client is offline, or cannot send its writes. */
  readonly trouble?: string
  /** The number of writes that no server has accepted yet. */
  readonly unsent: number
  /** The rejected writes that have not been dismissed. */
  readonly refused: readonly EdgeRefusal[]
  /** The durability of local storage. With `memory`, unsent writes are lost when the program exits. */
  readonly storage: 'kept' | 'may-be-deleted' | 'memory'
}

/**
 * An offline client: a local replica of some values of an available space. Reads are synchronous, and return the same
 * object until the value changes.
 */
export interface Edge {
  /** Returns the register of this name, with string values. */
  register(name: string): EdgeRegister<string>
  /**
   * A register with a codec. With `JSON`, give the type argument, or `value` is `any`.
   *
   * ```ts
   * const plan = notes.register<Plan>('user/ann/plan', JSON)
   * ```
   */
  register<T>(name: string, codec: TextCodec<T>): EdgeRegister<T>
  /** Returns the counter of this name. */
  counter(name: string): EdgeCounter
  /** Returns the set of this name. */
  set(name: string): EdgeSet
  /**
   * Lists the names that have a value on this device, sorted, optionally of one type. Unsent writes count.
   *
   * ```ts
   * const titles = notes.names('user/ann/notes/', 'register').map((name) => notes.register(name).value)
   * ```
   */
  names(prefix?: string, type?: 'register' | 'counter' | 'set'): readonly string[]
  /** The current state of the connection and of unsent writes. */
  readonly state: EdgeState
  /** Calls back after each change of a value or of `state`. Returns a function that unsubscribes. */
  subscribe(changed: () => void): () => void
  /** Reconnects now. This happens automatically when the browser reports that the network is back. */
  connect(): void
  /** Deletes all local data and closes the client. Rejects while writes are unsent, unless `force` is true. */
  forget(options?: { readonly force?: boolean }): Promise<void>
  /** Disconnects, and resolves once the storage is released. Unsent writes remain stored. */
  close(): Promise<void>
}

const STATE_FIELDS = ['online', 'trouble', 'unsent', 'refused', 'storage'] as const
const CLOSED = 'this offline client was closed'
const TEXT: TextCodec<string> = { stringify: (value) => value, parse: (value) => value }
const decoded = (value: string): string => text(fromBase64(value) ?? new Uint8Array(0))

/** Rejects names with lone surrogates: UTF-8 turns those into U+FFFD, so distinct names would collide. */
function rejectLoneSurrogate(name: string): void {
  if (isWellFormedText(name)) return
  const why = `the name ${JSON.stringify(name)} has a lone surrogate, such as half of an emoji`
  return refuse('invalid-request', why)
}

/** Encodes a value. Rejects promises and lossy JSON, before the write is applied. */
function encodeValue<T>(codec: TextCodec<T>, value: T): string {
  assertNotPromise('the value', value)
  const written: unknown = codec.stringify(value)
  if (typeof written !== 'string')
    refuse('invalid-request', `the codec returned ${typeof written} for the value, not a string`)
  const loss = codec.stringify === JSON.stringify || written === '{}' ? jsonLossIn(value) : undefined
  if (loss === undefined) return written
  assertNotPromise(`the field ${loss.field} of the value`, loss.found)
  return refuseMistake('value-incomplete', describeLoss(loss))
}

/**
 * Notifies a subscriber of its own writes only once it has returned. One that goes through `state.refused` would
 * otherwise recurse for each entry, and handle some twice.
 */
function withoutReentry(subscriber: () => unknown): () => unknown {
  let calls = 0
  const notify = (): unknown => {
    if (calls++ > 0) return undefined
    let result: unknown
    let hasMissed: boolean
    try {
      result = subscriber()
    } finally {
      hasMissed = calls > 1
      calls = 0
    }
    // The caller reports the rejection of an async subscriber.
    return hasMissed ? Promise.all([result, notify()]) : result
  }
  return notify
}

export function createEdge(
  client: SharedOfflineClient,
  store: Pick<Store, 'kept'>,
  listeners: Set<() => void>,
  bind?: (subscriber: () => void) => () => void,
): Edge {
  const handles = createWriteHandles(client)
  listeners.add(handles.settle)
  const subscribers = new WeakMap<() => void, () => void>()
  const reads = createStableReads()
  let lastState: EdgeState | undefined
  let isClosed = false
  const close = async (isForgotten: boolean): Promise<void> => {
    isClosed = true
    // As in Firestore, `sent` stays pending: the write is sent after the next opening, so it must not be repeated.
    listeners.delete(handles.settle)
    await new Promise<void>((resolve) => {
      client.close(resolve, isForgotten)
    })
    // Only now, because an unhandled rejection ends a Node.js process.
    if (isForgotten) handles.rejectPending()
  }
  const write = (
    entryKey: EntryKey,
    kind: 'put' | 'remove' | 'add',
    what: { value?: string; amount?: bigint },
    names: readonly string[] = [],
  ): EdgeWrite => {
    if (kind !== 'remove') for (const name of names) rejectLoneSurrogate(name)
    // A write after close would be visible, but never stored or sent.
    if (isClosed) refuse('invalid-request', CLOSED)
    return handles.write({ cell: entryKey, kind, ...what })
  }
  const retry = (id: number): EdgeWrite | undefined => {
    const rejected = client.state.rejected.get(id)
    if (rejected === undefined) return undefined
    if (isClosed) refuse('invalid-request', CLOSED)
    const { cell, kind, value, amount } = rejected.write
    return handles.write({ cell, kind, value, amount: BigInt(amount), retries: id })
  }
  const named = (name: string): string => {
    if (typeof name === 'string' && name !== '') return name
    const why = name === '' ? 'must not be empty' : `must be a string, not ${typeof name}`
    return refuse('invalid-request', `the name of a value ${why}`)
  }

  return {
    register: <T>(name: string, codec: TextCodec<T> = TEXT as unknown as TextCodec<T>) => {
      const entryKey = keyOf('REGISTER', named(name))
      const parse = (value: string): T => codec.parse(decoded(value))
      const siblings = (): readonly string[] => client.visibleEntry(entryKey).values.map(({ value }) => value)
      const latestKey = `latest ${entryKey}`
      return {
        get value() {
          return reads.read(latestKey, () => siblings().slice(0, 1), parse, codec)[0]
        },
        get values() {
          return reads.read(entryKey, siblings, parse, codec)
        },
        put(value: T) {
          // The application may have modified the object that it read, which must not reappear if the write fails.
          for (const key of [latestKey, entryKey]) reads.forget(key)
          return write(entryKey, 'put', { value: toBase64(utf8(encodeValue(codec, value))) }, [name])
        },
        delete: () => write(entryKey, 'remove', {}),
      }
    },
    counter(name) {
      const entryKey = keyOf('COUNTER', named(name))
      return {
        get value() {
          return Number(client.visibleEntry(entryKey).sum)
        },
        add(by = 1) {
          assertNotPromise('the number', by)
          if (Number.isSafeInteger(by)) return write(entryKey, 'add', { amount: BigInt(by) }, [name])
          return refuse('invalid-request', `a counter’s amount must be an integer below 2^53, not ${String(by)}`)
        },
        delete: (options) =>
          options?.force
            ? write(entryKey, 'remove', {})
            : refuse('invalid-request', 'increments would be lost: pass force'),
      }
    },
    set(name) {
      const entryKeyOf = (element: string): EntryKey => keyOf('SET', named(name), named(element))
      return {
        get values() {
          return reads.read(setKey(named(name)), () => elementsOf(client, name), String)
        },
        has: (element) => client.visibleEntry(entryKeyOf(element)).exists,
        add: (element) => write(entryKeyOf(element), 'put', {}, [name, element]),
        delete: (element) => write(entryKeyOf(element), 'remove', {}),
      }
    },
    names: (prefix = '', type) => reads.read(`names ${type} ${prefix}`, () => namesOf(client, prefix, type), String),
    get state() {
      const { state, trouble, unsent } = client
      const rejected = (): readonly RejectedWrite[] =>
        Array.from(client.state.rejected.values()).filter((item) => !isSuspect(item))
      const now: EdgeState = {
        online: state.isOnline,
        ...(trouble !== undefined && { trouble }),
        unsent,
        refused: reads.read('refused', rejected, (item) => rejectionOf(client, item, retry)),
        storage: state.hasFailed ? 'memory' : store.kept,
      }
      if (lastState === undefined || STATE_FIELDS.some((field) => lastState?.[field] !== now[field])) lastState = now
      return lastState
    },
    subscribe(changed) {
      const listener = subscribers.get(changed) ?? withoutReentry(bind?.(changed) ?? changed)
      subscribers.set(changed, listener)
      listeners.add(listener)
      return () => void listeners.delete(listener)
    },
    connect: () => client.connect(),
    async forget({ force = false } = {}) {
      const { unsent } = client
      if (unsent > 0 && !force)
        refuse('invalid-request', `${unsent} writes are not sent yet and would be lost: pass force to forget them`)
      return close(true)
    },
    close: async () => close(false),
  }
}

function elementsOf(client: SharedOfflineClient, name: string): readonly string[] {
  const entryKeys = client.keysOf(setKey(name)).filter((entryKey) => client.visibleEntry(entryKey).exists)
  return entryKeys.map((entryKey) => decoded(splitKey(entryKey).element)).toSorted()
}

function namesOf(client: SharedOfflineClient, prefix: string, type: string | undefined): readonly string[] {
  const keyPrefix = type === undefined ? '' : TYPES.find((known) => known.toLowerCase() === type)
  if (typeof prefix !== 'string' || keyPrefix === undefined)
    return refuse('invalid-request', "names takes a string as prefix, and 'register', 'counter' or 'set'")
  const names = new Set<string>()
  for (const entryKey of client.keysOf(keyPrefix)) {
    const parts = splitKey(entryKey)
    const name = decoded(parts.name)
    if (parts.map === '' && name.startsWith(prefix) && client.visibleEntry(entryKey).exists) names.add(name)
  }
  return Array.from(names).toSorted()
}

function rejectionOf(
  client: SharedOfflineClient,
  { id, write, why, loss }: RejectedWrite,
  retry: (id: number) => EdgeWrite | undefined,
): EdgeRefusal {
  const { type, name, element } = splitKey(write.cell)
  const value = type === 'COUNTER' ? write.amount : decoded(type === 'SET' ? element : write.value)
  return {
    type: type.toLowerCase() as EdgeRefusal['type'],
    name: decoded(name),
    value: write.kind === 'remove' ? undefined : value,
    why,
    lost: loss !== undefined,
    retry: () => retry(id),
    dismiss: () => client.dismiss(id),
  }
}

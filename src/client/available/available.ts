/**
 * The client API of an available space: CRDT registers, counters, sets and maps. Any one reachable replica serves a
 * call, and writes are replicated asynchronously.
 */
import { assertNotPromise, refuse, text, type Warn } from '../../platform/base/index.ts'
import type { AvailableOperation, AvailableReadRequest, AvailableReadResponse } from '../../protocol/wire/index.ts'
import {
  AVAILABLE_PATHS,
  AVAILABLE_LAG,
  AVAILABLE_READ_RESPONSE,
  AVAILABLE_WRITE_RESPONSE,
  DEVICE_TOKEN,
  DEVICE_PATHS,
  AVAILABLE_READ,
  AVAILABLE_WRITE,
  DEVICE_TOKEN_REQUEST,
  VALUE_TYPE,
  WRITE_ACTION,
} from '../../protocol/wire/index.ts'
import { isExact } from './available-change.ts'
import { createAvailableBackup, type AvailableBackup } from './available-backup.ts'
import type { DeviceCalls } from './device-calls.ts'
import type { Exchange } from './exchange.ts'
import type { AvailableWatch, AvailableWatches, AvailableWatchOptions } from './available-watch.ts'
import { toOwnBytes, type Bytes } from '../base/bytes.ts'
import { checkTypes, type Call, type CallOptions } from '../rpc/index.ts'
import { codecs, decodeValue, encodeValue, checkedCodec, type Codec } from '../base/codec.ts'
import type { OwnWrites } from './read-your-writes.ts'
import { encodeWritableName, rejectWritesIfMalformed } from '../base/well-formed-names.ts'

/** The options of a read in an available space. */
export type AvailableReadOptions = CallOptions & {
  /**
   * Bounded staleness: the result includes every write acknowledged more than this many milliseconds ago; 0 means all
   * writes acknowledged before the call. Tries other replicas if needed. If none can guarantee the bound, rejects with
   * `stale`, which names the unreachable servers.
   */
  readonly atMostStaleMs?: number
}

/** The options of a deletion in an available space. */
export type AvailableDeleteOptions = CallOptions & {
  /**
   * Waits up to a second until the write is durable on this many replicas. The result has the actual count, which may
   * be lower. Default: 1.
   */
  readonly replicas?: number
}

/** A write's result. `copies` is the number of replicas on which the write is known to be durable. */
export type Written = {
  /** The number of replicas that have the write on disk. */
  readonly copies: number
}

/** The options of a write in an available space. */
export type AvailableWriteOptions = AvailableDeleteOptions & {
  /** This write expires after this many seconds, or slightly later. Later writes to the same value are unaffected. */
  readonly ttlSeconds?: number
}

/** A multi-value register. The default codec is `codecs.text`. */
export interface Register<T> {
  /** Overwrites all values that the serving replica has seen. */
  put(value: T, options?: AvailableWriteOptions): Promise<Written>
  /** Resolves with the value, or undefined if there is none. Among concurrent writes, the latest wins. */
  get(options?: AvailableReadOptions): Promise<T | undefined>
  /** Resolves with all concurrently written values (siblings), latest first. The next `put` replaces them. */
  all(options?: AvailableReadOptions): Promise<readonly T[]>
  /** Deletes the register's values. */
  delete(options?: AvailableDeleteOptions): Promise<Written>
}

/** A CRDT counter: any replica accepts increments, and each counts exactly once. */
export interface AvailableCounter {
  /**
   * Adds an integer (default 1). Rejects with `outcome-unknown` if it may have been applied, and with `invalid-request`
   * if the sum would exceed 2^63. With `ttlSeconds` the increment expires after that time (up to an eighth later),
   * which gives a sliding-window count.
   */
  add(by?: number, options?: AvailableWriteOptions): Promise<Written>
  /**
   * Resolves with the sum at the serving replica, or 0. If it is not a safe integer, rejects with `invalid-request` and
   * the sum in the message.
   */
  get(options?: AvailableReadOptions): Promise<number>
  /**
   * Deletes a counter that is no longer used. That also discards the increments that other replicas, sites and devices
   * accept until they have the delete, so it needs `force`. To reset a counter, subtract the value that `get` returns.
   */
  delete(options?: AvailableDeleteOptions & { readonly force?: boolean }): Promise<Written>
}

/** An add-wins set: an element that is concurrently added and deleted stays. */
export interface AvailableSet<T> {
  /** Adds an element. */
  add(element: T, options?: AvailableWriteOptions): Promise<Written>
  /** Removes an element, unless another replica adds it concurrently. */
  delete(element: T, options?: AvailableDeleteOptions): Promise<Written>
  /** Resolves with whether the serving replica has the element. */
  has(element: T, options?: AvailableReadOptions): Promise<boolean>
  /** Resolves with all elements, in byte order. */
  values(options?: AvailableReadOptions): Promise<readonly T[]>
}

/** The values of a space or map. Each type has its own namespace: `set('ann')` and `counter('ann')` are distinct. */
export interface AvailableValues {
  /** Returns the register of this name, with string values. */
  register(name: Bytes): Register<string>
  /** Returns the register of this name, with a codec for its values. */
  register<T>(name: Bytes, codec: Codec<T>): Register<T>
  /** Returns the counter of this name. */
  counter(name: Bytes): AvailableCounter
  /** Returns the set of this name, with string elements. */
  set(name: Bytes): AvailableSet<string>
  /** Returns the set of this name, with a codec that gives equal elements equal bytes. */
  set<T>(name: Bytes, codec: Codec<T>): AvailableSet<T>
  /**
   * Streams changes as the serving replica sees them, and fails over to another server if needed.
   *
   * ```ts
   * for await (const change of carts.watch({ prefix: 'ann' })) console.log(change)
   * ```
   */
  watch<T = string>(options?: AvailableWatchOptions<T>): AvailableWatch<T>
}

/** The user, permissions and lifetime of an offline client's token. */
export type DeviceTokenOptions = CallOptions & {
  /** The application's own id for the device's user. It is not a cluster user. */
  readonly person: string
  /** Name prefixes that the device may read. */
  readonly read?: readonly Bytes[]
  /** Name prefixes that the device may read and write. */
  readonly write?: readonly Bytes[]
  /** The device token's lifetime in seconds. Default: 600. Tokens cannot be revoked. */
  readonly ttlSeconds?: number
}

/** A replica's replication lag, as known to the serving replica. */
export type ReplicaLag = {
  /** The member id of the replica's server. */
  readonly memberId: bigint
  /** The name of the replica's server. */
  readonly name: string
  /** The number of changes that this replica is missing. Undefined if it has not been heard from. */
  readonly lacks: number | undefined
  /** How long the replica has been missing its oldest missing change. */
  readonly behindMs: number
  /** How long this replica has been disconnected from the serving replica; 0 if connected. */
  readonly awayMs: number
}

/** An eventually consistent space of CRDTs, in which every replica accepts writes. */
export interface AvailableSpace extends AvailableValues {
  /** Backup and restore of the whole space, used by `skein backup`. */
  readonly backup: AvailableBackup
  /** Resolves with each replica's replication lag, the serving replica first. */
  replicationLag(options?: CallOptions): Promise<readonly ReplicaLag[]>
  /** Returns the named map, a separate namespace of values. */
  map(name: Bytes): AvailableValues
  /** Issues a signed token with an offline client's permissions. See `skein/edge`. */
  deviceToken(options: DeviceTokenOptions): Promise<string>
  /** Proxies the calls of offline clients, for `serveDevices`. @internal */
  readonly devices: DeviceCalls
  /** Opens a stream of anti-entropy messages with one replica, used by `skein site`. Only for root. @internal */
  exchange(): Promise<Exchange>
}

type ValueName = Pick<AvailableOperation, 'type' | 'name' | 'map'>
type Invoke = {
  readonly warn: Warn
  readonly write: (operation: AvailableOperation, options: AvailableDeleteOptions | undefined) => Promise<Written>
  readonly read: (
    valueName: ValueName & Partial<AvailableReadRequest>,
    options: AvailableReadOptions | undefined,
  ) => Promise<AvailableReadResponse>
  readonly watch: AvailableWatches['open']
}

const NONE = new Uint8Array(0)

export function createAvailableSpace(
  call: Call,
  watches: Pick<AvailableWatches, 'open' | 'all'>,
  own: OwnWrites,
  streams: Pick<AvailableSpace, 'devices' | 'exchange'>,
  warn: Warn,
): AvailableSpace {
  const invoke: Invoke = {
    warn,
    watch: watches.open,
    async write(operation, options) {
      const replicas = options?.replicas ?? 1
      if (!Number.isSafeInteger(replicas) || replicas < 1)
        refuse('invalid-request', `replicas must be a positive integer, not ${String(replicas)}`)
      const message = AVAILABLE_WRITE.encode({ operations: [operation], copies: replicas, own: own.names() })
      const rpc = { path: AVAILABLE_PATHS.write, message, writes: true, decode: AVAILABLE_WRITE_RESPONSE.decode }
      const written = await call(rpc, options)
      own.record(written)
      return { copies: written.copies }
    },
    async read(requested, options) {
      const stalenessBound = stalenessBoundOf(options)
      const message = AVAILABLE_READ.encode({
        element: NONE,
        after: NONE,
        own: own.names(),
        ...stalenessBound,
        ...requested,
      })
      const rpc = { path: AVAILABLE_PATHS.read, message, writes: false, decode: AVAILABLE_READ_RESPONSE.decode }
      const response = await call(rpc, options)
      own.record(response)
      return response
    },
  }
  const replicationLag: AvailableSpace['replicationLag'] = async (options) => {
    const rpc = { path: AVAILABLE_PATHS.distance, message: NONE, writes: false, decode: AVAILABLE_LAG.decode }
    const { copies: replicas } = await call(rpc, options)
    return replicas.map(({ memberId, name, lacks, behindMs, awayMs, unknown }) => ({
      memberId,
      name,
      lacks: unknown ? undefined : lacks,
      behindMs,
      awayMs,
    }))
  }
  const deviceToken: AvailableSpace['deviceToken'] = async ({
    person,
    read = [],
    write = [],
    ttlSeconds = 600,
    ...options
  }) => {
    checkTypes({ ttlSeconds })
    const prefixes = (prefixList: readonly Bytes[]): readonly Uint8Array[] => {
      if (Array.isArray(prefixList)) return prefixList.map((prefix) => encodeWritableName('a prefix', prefix))
      return refuse('invalid-request', 'read and write must be arrays of prefixes, such as ["user/ann/"]')
    }
    encodeWritableName('the person', person)
    const message = DEVICE_TOKEN_REQUEST.encode({ person, read: prefixes(read), write: prefixes(write), ttlSeconds })
    const rpc = { path: DEVICE_PATHS.token, message, writes: false, decode: DEVICE_TOKEN.decode }
    return (await call(rpc, options)).token
  }
  const backup = createAvailableBackup(call, watches.all)
  const map: AvailableSpace['map'] = (name) => valuesIn(invoke, nonEmptyName('the name of a map', name), [name])
  return { ...valuesIn(invoke, NONE), backup, replicationLag, map, deviceToken, ...streams }
}

/** Builds the value accessors of a map, or of the space's top level (then `map` and `maps` are empty). */
function valuesIn(invoke: Invoke, map: Uint8Array, maps: readonly Bytes[] = []): AvailableValues {
  const valueName = (type: keyof typeof VALUE_TYPE, name: Bytes): ValueName => ({
    type: VALUE_TYPE[type],
    name: nonEmptyName('the name', name),
    map,
  })
  return {
    register: <T>(name: Bytes, codec: Codec<T> = codecs.text as Codec<unknown> as Codec<T>) =>
      rejectWritesIfMalformed(
        [...maps, name],
        register(invoke, valueName('register', name), checkedCodec('a register', codec, invoke.warn)),
        ['put'],
      ),
    counter: (name) => rejectWritesIfMalformed([...maps, name], counter(invoke, valueName('counter', name)), ['add']),
    set: <T>(name: Bytes, codec: Codec<T> = codecs.text as Codec<unknown> as Codec<T>) =>
      rejectWritesIfMalformed(
        [...maps, name],
        set(invoke, valueName('set', name), checkedCodec('a set', codec, invoke.warn)),
        ['add'],
      ),
    watch: (options) => invoke.watch(map, options ?? {}),
  }
}

function ttlOf(options: AvailableWriteOptions | undefined): { readonly ttlMs: number } {
  const { ttlSeconds } = options ?? {}
  if (ttlSeconds === undefined) return { ttlMs: 0 }
  if (ttlSeconds > 0 && ttlSeconds < 1e9) return { ttlMs: Math.ceil(ttlSeconds * 1_000) }
  const rule = 'ttlSeconds must be above 0 and below 1,000,000,000'
  return refuse('invalid-request', `${rule}, not ${String(ttlSeconds)}`)
}

function stalenessBoundOf(
  options: AvailableReadOptions | undefined,
): Pick<AvailableReadRequest, 'bounded' | 'staleMs'> {
  const { atMostStaleMs } = options ?? {}
  if (atMostStaleMs === undefined) return { bounded: false, staleMs: 0 }
  if (Number.isSafeInteger(atMostStaleMs) && atMostStaleMs >= 0) return { bounded: true, staleMs: atMostStaleMs }
  const rule = 'atMostStaleMs must be a whole number of milliseconds'
  return refuse('invalid-request', `${rule}, not ${String(atMostStaleMs)}`)
}

function nonEmptyName(what: string, name: Bytes): Uint8Array {
  const bytes = toOwnBytes(what, name)
  if (bytes.length > 0) return bytes
  return refuse('invalid-request', `${what} must not be empty`)
}

function register<T>(invoke: Invoke, valueName: ValueName, codec: Codec<T>): Register<T> {
  const all = async (options: AvailableReadOptions | undefined): Promise<readonly T[]> => {
    const { values } = await invoke.read(valueName, options)
    return values.map(({ value }) => decodeValue(codec, valueName.name, 0, value))
  }
  return {
    put: async (value, options) =>
      invoke.write(
        operation(valueName, { value: encodeValue(codec, valueName.name, value), ...ttlOf(options) }),
        options,
      ),
    get: async (options) => (await all(options))[0],
    all,
    delete: async (options) => invoke.write(operation(valueName, { action: WRITE_ACTION.remove }), options),
  }
}

const COUNTER_DELETION =
  'deleting a counter also discards the increments that other replicas accept meanwhile: to reset it, subtract its value, or if it is no longer used, pass force: true'

function counter(invoke: Invoke, valueName: ValueName): AvailableCounter {
  return {
    async add(by = 1, options) {
      assertNotPromise('the number', by)
      if (!Number.isSafeInteger(by))
        refuse('invalid-request', `a counter’s amount must be an integer below 2^53, not ${String(by)}`)
      return invoke.write(operation(valueName, { amount: BigInt(by), ...ttlOf(options) }), options)
    },
    async get(options) {
      const { sum } = await invoke.read(valueName, options)
      if (isExact(sum)) return Number(sum)
      const why = `the counter ${JSON.stringify(text(valueName.name))} is at ${sum}, too large for a number, which is exact only below 2^53`
      return refuse('invalid-request', why)
    },
    async delete(given) {
      const { force, ...options } = given ?? {}
      if (force !== true) refuse('invalid-request', COUNTER_DELETION)
      return invoke.write(operation(valueName, { action: WRITE_ACTION.remove }), options)
    },
  }
}

function set<T>(invoke: Invoke, valueName: ValueName, codec: Codec<T>): AvailableSet<T> {
  const elementOf = (element: T): Uint8Array => {
    const value = encodeValue(codec, valueName.name, element)
    if (value.length > 0) return value
    return refuse('invalid-request', 'an element of a set must not be empty')
  }
  return {
    async add(element, options) {
      if (typeof element === 'string') encodeWritableName('the element', element)
      return invoke.write(operation(valueName, { value: elementOf(element), ...ttlOf(options) }), options)
    },
    delete: async (element, options) =>
      invoke.write(operation(valueName, { action: WRITE_ACTION.remove, value: elementOf(element) }), options),
    has: async (element, options) =>
      (await invoke.read({ ...valueName, element: elementOf(element) }, options)).values.length > 0,
    async values(options) {
      const elements: Uint8Array[] = []
      for (;;) {
        const { values, more } = await invoke.read({ ...valueName, after: elements.at(-1) ?? NONE }, options)
        for (const { value } of values) elements.push(value)
        if (!more) return elements.map((element) => decodeValue(codec, valueName.name, 0, element))
      }
    },
  }
}

function operation(valueName: ValueName, what: Partial<AvailableOperation>): AvailableOperation {
  return { ...valueName, action: WRITE_ACTION.put, value: NONE, amount: 0n, ttlMs: 0, ...what }
}

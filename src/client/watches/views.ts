/** Implements typed views on top of the client's raw KV and watch calls. */
import { failure, handleRejection, isAwaitable, refuse, SkeinError } from '../../platform/base/index.ts'
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { Bytes } from '../bytes.ts'
import { checkedCodec, checkWriteBack } from '../codec.ts'
import type { WarnOnce } from '../pitfalls.ts'
import { entryOf, type Entry } from '../keys/entry.ts'
import { followKey, followRange, type FollowDependencies } from './follow.ts'
import { getMany } from '../keys/bulk.ts'
import { deletedInterval } from '../keys/deleted-range.ts'
import { createOperations, putRequest, type PutOptions, type ViewRange } from '../keys/operations.ts'
import type { KeyCalls } from '../keys/key-types.ts'
import { createScan } from '../keys/scan.ts'
import { when } from '../keys/transaction.ts'
import { scopeOf, type ViewScope } from './view-scope.ts'
import type { UpdateOptions, View, ViewEvent, ViewWatch } from './view-types.ts'
import type { Watch, WatchBatch, WatchCalls } from '../types.ts'

/** The number of attempts after which `update` rejects with `contended`. */
const UPDATE_ATTEMPTS = 16

export type ViewDependencies = PartitionViewDependencies & { readonly client: KeyCalls & WatchCalls }

export function createView<T>(dependencies: ViewDependencies, of: ViewScope<T>): View<T> {
  const { client } = dependencies
  const { keyOf, intervalOf, prefix } = of.naming
  const entry = (kv: KeyValue): Entry<T> => entryOf(of.codec, prefix.length, kv)
  const view: View<T> = {
    ...createPartitionView(dependencies, of),
    with: (options) => createView(dependencies, scopeOf(options, of)),
    touch: async (key, ttlSeconds, options) => client.touch(keyOf(key), ttlSeconds, options),
    follow: (key, options = {}) => followKey(view, key, dependencies, options),
    followAll: (range = {}, options = {}) => followRange(view, range, dependencies, options),
    scan: ({ prefix: under, from, to, ...options } = {}) =>
      createScan(client.range, intervalOf(defined({ prefix: under, from, to })), options, entry),
    watch({ key, prefix: under, from, to, ...options } = {}) {
      const interval = key === undefined ? intervalOf(defined({ prefix: under, from, to })) : { key: keyOf(key) }
      return viewWatch(client.watch({ ...options, ...interval }), entry)
    },
  }
  return view
}

/** The view methods that sharded spaces support too: those that can stay within one partition key. */
export type PartitionView<T> = Pick<
  View<T>,
  'get' | 'getMany' | 'put' | 'delete' | 'deleteRange' | 'update' | 'when' | 'op' | 'txn'
>

type PartitionViewDependencies = FollowDependencies & {
  readonly client: Pick<KeyCalls, 'range' | 'put' | 'deleteRange' | 'txn'>
  readonly warnOnce: WarnOnce
  readonly space: string
}

export function createPartitionView<T>(
  { client, pause, warn, warnOnce, space }: PartitionViewDependencies,
  of: ViewScope<T>,
): PartitionView<T> {
  const codec = checkedCodec('a view', of.codec, warn)
  const { naming } = of
  const { keyOf, newKeyOf, intervalOf, prefix } = naming
  const entry = (kv: KeyValue): Entry<T> => entryOf(codec, prefix.length, kv)
  const op = createOperations(codec, naming, { space, warnOnce })

  const view: PartitionView<T> = {
    async get(key, options) {
      const { kvs } = await client.range(
        { key: keyOf(key), limit: 1, serializable: options?.serializable ?? false },
        options,
      )
      return kvs[0] && entry(kvs[0])
    },
    async put(key, value, options) {
      const { key: whole, value: bytes, ...rest } = putRequest(codec, newKeyOf(key), value, options)
      const response = await client.put(whole, bytes, { ...options, ...rest })
      return { revision: response.header?.revision ?? 0, previous: response.prevKv && entry(response.prevKv) }
    },
    getMany: async (keys, options) => getMany(client, keys, op.get, options),
    async delete(key, options) {
      return (await client.deleteRange({ key: keyOf(key) }, options)).deleted > 0
    },
    async deleteRange(range, options) {
      return (await client.deleteRange(deletedInterval(intervalOf, range), options)).deleted
    },
    async update(key, change, options) {
      const attempts = options?.attempts ?? UPDATE_ATTEMPTS
      let current = await view.get(key, options)
      for (let attempt = 1; ; attempt++) {
        const value = change(current?.value)
        if (isAwaitable(value)) throw asyncChange(value)
        if (value === undefined) return { value: current?.value, revision: current?.modRevision ?? 0 }
        if (current !== undefined) checkWriteBack(of.codec, current, value, warnOnce)
        const outcome = await client
          .txn()
          .if(view.when(key).unchangedSince(current))
          .do(op.put(key, value, putOptionsOf(current, options)))
          .else(op.get(key))
          .commit(options)
        if (outcome.succeeded) {
          if (current !== undefined && current.lease !== 0n && !decidesTtl(options)) warnOnce('updateRemovesTtl')
          return { value, revision: outcome.revision }
        }
        if (attempt >= attempts) {
          const name = JSON.stringify(typeof key === 'string' ? key : Array.from(key))
          refuse('contended', `cannot update ${name}: another client changed it during each of ${attempts} attempts`)
        }
        const [found] = outcome.results
        current = found
        await pause(attempt)
      }
    },
    when: (key) => when(codec, keyOf(key), space),
    op,
    txn: () => client.txn(),
  }
  return view
}

/** The compare-and-swap fixes whether the key exists, so `keepTtl` needs no condition of its own. */
function putOptionsOf(current: Entry<unknown> | undefined, options: UpdateOptions | undefined): PutOptions {
  return options?.keepTtl === true && current !== undefined ? { ignoreLease: true } : { ...options, keepTtl: false }
}

/** Whether the caller has said what becomes of the key's TTL. */
function decidesTtl(options: UpdateOptions | undefined): boolean {
  return (options?.keepTtl ?? options?.ttlSeconds ?? options?.lease ?? options?.ignoreLease) !== undefined
}

function asyncChange(value: unknown): SkeinError {
  handleRejection(value)
  const error = failure('invalid-request', 'the function given to update returned a promise, and must return the value')
  return new SkeinError({ ...error, hint: 'Await what the function needs before the update, not inside it.' })
}

/** Removes fields that are undefined, which TypeScript's exact optional types do not allow. */
export function defined(range: {
  readonly prefix?: Bytes | undefined
  readonly from?: Bytes | undefined
  readonly to?: Bytes | undefined
}): ViewRange {
  return Object.fromEntries(Object.entries(range).filter(([, value]) => value !== undefined))
}

type ViewBatch<T> = { readonly revision: number; readonly events: readonly ViewEvent<T>[] }

export function viewBatch<T>({ revision, events }: WatchBatch, entry: (kv: KeyValue) => Entry<T>): ViewBatch<T> {
  const decoded = events.map(({ type, kv, prevKv }) => ({ type, entry: entry(kv), previous: prevKv && entry(prevKv) }))
  return { revision, events: decoded }
}

function viewWatch<T>(watch: Watch, entry: (kv: KeyValue) => Entry<T>): ViewWatch<T> {
  return {
    started: watch.started,
    get nextRevision() {
      return watch.nextRevision
    },
    close: () => watch.close(),
    [Symbol.asyncDispose]: () => watch[Symbol.asyncDispose](),
    [Symbol.asyncIterator]() {
      const batches = watch[Symbol.asyncIterator]()
      return {
        async next() {
          const step = await batches.next()
          if (step.done === true) return { done: true, value: undefined }
          return { done: false, value: viewBatch(step.value, entry) }
        },
        async return() {
          watch.close()
          return { done: true, value: undefined }
        },
      }
    },
  }
}

/** Reads keys at the two revisions of an undo: the target (`old`), and the last one to be reverted (`now`). */
import {
  compareBytes,
  EMPTY,
  equalBytes,
  fromLatin1,
  invariant,
  latin1,
  SkeinError,
} from '../../platform/base/index.ts'
import { RANGE_DEFAULTS, type KeyValue, type RequestOp } from '../../protocol/etcd/index.ts'
import { prefixInterval, type Interval } from '../base/bytes.ts'
import type { KeyCalls } from '../keys/key-types.ts'
import { expected } from '../keys/transaction.ts'
import type { CallOptions } from '../rpc/index.ts'

export type Side = 'old' | 'now'
export type Both<T> = Readonly<Record<Side, T>>

/** A key's state at the two revisions. Undefined means that it did not exist. */
export type Versions = Both<KeyValue | undefined> & { readonly key: Uint8Array }

/** A key as Latin-1 text, which maps each byte to one character. */
export type KeyName = string

export interface Snapshots {
  /**
   * Yields the keys in the undo's range whose value or lease differs, reading a page at a time. A `prefix` must not
   * precede that range.
   */
  differences(prefix?: Uint8Array): AsyncIterable<Versions>
  /** The same for any keys, also outside that range. */
  differencesIn(keys: Interval): AsyncIterable<Versions>
  isInRange(key: Uint8Array): boolean
  scan(side: Side, keys: Interval, limit?: number): Promise<readonly KeyValue[]>
  pages(side: Side, keys: Interval): AsyncIterable<readonly KeyValue[]>
  /** Reads keys into the cache, with few requests. */
  load(names: readonly KeyName[]): Promise<void>
  /** A key that was loaded. */
  get(name: KeyName): Versions
  /** The last version of a key that existed at the target, and was deleted since. */
  beforeDeletion(old: KeyValue): Promise<KeyValue>
  clearCache(): void
}

/** Two reads for each key, in nested transactions, stay within the limits on operations. */
const KEYS_PER_TXN = 50
const KEYS_PER_REQUEST = 16 * KEYS_PER_TXN

export const differs = ({ old, now }: Both<Pick<KeyValue, 'value' | 'lease'> | undefined>): boolean =>
  old === undefined || now === undefined ? old !== now : old.lease !== now.lease || !equalBytes(old.value, now.value)

export const hasLease = (kv: Pick<KeyValue, 'lease'> | undefined): boolean => (kv?.lease ?? 0n) !== 0n

export const hasCode = (error: unknown, ...codes: readonly SkeinError['code'][]): error is SkeinError =>
  error instanceof SkeinError && codes.includes(error.code)

export function* slices<T>(all: readonly T[], size: number): Generator<readonly T[]> {
  for (let at = 0; at < all.length; at += size) yield all.slice(at, at + size)
}

export function readOperation(key: Uint8Array, revision = 0): RequestOp {
  return { type: 'range', range: { ...RANGE_DEFAULTS, key, rangeEnd: EMPTY, revision } }
}

export function createSnapshots(
  client: KeyCalls,
  range: Interval,
  revisions: Both<number>,
  options: CallOptions,
): Snapshots {
  const cache = new Map<KeyName, Versions>()

  const read = async (keys: readonly Uint8Array[]): Promise<void> => {
    const success = Array.from(slices(keys, KEYS_PER_TXN), (some): RequestOp => {
      const reads = some.flatMap((key) => [readOperation(key, revisions.old), readOperation(key, revisions.now)])
      return { type: 'txn', txn: { compare: [], success: reads, failure: [] } }
    })
    try {
      const { responses } = await client.txn({ compare: [], success, failure: [] }, options)
      const found = responses
        .flatMap((response) => expected(response, 'txn').txn.responses)
        .map((response) => expected(response, 'range').range.kvs[0])
      for (const [i, key] of keys.entries()) cache.set(latin1(key), { key, old: found[2 * i], now: found[2 * i + 1] })
    } catch (error) {
      if (!hasCode(error, 'request-too-large') || keys.length === 1) throw error
      for (const some of slices(keys, Math.ceil(keys.length / 4))) await read(some)
    }
  }

  const scanAt = (side: Side, keys: Interval, limit?: number): ReturnType<KeyCalls['scan']> =>
    client.scan({ ...keys, ...options, revision: revisions[side], ...(limit !== undefined && { limit }) })

  /** Keys are often deleted together, so each binary search first tries the result of the one before. */
  let lastFound = revisions.old
  const beforeDeletion = async (old: KeyValue): Promise<KeyValue> => {
    let [version, existsAt, missingAt] = [old, revisions.old, revisions.now]
    const guesses = [lastFound, lastFound + 1]
    while (missingAt - existsAt > 1) {
      const revision = guesses.shift() ?? Math.floor((existsAt + missingAt) / 2)
      if (revision <= existsAt || revision >= missingAt) continue
      const [found] = (await client.range({ key: old.key, revision }, options)).kvs
      if (found?.createRevision === old.createRevision) [version, existsAt] = [found, revision]
      else missingAt = revision
    }
    lastFound = existsAt
    return version
  }

  const isInRange = (key: Uint8Array): boolean => {
    if (range.rangeEnd.length === 0) return equalBytes(key, range.key)
    const isUnbounded = range.rangeEnd.length === 1 && range.rangeEnd[0] === 0
    return compareBytes(key, range.key) >= 0 && (isUnbounded || compareBytes(key, range.rangeEnd) < 0)
  }

  async function* differencesUnder(prefix: Uint8Array): AsyncGenerator<Versions> {
    if (!isInRange(prefix)) return
    const { rangeEnd } = prefixInterval(prefix)
    const keys = { key: prefix, rangeEnd: isInRange(rangeEnd) ? rangeEnd : range.rangeEnd }
    yield* merge(scanAt('old', keys), scanAt('now', keys))
  }

  return {
    beforeDeletion,
    differences: (prefix) => (prefix ? differencesUnder(prefix) : merge(scanAt('old', range), scanAt('now', range))),
    differencesIn: (keys) => merge(scanAt('old', keys), scanAt('now', keys)),
    isInRange,
    scan: async (side, keys, limit) => scanAt(side, keys, limit).all(),
    pages: (side, keys) => scanAt(side, keys).pages(),
    async load(names) {
      const missing = [...new Set(names)].filter((name) => !cache.has(name)).map((name) => fromLatin1(name))
      for (const keys of slices(missing, KEYS_PER_REQUEST)) await read(keys)
    },
    get(name) {
      const versions = cache.get(name)
      invariant(versions !== undefined, 'undo-key-loaded')
      return versions
    },
    clearCache: () => cache.clear(),
  }
}

/** Merges two scans, which are sorted by key. */
async function* merge(before: AsyncIterable<KeyValue>, after: AsyncIterable<KeyValue>): AsyncGenerator<Versions> {
  const [olds, nows] = [before[Symbol.asyncIterator](), after[Symbol.asyncIterator]()]
  const next = async (scan: AsyncIterator<KeyValue, undefined>): Promise<KeyValue | undefined> =>
    (await scan.next()).value
  let [old, now] = [await next(olds), await next(nows)]
  for (;;) {
    const order = old === undefined ? 1 : now === undefined ? -1 : compareBytes(old.key, now.key)
    const found = { old: order <= 0 ? old : undefined, now: order >= 0 ? now : undefined }
    const key = found.old?.key ?? found.now?.key
    if (key === undefined) return
    if (differs(found)) yield { key, ...found }
    if (order <= 0) old = await next(olds)
    if (order >= 0) now = await next(nows)
  }
}

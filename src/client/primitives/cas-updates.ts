/**
 * Batched compare-and-swap for contended keys (counters and rate limits). Updates that arrive during a write are folded
 * into the next one, so hundreds cost a few transactions, and none is lost or applied twice.
 */
import { latin1, text } from '../../platform/base/index.ts'
import type { Codec } from '../base/codec.ts'
import { createBatcher } from '../keys/batcher.ts'
import { isTxnRejection, keysIfMergeable, merged } from '../keys/coalescing.ts'
import { CONFLICT, RETRY_NOW, retryConflicts } from '../keys/conflicts.ts'
import { Deadline, type DeadlineHost } from '../keys/deadline.ts'
import { breakStreak, extendStreak, newStreak, type Streak } from '../keys/streaks.ts'
import type { Lease } from '../base/lease-types.ts'
import type { Comparison, Operation } from '../keys/transaction.ts'
import type { TtlLeases } from '../leases/ttl-leases.ts'
import type { StoreCalls } from '../store-calls/store-calls.ts'
import type { View } from '../watches/view-types.ts'

/** The result of applying a change to a value. If `next` is undefined, the value stays as it is. */
export type Step<T, Answer> = { readonly next: T | undefined; readonly result: Answer }

export type Change<T, Answer> = {
  readonly step: (current: T | undefined) => Step<T, Answer>
  /** The key's TTL, counted from its creation. Undefined means none. */
  readonly ttlSeconds?: number | undefined
  /** If true, each update restarts the key's TTL. */
  readonly isRenewed?: boolean
  /**
   * Extra transaction compares, checked only when the key is created. If they fail, the update rejects with
   * `Displaced`.
   */
  readonly onlyIf?: readonly Comparison[]
  /** Operations to commit in the same transaction, only if this update changes the key's value. */
  readonly operations?: readonly Operation<unknown>[]
}

/** A compare-and-swap update's return value, and the results of its extra operations (empty if nothing changed). */
export type Changed<Answer> = { readonly result: Answer; readonly results: readonly unknown[] }

/** Thrown when a rate limit's key is used by another limit, or its state lives under another key. */
export class Displaced extends Error {}

/** A value to write, with its TTL settings and accompanying operations. */
type NewValue = {
  readonly value: unknown
  readonly settings: Omit<Change<unknown, unknown>, 'step'>
  readonly operations: readonly Operation<unknown>[]
}

export interface CasUpdater {
  /**
   * Updates a key by compare-and-swap. Rejects with `contended` at the client's timeout, with `outcome-unknown` if
   * the update may have been applied, or with whatever its `step` function throws.
   */
  change<T, Answer>(key: Uint8Array, codec: Codec<T>, change: Change<T, Answer>): Promise<Changed<Answer>>
  /** Invalidates a key's cached value after a write that bypassed this updater. */
  forget(key: Uint8Array, codec: Pick<Codec<unknown>, 'name'>): void
}

/** A cached value and its mod revision; undefined if the key is missing or unread. */
type StoredValue<T> = { readonly value: T; readonly modRevision: number } | undefined
type CachedKey<T> = {
  known: StoredValue<T>
  readMs: number
  readonly streak: Streak
  restsUntilMs: number
  readonly change: (change: Change<T, unknown>) => Promise<ChangeOutcome>
}
type ChangeOutcome = Changed<unknown> | { readonly error: unknown }

/** Rests then take under 2 % of the time of a client that has the key to itself. */
const COMMITS_PER_REST = 256
const MAX_CHANGES = 10_000
/** The extra operations of batched updates write at most this many keys. The default transaction limit is 128. */
const MAX_KEYS = 64
/** The size of the cache of recently updated values, which saves a read before each write. */
const MAX_CACHED_KEYS = 10_000
/** How long a key's cached value is trusted, without a re-read, for updates that leave it unchanged. */
const FRESH_MS = 1_000

export type CasDependencies = {
  readonly client: StoreCalls
  readonly ttlLeases: TtlLeases
  readonly transactions: DeadlineHost
}

export function createCasUpdater(dependencies: CasDependencies): CasUpdater {
  const cachedKeys = new Map<string, CachedKey<unknown>>()
  const nameOf = (key: Uint8Array, { name }: Pick<Codec<unknown>, 'name'>): string =>
    JSON.stringify([name, latin1(key)])
  return {
    async change(key, codec, change) {
      const name = nameOf(key, codec)
      const cachedKey =
        cachedKeys.get(name) ??
        createCachedKey(dependencies, dependencies.client.with({ codec, prefix: key }) as View<unknown>)
      if (cachedKeys.size >= MAX_CACHED_KEYS) cachedKeys.clear()
      cachedKeys.set(name, cachedKey)
      const done = await cachedKey.change(change as Change<unknown, unknown>)
      if ('error' in done) throw done.error
      return done as never
    },
    forget: (key, codec) => void cachedKeys.delete(nameOf(key, codec)),
  }
}

/** Creates the cache entry and update batcher for one key, which is the view's prefix. */
function createCachedKey(dependencies: CasDependencies, view: View<unknown>): CachedKey<unknown> {
  const cachedKey: CachedKey<unknown> = {
    known: undefined,
    readMs: Number.NEGATIVE_INFINITY,
    streak: newStreak(),
    restsUntilMs: Number.NEGATIVE_INFINITY,
    change: createBatcher(async (changes) => applyInOrder(splitIntoTransactions(changes)), MAX_CHANGES),
  }
  const applyInOrder = async (lists: readonly Changes[]): Promise<readonly ChangeOutcome[]> => {
    const outcomes: (readonly ChangeOutcome[])[] = []
    for (const changes of lists) outcomes.push(await together(changes))
    return outcomes.flat()
  }
  const together = async (changes: Changes): Promise<readonly ChangeOutcome[]> => {
    try {
      return await changeAll(dependencies, view, cachedKey, changes)
    } catch (error) {
      // Drop the key's cached value after an error: it may be undecodable, and another client may fix it.
      cachedKey.known = undefined
      // If the transaction is rejected, bisect the batch, so that no update fails because of another's operations.
      const isShared = changes.length > 1 && changes.some(({ operations = [] }) => operations.length > 0)
      if (!isShared || !isTxnRejection(error)) return changes.map(() => ({ error }))
      const half = changes.length >> 1
      return applyInOrder([changes.slice(0, half), changes.slice(half)])
    }
  }
  return cachedKey
}

type Changes = readonly Change<unknown, unknown>[]

/** Splits updates, in order, into batches that each fit one transaction. */
function splitIntoTransactions(changes: Changes): readonly Changes[] {
  const lists: Change<unknown, unknown>[][] = []
  /** The keys written by the current batch's extra operations; undefined if no more updates can join that batch. */
  let written: Set<string> | undefined
  for (const change of changes) {
    const keys = keysOf(change.operations ?? [])
    const fits = keys?.every((key) => written?.has(key) === false && written.size + keys.length <= MAX_KEYS) === true
    if (written !== undefined && fits) lists.at(-1)?.push(change)
    else {
      lists.push([change])
      written = keys && new Set()
    }
    for (const key of keys ?? []) written?.add(key)
  }
  return lists
}

function keysOf(operations: readonly Operation<unknown>[]): readonly string[] | undefined {
  return keysIfMergeable(operations.map(({ request }) => request))
}

async function changeAll(
  dependencies: CasDependencies,
  view: View<unknown>,
  cachedKey: CachedKey<unknown>,
  changes: Changes,
): Promise<readonly ChangeOutcome[]> {
  const { client, transactions } = dependencies
  const deadline = new Deadline(transactions, undefined)
  const action = (): string => `update ${text(view.when('').exists().compare.key)}`
  const restMs = cachedKey.restsUntilMs - deadline.nowMs()
  if (restMs > 0) await new Promise<void>((resolve) => void transactions.world.clock.setTimer(restMs, resolve))
  let mayUseCache = true
  return retryConflicts<readonly ChangeOutcome[]>({ deadline, action }, async () => {
    const isCached = cachedKey.known !== undefined && mayUseCache
    if (cachedKey.known === undefined) {
      cachedKey.known = (await merged(client).read(view.op.get(''))).result
      cachedKey.readMs = deadline.nowMs()
    }
    const { value, settings, done, operations } = runSteps(cachedKey.known?.value, changes)
    if (value === undefined) {
      if (!isCached || deadline.nowMs() - cachedKey.readMs < FRESH_MS) return done
      cachedKey.known = undefined
      return RETRY_NOW
    }
    const startMs = deadline.nowMs()
    const results = await write(dependencies, view, cachedKey, { value, settings, operations: operations.flat() })
    if (results !== undefined) {
      const endMs = deadline.nowMs()
      cachedKey.restsUntilMs = endMs + extendStreak(cachedKey.streak, endMs - startMs, COMMITS_PER_REST)
      return withResults(done, operations, results)
    }
    breakStreak(cachedKey.streak)
    mayUseCache = false
    // This may only show that the cache was outdated, and the transaction has refreshed it.
    if (isCached) return RETRY_NOW
    // The value from before the backoff would lose against every write during it.
    cachedKey.known = undefined
    return CONFLICT
  })
}

/** Applies the updates in order. Returns the value to write (undefined if unchanged) and each update's operations. */
function runSteps(
  current: unknown,
  changes: Changes,
): Omit<NewValue, 'operations'> & { readonly done: readonly ChangeOutcome[]; readonly operations: OperationsOfEach } {
  let value: unknown
  let settings: NewValue['settings'] = {}
  const toRun: (readonly Operation<unknown>[])[] = changes.map(() => [])
  const done = changes.map((change, i): ChangeOutcome => {
    const { step, operations } = change
    try {
      const { next, result } = step(value ?? current)
      // As without batching, the update that creates the key sets its TTL, unless a later one renews it.
      if (next !== undefined && (value === undefined || change.isRenewed === true)) settings = change
      value = next ?? value
      if (next !== undefined && operations !== undefined) toRun[i] = operations
      return { result, results: [] }
    } catch (error) {
      return { error }
    }
  })
  return { value, settings, done, operations: toRun }
}

type OperationsOfEach = readonly (readonly Operation<unknown>[])[]

/** Distributes a transaction's results to the updates that it batched. */
function withResults(
  done: readonly ChangeOutcome[],
  operations: OperationsOfEach,
  results: readonly unknown[],
): readonly ChangeOutcome[] {
  let end = 0
  return done.map((outcome, i) => {
    const start = end
    end += operations[i]?.length ?? 0
    return 'error' in outcome || start === end ? outcome : { ...outcome, results: results.slice(start, end) }
  })
}

/** One compare-and-swap. Resolves with the operations' results, or on a conflict with undefined and a fresh cache. */
async function write(
  { client, ttlLeases, transactions }: CasDependencies,
  view: View<unknown>,
  cachedKey: CachedKey<unknown>,
  { value, settings: { ttlSeconds, isRenewed, onlyIf = [] }, operations }: NewValue,
): Promise<readonly unknown[] | undefined> {
  const { known } = cachedKey
  const commit = async (lease?: Lease) => {
    // Without a new lease, an existing key keeps its own and thus its expiry.
    const options = lease === undefined ? { ignoreLease: known !== undefined } : { lease }
    const isSame = view.when('').modRevision.equals(known?.modRevision ?? 0)
    const change = client
      .txn()
      .if(isSame, ...(known === undefined ? onlyIf : []))
      .do(view.op.put('', value, options), ...operations)
      .else(view.op.get(''))
    // Only `commit` prepares operations.
    const needsCommit = operations.some(({ prepare }) => prepare !== undefined)
    if (!needsCommit && keysOf(operations) !== undefined) return merged(client).write(change.nested())
    const result = await change.commit()
    return { result, revision: result.revision }
  }
  // Invalidate the key's cached value before writing, in case the write's outcome is unknown.
  cachedKey.known = undefined
  const isTimed = ttlSeconds !== undefined && (known === undefined || isRenewed === true)
  const { result, revision } = await (isTimed ? ttlLeases.withLease(ttlSeconds, commit) : commit())
  cachedKey.known = result.succeeded ? { value, modRevision: revision } : result.results[0]
  cachedKey.readMs = transactions.world.clock.monotonicMs()
  // The transaction failed although the key is still missing, so one of the caller's `onlyIf` compares failed.
  if (!result.succeeded && known === undefined && cachedKey.known === undefined && onlyIf.length > 0)
    throw new Displaced()
  return result.succeeded ? result.results.slice(1) : undefined
}

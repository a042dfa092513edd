/**
 * Optimistic transactions, which stand in for BullMQ's server-side scripts. The body reads one revision and buffers its
 * writes. The commit is fenced on the keys that the body relied on, and a conflict runs the body again.
 */
import {
  compareBytes,
  EMPTY,
  invariant,
  isStoreFull,
  jitteredBackoffMs,
  refuse,
  SkeinError,
  text,
  utf8,
} from '../../platform/base/index.ts'
import type {
  Compare,
  KeyValue,
  RangeRequest,
  RangeResponse,
  RequestOp,
  ResponseOp,
} from '../../protocol/etcd/index.ts'
import { COMPARE_RESULT, PUT_DEFAULTS, RANGE_DEFAULTS, SORT_ORDER } from '../../protocol/etcd/index.ts'
import { compareOf, deletion, hasModRevision } from '../index.ts'
import { encodeWritableName, expected, isTransient, keyAfter, merged, prefixEnd, type Client } from '../index.ts'
import type { QueueKeys } from './keys.ts'
import type { Session, Snapshot, Stored } from './session.ts'

export type QueueEvent = { readonly event: string } & Readonly<Record<string, string | number | undefined>>

export type TransactOptions = {
  /** Spares the first run its reads. If it is stale, the commit fails and the body runs again. */
  readonly known?: Snapshot | undefined
  /** While this holds, an outage is waited out. Only for bodies that are idempotent. */
  readonly persists?: () => boolean
  /**
   * For a caller that can split its work. A conflict of a range fence then rejects with `request-too-large`: on a busy
   * queue nearly every write falls into that range.
   */
  readonly maySplit?: boolean
  /** Whether the caller has sent the body's writes before, with an unknown outcome. */
  readonly mayHaveCommitted?: boolean
  /** Whether an active job cannot finish without it. A full store keeps some room for that. */
  readonly isClaimed?: boolean
}

type Events = { readonly prefix: string; readonly earlier: QueueEvent[]; readonly own: QueueEvent[] }
type Write = { readonly value: string; readonly ttlSeconds?: number | undefined } | undefined

/** A list of a transaction has at most 128 items, including those of the lists around it, and a group commit uses 32. */
const MAX_LIST = 96
const MAX_OUTER_LIST = 32
const MAX_OPERATIONS = 1_880
const KEYS_PER_READ = 60
const MAX_CONFLICTS = 100
const BACKOFF = { firstMs: 2, longestMs: 250 } as const
/** Event keys have a lease, so that an undo does not write old events again. */
const EVENT_TTL_SECONDS = 600

export const hasCode = (error: unknown, code: string): boolean => error instanceof SkeinError && error.code === code

export const storedOf = ({ value, modRevision, version }: KeyValue): Stored => ({
  value: text(value),
  modRevision,
  version,
})

export const rangeOf = (prefix: string, options: Partial<RangeRequest> = {}): RangeRequest => ({
  ...RANGE_DEFAULTS,
  key: utf8(prefix),
  rangeEnd: prefixEnd(utf8(prefix)),
  ...options,
})

const nested = (success: readonly RequestOp[], compare: readonly Compare[] = []): RequestOp => ({
  type: 'txn',
  txn: { compare, success, failure: [] },
})

function chunksOf<T>(items: readonly T[], size: number): readonly (readonly T[])[] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) => items.slice(i * size, (i + 1) * size))
}

export class Transaction {
  readonly session: Session
  /** Whether this is the body's first run, which may rely on assumptions. */
  readonly isFirst: boolean
  /** Whether an earlier run may have committed. */
  mayHaveCommitted = false
  /** See `TransactOptions`. */
  isClaimed = false
  /** Whether the commit compared ranges, because it had too many keys. */
  hasRangeFence = false
  #hasAssumed: boolean
  #isCommitted = false
  readonly #seen: Map<string, Stored | undefined>
  readonly #fenced = new Set<string>()
  /** Missing keys that a compare of their range fences. */
  readonly #inEmptyRange = new Set<string>()
  readonly #compares = new Map<string, Compare>()
  readonly #writes = new Map<string, Write>()
  readonly #deletedPrefixes = new Set<string>()
  readonly #deletedRanges: (readonly [string, string])[] = []
  readonly #guards = new Map<string, RequestOp>()
  readonly #events = new Map<string, Events>()
  readonly #followUps: ((revision: number) => unknown)[] = []
  #firstRead: Promise<unknown> | undefined
  #revision = 0

  constructor(session: Session, isFirst: boolean, known: Snapshot | undefined) {
    this.session = session
    this.isFirst = isFirst
    this.#seen = new Map(known)
    this.#hasAssumed = known !== undefined
  }

  /** The revision of this run's reads, after the first. */
  get revision(): number {
    return this.#revision
  }

  /** Reads ranges as stored, without this transaction's writes and without a fence. */
  async ranges(requests: readonly RangeRequest[]): Promise<readonly RangeResponse[]> {
    if (this.#firstRead !== undefined) await this.#firstRead
    const revision = this.#revision
    const request = nested(requests.map((range) => ({ type: 'range', range: { ...range, revision } })))
    const reading = merged(this.session.client)
      .read({
        space: this.session.internals.space,
        request,
        read: (response) => expected(response, 'txn').txn.responses,
      })
      .then((done) => {
        this.#revision ||= done.revision
        return done.result.map((response) => expected(response, 'range').range)
      })
    this.#firstRead ??= reading
    return reading
  }

  /** Makes keys available to `peek`. */
  async read(keys: readonly string[]): Promise<void> {
    const unseen = keys.filter((key) => !this.#seen.has(key))
    const readChunk = async (chunk: readonly string[]): Promise<void> => {
      const responses = await this.ranges(chunk.map((key) => ({ ...RANGE_DEFAULTS, key: utf8(key) })))
      for (const [i, key] of chunk.entries()) {
        const found = responses[i]?.kvs[0]
        this.#seen.set(key, found && storedOf(found))
      }
    }
    await Promise.all(chunksOf(unseen, KEYS_PER_READ).map(readChunk))
  }

  /** Spares the first run a read. The caller must fence the key. */
  assume(key: string, stored: Stored | undefined): void {
    if (!this.isFirst || this.#seen.has(key)) return
    this.#seen.set(key, stored)
    this.#hasAssumed = true
  }

  /** Spares the first run the reads of keys in ascending order, and fences them with one compare: their range is empty. */
  assumeEmptyRange(keys: readonly string[]): void {
    const [first, last] = [keys[0], keys.at(-1)]
    if (!this.isFirst || first === undefined || last === undefined) return
    for (const key of keys) this.assume(key, undefined)
    if (first === last) return
    for (const key of keys) this.#inEmptyRange.add(key)
    this.#compares.set(
      `${first} ${last}`,
      compareOf(utf8(first), keyAfter(utf8(last)), 'create', COMPARE_RESULT.equal, 0),
    )
  }

  /** The key before this transaction. */
  stored(key: string): Stored | undefined {
    return this.#seen.get(key)
  }

  /** The value of a key that has been read, including this transaction's writes. */
  peek(key: string): string | undefined {
    if (this.#writes.has(key)) return this.#writes.get(key)?.value
    return this.#isInDeletedPrefix(key) ? undefined : this.#seen.get(key)?.value
  }

  /** Commits only if this key, which has been read, is unchanged. */
  fence(key: string): void {
    if (this.#seen.has(key) && !this.#inEmptyRange.has(key)) this.#fenced.add(key)
  }

  /** Reads, fences and parses a key. */
  async get<T>(key: string): Promise<T | undefined> {
    if (!this.#writes.has(key)) await this.read([key])
    this.fence(key)
    const value = this.peek(key)
    return value === undefined ? undefined : (JSON.parse(value) as T)
  }

  /**
   * Whether any key has this prefix. A yes is fenced on one such key only, so that the children of a flow seldom
   * conflict. They tend to finish in key order or none, so that is the last.
   */
  async hasAny(prefix: string): Promise<boolean> {
    const written = [...this.#writes].filter(([key]) => key.startsWith(prefix))
    if (written.some(([, write]) => write !== undefined)) return true
    if (this.#isInDeletedPrefix(prefix)) return false
    const options = { keysOnly: true, withoutCount: true, limit: written.length + 1, sortOrder: SORT_ORDER.descend }
    const range = rangeOf(prefix, options)
    if (this.#revision === 0) await this.ranges([{ ...RANGE_DEFAULTS, key: range.key }])
    // Not with `ranges`: inside a transaction, servers sort the whole range instead of reading it backwards.
    const lastIn = async (searched: RangeRequest): Promise<Uint8Array | undefined> => {
      const { kvs } = await this.session.client.range({ ...searched, revision: this.#revision })
      return kvs.find(({ key }) => !this.#writes.has(text(key)))?.key
    }
    const { witnesses } = this.session
    // Starting at the previous witness skips the tombstones behind it.
    const previous = witnesses.get(prefix)
    const witness = (previous && (await lastIn({ ...range, rangeEnd: keyAfter(previous) }))) ?? (await lastIn(range))
    if (witness === undefined) witnesses.delete(prefix)
    else witnesses.set(prefix, witness)
    this.#compares.set(
      prefix,
      witness === undefined
        ? compareOf(range.key, range.rangeEnd, 'create', COMPARE_RESULT.less, this.#revision + 1)
        : compareOf(witness, EMPTY, 'create', COMPARE_RESULT.greater, 0),
    )
    return witness !== undefined
  }

  /** Creates a key that nearly always exists already. */
  async ensure(key: string, value: unknown): Promise<void> {
    if (this.#writes.has(key)) return
    if (!this.isFirst) await this.read([key])
    if (this.isFirst || this.peek(key) !== undefined)
      return void this.#compares.set(key, compareOf(utf8(key), EMPTY, 'create', COMPARE_RESULT.greater, 0))
    this.fence(key)
    this.put(key, value)
  }

  put(key: string, value: unknown, ttlSeconds?: number): void {
    this.putText(key, JSON.stringify(value), ttlSeconds)
  }

  putText(key: string, value: string, ttlSeconds?: number): void {
    this.#writes.set(key, { value, ttlSeconds })
  }

  delete(key: string): void {
    this.#writes.set(key, undefined)
  }

  deletePrefix(prefix: string): void {
    for (const key of this.#writes.keys()) if (key.startsWith(prefix)) this.#writes.delete(key)
    this.#deletedPrefixes.add(prefix)
  }

  /** The deleted keys must not be read or written by this transaction. */
  deleteRange(from: string, to: string): void {
    this.#deletedRanges.push([from, to])
  }

  /** Adds an action on the native queue, which servers reject unless they have its feature. */
  guard({ nativeName }: QueueKeys, action: number): void {
    const packed = { queue: utf8(nativeName), action, batch: '', ids: [] }
    this.#guards.set(`${action} ${nativeName}`, { type: 'packed', packed })
  }

  emit(queue: QueueKeys, event: QueueEvent): void {
    this.#eventsOf(queue).own.push(event)
  }

  /** For something that has happened before this transaction. */
  emitEarlier(queue: QueueKeys, event: QueueEvent): void {
    this.#eventsOf(queue).earlier.push(event)
  }

  /** `followUp` must not reject: the caller would take the transaction for failed. */
  afterCommit(followUp: (revision: number) => unknown): void {
    this.#followUps.push(followUp)
  }

  /** The given keys after the commit at `revision`. */
  snapshot(keys: readonly string[], revision: number): Snapshot {
    const after = (key: string): Stored | undefined => {
      if (!this.#writes.has(key)) return this.#seen.get(key)
      const value = this.#writes.get(key)?.value
      const version = (this.#seen.get(key)?.version ?? 0) + 1
      return value === undefined ? undefined : { value, modRevision: revision, version }
    }
    return new Map(keys.map((key) => [key, after(key)]))
  }

  /** Whether a result that no commit has confirmed may be wrong. */
  isSpeculative(): boolean {
    return this.#hasAssumed
  }

  /** Resolves with false after a conflict. */
  async commit(): Promise<boolean> {
    // A second commit would repeat the events and the follow-ups.
    invariant(!this.#isCommitted, 'transaction-commits-once')
    const changes = this.#changes()
    const events = this.#eventWrites()
    if (changes.length + events.length === 0) return !this.#hasAssumed
    const revision = await this.#send([...changes, ...events]).catch(async (error: unknown) => {
      // A full store accepts deletions, and their events must not keep it full.
      const hasPut = changes.some(({ type }) => type === 'put')
      if (!isStoreFull(error) || hasPut || events.length === 0) throw error
      return changes.length === 0 ? 0 : this.#send(changes)
    })
    if (revision === undefined) return false
    await this.#followUp(revision)
    return true
  }

  /**
   * Commits in a request of its own, in which `trailing` follows the writes. Resolves with the responses to `trailing`,
   * or with undefined after a conflict.
   */
  async commitWith(
    client: Client,
    trailing: readonly RequestOp[],
  ): Promise<{ readonly responses: readonly ResponseOp[]; readonly revision: number } | undefined> {
    invariant(!this.#isCommitted, 'transaction-commits-once')
    const writes = chunksOf([...this.#changes(), ...this.#eventWrites()], MAX_OUTER_LIST).map((chunk) => nested(chunk))
    const request = { compare: this.#fences(), success: [...writes, ...trailing], failure: [] }
    const { succeeded, responses, revision } = await client.txn(request)
    if (!succeeded) return undefined
    await this.#followUp(revision)
    return { responses: responses.slice(writes.length), revision }
  }

  /** For a caller that commits a small transaction itself, without follow-ups. The first fenced key is compared first. */
  toRequest(): RequestOp {
    const compare = [...Array.from(this.#fenced, (key) => this.#unchanged(key)), ...this.#compares.values()]
    return nested([...this.#changes(), ...this.#eventWrites()], compare)
  }

  async #followUp(revision: number): Promise<void> {
    this.#isCommitted = true
    await Promise.all(this.#followUps.map((followUp) => followUp(revision)))
  }

  #eventsOf(queue: QueueKeys): Events {
    let events = this.#events.get(queue.name)
    if (events === undefined)
      this.#events.set(queue.name, (events = { prefix: queue.own('events'), earlier: [], own: [] }))
    return events
  }

  #eventWrites(): readonly RequestOp[] {
    return Array.from(this.#events.values(), ({ prefix, earlier, own }) => {
      const value = JSON.stringify([...earlier, ...own])
      return putOf(prefix + this.session.nextEventSlot(), { value, ttlSeconds: EVENT_TTL_SECONDS })
    })
  }

  #unchanged(key: string): Compare {
    return hasModRevision(utf8(key), this.#seen.get(key)?.modRevision ?? 0)
  }

  #isInDeletedPrefix(key: string): boolean {
    for (const prefix of this.#deletedPrefixes) if (key.startsWith(prefix)) return true
    return false
  }

  #changes(): readonly RequestOp[] {
    return [
      ...this.#guards.values(),
      ...Array.from(this.#deletedPrefixes, (prefix) => deletion(utf8(prefix), prefixEnd(utf8(prefix)))),
      ...this.#deletedRanges.map(([from, to]) => deletion(utf8(from), utf8(to))),
      ...Array.from(this.#writes, ([key, write]) => (write ? putOf(key, write) : deletion(utf8(key), EMPTY))),
    ]
  }

  #fences(): readonly Compare[] {
    const unchanged = (key: string): Compare => this.#unchanged(key)
    const keys = [...this.#fenced]
    if (keys.length + this.#compares.size <= MAX_LIST || this.#hasAssumed)
      return [...this.#compares.values(), ...keys.map(unchanged)]
    this.hasRangeFence = true
    // One compare stands for all missing keys of a section: no key between them has been created since the read.
    const sections = new Map<string, { readonly first: string; readonly last: string }>()
    for (const key of keys.filter((one) => this.#seen.get(one) === undefined).toSorted(byCodePoint)) {
      const section = key.slice(0, key.lastIndexOf('/'))
      sections.set(section, { first: sections.get(section)?.first ?? key, last: key })
    }
    const stillMissing = Array.from(sections.values(), ({ first, last }) =>
      compareOf(utf8(first), keyAfter(utf8(last)), 'create', COMPARE_RESULT.less, this.#revision + 1),
    )
    const existing = keys.filter((key) => this.#seen.get(key) !== undefined)
    return [...this.#compares.values(), ...stillMissing, ...existing.map(unchanged)]
  }

  /** Resolves with the revision, or undefined after a conflict. */
  async #send(operations: readonly RequestOp[]): Promise<number | undefined> {
    const { client } = this.session
    const compare = this.#fences()
    if (compare.length > MAX_LIST && this.#hasAssumed) return undefined
    if (compare.length > MAX_LIST || operations.length > MAX_OPERATIONS)
      refuse('request-too-large', 'the call changes too many jobs for one transaction')
    if (operations.length > MAX_LIST) {
      const innerList = MAX_LIST + MAX_OUTER_LIST - Math.max(compare.length, MAX_OUTER_LIST)
      const success = chunksOf(operations, innerList).map((chunk) => nested(chunk))
      const { succeeded, revision } = await client.txn({ compare, success, failure: [] })
      return succeeded ? revision : undefined
    }
    const { write, writeClaimed } = merged(client)
    const { result, revision } = await (this.isClaimed ? writeClaimed : write)({
      space: this.session.internals.space,
      request: nested(operations, compare),
      read: (response) => expected(response, 'txn').txn.succeeded,
    })
    return result ? revision : undefined
  }
}

/** The order of keys, which differs from that of UTF-16 strings. */
const byCodePoint = (a: string, b: string): number => compareBytes(utf8(a), utf8(b))

function putOf(key: string, { value, ttlSeconds }: NonNullable<Write>): RequestOp {
  const put = { ...PUT_DEFAULTS, key: encodeWritableName('the key', key), value: utf8(value) }
  return { type: 'put', put: ttlSeconds === undefined ? put : Object.assign(put, { ttlSeconds }) }
}

export async function transact<T>(
  session: Session,
  body: (tx: Transaction) => Promise<T> | T,
  { known, persists, maySplit = false, mayHaveCommitted: wasSent = false, isClaimed = false }: TransactOptions = {},
): Promise<T> {
  const { world, closed } = session.internals
  let mayHaveCommitted = wasSent
  for (let run = 0, conflicts = 0; ; run++) {
    const tx = new Transaction(session, run === 0, run === 0 ? known : undefined)
    tx.mayHaveCommitted = mayHaveCommitted
    tx.isClaimed = isClaimed
    let hasRun = false
    try {
      await session.synced()
      const result = await body(tx)
      hasRun = true
      if (await tx.commit()) return result
      if (maySplit && tx.hasRangeFence) refuse('request-too-large', 'the call changes too many jobs of a busy queue')
      if (++conflicts === MAX_CONFLICTS) refuse('contended', `other clients changed the same jobs ${conflicts} times`)
    } catch (error) {
      const isUnfounded = !hasRun && tx.isSpeculative() && !isTransient(error)
      const isOutage = isTransient(error) && !closed.aborted && persists?.() === true
      mayHaveCommitted ||= hasRun && isOutage
      // The run's revision may have been compacted, or lost in a restore.
      const mayRunAgain = isUnfounded || isOutage || hasCode(error, 'compacted') || hasCode(error, 'future-revision')
      if (!mayRunAgain || conflicts === MAX_CONFLICTS) throw error
    }
    if (run > 0) await session.pause(jitteredBackoffMs(BACKOFF, run - 1, world.random.fraction()))
  }
}

/** Runs `body` over the items, in order, in as few transactions as their limits allow. */
export async function transactInChunks<Item, Result>(
  session: Session,
  items: readonly Item[],
  body: (tx: Transaction, chunk: readonly Item[]) => Promise<readonly Result[]>,
): Promise<Result[]> {
  const results: Result[] = []
  for (let from = 0, size = 40; from < items.length;) {
    const chunk = items.slice(from, from + size)
    try {
      results.push(...(await transact(session, async (tx) => body(tx, chunk), { maySplit: chunk.length > 1 })))
      from += chunk.length
    } catch (error) {
      // A nearly full disk refuses a large delete, and says how many keys would fit.
      const isTooLarge =
        hasCode(error, 'request-too-large') || (error instanceof SkeinError && Number(error.details['maxKeys']) > 0)
      if (!isTooLarge || chunk.length === 1) throw error
      size = chunk.length >> 1
    }
  }
  return results
}

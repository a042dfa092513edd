/** A `Store` that keeps every revision in memory, and is as strict as a server about what a transaction may contain. */
import assert from 'node:assert/strict'
import { createSimulation } from '../../../lab/index.ts'
import { equalBytes, latin1, text, utf8 } from '../../../platform/base/index.ts'
import { COMPARE_RESULT, SORT_ORDER } from '../../../protocol/etcd/index.ts'
import type { Compare, KeyValue, RangeResponse, RequestOp } from '../../../protocol/etcd/index.ts'
import type { Interval } from '../../base/bytes.ts'
import { connectClient, type Client, type View } from '../../index.ts'
import type { ExpiringPut } from '../expiring-puts.ts'
import type { Rows } from './programs.testkit.ts'
import type { Proposal, Store } from './store.ts'

/** Only builds views and operations. */
export const unconnected: Client = connectClient(createSimulation({ seed: 1 }).process('views').world, {
  endpoints: ['nowhere:1'],
})
export const table: View<number> = unconnected.with<number>({})
export const space: string = table.op.delete('a').space ?? assert.fail()

/** A pair's `lease` is its TTL. */
type Pairs = ReadonlyMap<string, KeyValue>

function covers({ key, rangeEnd }: Interval, name: string): boolean {
  const [start, end] = [latin1(key), latin1(rangeEnd)]
  return end === '' ? name === start : name >= start && (end === '\0' || name < end)
}

const pairsIn = (pairs: Pairs, interval: Interval): KeyValue[] =>
  [...pairs.keys()]
    .filter((name) => covers(interval, name))
    .toSorted()
    .map((name) => pairs.get(name) as KeyValue)

function holds(pairs: Pairs, compare: Compare): boolean {
  const found = pairsIn(pairs, compare)
  if (compare.count !== undefined) return found.length === compare.count
  const { operand, result } = compare
  if (operand?.type === 'value') return found[0] !== undefined && equalBytes(found[0].value, operand.value)
  if (operand?.type === 'lease') return (found[0]?.lease ?? 0n) === operand.lease
  assert.ok(operand?.type === 'mod' || operand?.type === 'version')
  const numbers = found.map(({ modRevision, version }) => (operand.type === 'mod' ? modRevision : version))
  const signs = { [COMPARE_RESULT.less]: -1, [COMPARE_RESULT.equal]: 0, [COMPARE_RESULT.greater]: 1 }
  const sign = signs[result as keyof typeof signs]
  return (numbers.length === 0 ? [0] : numbers).every((number) => Math.sign(number - operand.revision) === sign)
}

export class MemoryStore {
  /** By revision, which starts at 1. */
  readonly #history: Pairs[]

  constructor(history: readonly Pairs[] = [new Map(), new Map()]) {
    this.#history = [...history]
  }

  fork(): MemoryStore {
    return new MemoryStore(this.#history)
  }

  get revision(): number {
    return this.#history.length - 1
  }

  rowsAt(revision: number): Rows {
    return new Map(
      Array.from(this.#at(revision), ([name, { value, lease }]) => [
        name,
        { value: Number(text(value)), ttlSeconds: lease === 0n ? undefined : Number(lease) },
      ]),
    )
  }

  read(keys: readonly Uint8Array[], at: number): Awaited<ReturnType<Store['read']>> {
    return { found: keys.map((key) => this.#at(at).get(latin1(key))), revision: this.revision }
  }

  /** As in etcd, the response has the current revision, whichever was read. */
  range(request: Parameters<Store['range']>[0]): Awaited<ReturnType<Store['range']>> {
    const all = pairsIn(this.#at(request.revision ?? 0), request)
    const kvs = (request.sortOrder === SORT_ORDER.descend ? all.toReversed() : all).slice(0, request.limit)
    const { revision } = this
    const header = { revision } as NonNullable<RangeResponse['header']>
    return { header, kvs, count: all.length, more: kvs.length < all.length, revision }
  }

  commit({ compares, operations }: Pick<Proposal<unknown>, 'compares' | 'operations'>): number | undefined {
    const before = this.#at(0)
    if (!compares.every(({ compare }) => holds(before, compare))) return undefined
    const requests = operations.map(({ request }): RequestOp | undefined => {
      if (request.type !== 'txn') return request
      return request.txn[request.txn.compare.every((compare) => holds(before, compare)) ? 'success' : 'failure'][0]
    })
    const deletions = requests.flatMap((request) => (request?.type === 'deleteRange' ? request.deleteRange : []))
    const puts = requests.flatMap((request): ExpiringPut[] => (request?.type === 'put' ? [request.put] : []))
    const after = new Map([...before].filter(([name]) => !deletions.some((range) => covers(range, name))))
    const modRevision = this.revision + 1
    for (const { key, value, ignoreLease, ttlSeconds = 0 } of puts) {
      const name = latin1(key)
      const isDuplicate = after.get(name)?.modRevision === modRevision || deletions.some((range) => covers(range, name))
      assert.ok(!isDuplicate, 'a transaction changes a key once')
      const lease = ignoreLease ? (before.get(name) ?? assert.fail('no lease to keep')).lease : BigInt(ttlSeconds)
      after.set(name, { key: utf8(name), value, modRevision, createRevision: 1, version: 1, lease })
    }
    return this.#history.push(after) - 1
  }

  #at(revision: number): Pairs {
    return this.#history[revision === 0 ? this.revision : revision] ?? assert.fail('a future revision')
  }
}

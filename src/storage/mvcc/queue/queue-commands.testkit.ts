/** Applies queue commands to one store, as any release has logged them, and shows which keys each one changes. */
import assert from 'node:assert/strict'
import { nameOf, putOp, rangeOp, testStore, type TestStore } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, spaceId, text, utf8 } from '../../../platform/base/index.ts'
import { PACKED_ACTION, TXN_RESPONSE } from '../../../protocol/etcd/index.ts'
import type { Compare, KeyValue, RequestOp, TakeRequest, TakeResponse } from '../../../protocol/etcd/index.ts'
import type { TxnResponse } from '../../../protocol/etcd/index.ts'
import { locateJob, siblingId, tableOf } from '../../../protocol/wire/index.ts'
import type { MvccOperation, StoreOptions } from '../apply.ts'
import { newestKey } from '../key-layout.ts'
import { isTombstone, storedValue } from '../version-encoding.ts'
import type { Write } from '../write.ts'

/** The features of a log command. Each level includes those before it. */
const LEVELS = ['plain', 'batches', 'flow', 'order', 'packing', 'counts', 'nonces', 'kinds'] as const
export type Level = (typeof LEVELS)[number]

export const BATCHED = { batched: true } as const
export const AUTOMATIC = { batched: true, autoBatched: true } as const
/** The record of a job with options, before its first attempt. */
export const OPTIONS = '{"attempts":3,"writes":1}'
/** Beside it, a `take` builds no index. */
export const READ: RequestOp = rangeOp('other')

const queue = utf8('q')

export const setOp = (settings: object): RequestOp => putOp('q/settings', JSON.stringify(settings))

export const packedOp = (action: keyof typeof PACKED_ACTION, ids: readonly string[] = [], batch = ''): RequestOp => ({
  type: 'packed',
  packed: { queue, action: PACKED_ACTION[action], batch, ids },
})

export const takeOp = (most: number, more: Partial<TakeRequest> = {}): RequestOp => ({
  type: 'take',
  take: { queue, lease: 1n, mark: 'm', most, spare: 0, ttl: 0, packs: true, ...more },
})

/** `options` has the records of some of the jobs. */
export function enqueueOp(jobs: readonly string[], options: Readonly<Record<string, string>> = {}): RequestOp {
  const records = tableOf(jobs.map((job) => (options[job] === undefined ? undefined : utf8(options[job]))))
  return { type: 'enqueue', enqueue: { queue, jobs: jobs.map((job) => utf8(job)), ...(records && { records }) } }
}

export const numbered = (count: number, prefix = 'j'): string[] =>
  Array.from({ length: count }, (_, at) => `${prefix}${at}`)

/** The queue `q`, with the leases 1 and 2. A job's value is its name, and a segment is named after its first job. */
export class TestQueue {
  level: Level
  timeMs = 1_000
  readonly keys: TestStore
  readonly #ids = new Map<string, string>()
  #written: readonly string[] = []

  /** With `settings`, the queue is indexed at this level, and then gets them. */
  constructor(level: Level, settings?: object, options: StoreOptions = {}) {
    this.level = level
    this.keys = testStore(undefined, [1n, 2n], {
      ...options,
      onWritten: (changes) => {
        this.#written = changes.map(({ key, stored }) => {
          const name = text(key).slice('q/'.length)
          if (isTombstone(stored)) return `-${name}`
          return name === 'cursor' ? `cursor=${text(storedValue(stored))}` : `+${name}`
        })
      },
    })
    if (settings === undefined) return
    this.run([packedOp('index')])
    this.run([setOp(settings)])
    this.run([packedOp('index')])
  }

  /** The keys that the last command has changed, in order. */
  get changes(): string {
    let shown = this.#written.join(' ')
    for (const [name, id] of this.#ids) shown = shown.replaceAll(id, name)
    for (const [name, id] of this.#ids) shown = shown.replaceAll(locateJob(id)?.segment ?? id, name)
    return shown.replaceAll(/\/0{15}(?=\d)/g, '/')
  }

  /** For the functions that only read the newest versions. */
  get reader(): Write {
    return { newest: (key: Uint8Array) => this.keys.engine.get(newestKey(spaceId(0), key)) } as Write
  }

  id(job: string): string {
    return this.#ids.get(job) ?? job
  }

  /** The key of a job in one of the queue's sections. */
  key(section: string, job: string): string {
    return `q/${section}/${this.id(job)}`
  }

  get(key: string): KeyValue | undefined {
    const response = this.keys.range(key)
    return typeof response === 'string' ? assert.fail(response) : response.kvs[0]
  }

  value(section: string, job: string): string {
    return text(this.get(this.key(section, job))?.value ?? EMPTY)
  }

  /** Returns the name of the error if the transaction fails. */
  attempt(success: readonly RequestOp[], compare: readonly Compare[] = []): TxnResponse | string {
    const has = (level: Level): boolean => LEVELS.indexOf(this.level) >= LEVELS.indexOf(level)
    const result = this.#apply({
      type: 'do',
      request: { compare, success, failure: [] },
      timeMs: this.timeMs,
      withBatches: has('batches'),
      withFlowControl: has('flow'),
      withJobOrder: has('order'),
      withPacking: has('packing'),
      withCounts: has('counts'),
      withNonces: has('nonces'),
      withGuard: has('kinds'),
    })
    const decoded = result.ok ? TXN_RESPONSE.decode(result.value.body) : result
    if (!decoded.ok) return nameOf(decoded)
    for (const [at, response] of decoded.value.responses.entries()) {
      const op = success[at]
      if (op?.type !== 'enqueue' || response.type !== 'enqueue') continue
      for (const [i, job] of op.enqueue.jobs.entries()) this.#ids.set(text(job), siblingId(response.enqueue.firstId, i))
    }
    return decoded.value
  }

  run(success: readonly RequestOp[], compare: readonly Compare[] = []): TxnResponse {
    const response = this.attempt(success, compare)
    return typeof response === 'string' ? assert.fail(response) : response
  }

  /** Runs a `take` after the operations `before`, in one transaction. */
  take(
    most: number,
    more: Partial<TakeRequest> = {},
    before: readonly RequestOp[] = [],
  ): TakeResponse & { readonly names: string } {
    const last = this.run([...before, takeOp(most, more)]).responses.at(-1)
    assert.ok(last?.type === 'take')
    return { ...last.take, names: last.take.jobs.map(({ job }) => text(job?.value ?? EMPTY).trim()).join(' ') }
  }

  /** Runs an action on packed jobs in the same way. */
  act(op: RequestOp, before: readonly RequestOp[] = []): { isChanged: boolean; waiting: number; held: number } {
    const last = this.run([...before, op]).responses.at(-1)
    return last?.type === 'packed' ? last.packed : assert.fail()
  }

  grant(id: bigint): void {
    assert.ok(this.#apply({ type: 'leaseGrant', request: { id, ttl: 60n } }).ok)
  }

  revoke(id: bigint): void {
    assert.ok(this.#apply({ type: 'leaseRevoke', request: { id } }).ok)
  }

  #apply(operation: MvccOperation): ReturnType<TestStore['store']['apply']> {
    this.#written = []
    return this.keys.store.apply(operation, this.keys.engine.writer)
  }
}

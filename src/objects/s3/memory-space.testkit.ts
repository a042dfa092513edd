/**
 * An in-memory object metadata space for concurrency tests. Requests queue until `step` runs one, so the test controls
 * their order. A request or its response can be lost.
 */
import { failure, fromLatin1, latin1, ok, toHex } from '../../platform/base/index.ts'
import type { BlobName, Blobs, WrittenBlob } from '../../storage/blobs/index.ts'
import type {
  Compare,
  KeyValue,
  RangeRequest,
  RangeResponse,
  RequestOp,
  TxnRequest,
  TxnResponse,
} from '../../protocol/etcd/index.ts'
import { COMPARE_RESULT } from '../../protocol/etcd/index.ts'
import type { S3Users } from './authorization.ts'
import { s3Error } from './errors.ts'
import { createRuleCache } from './lifecycle/rule-cache.ts'
import type { OperationContext } from './context.ts'
import type { Store } from './store.ts'
import { createVersionedBuckets } from './versioning/versioned-buckets.ts'
import { createObjectLocks } from './versioning/object-locks.ts'
import { blobKey, placementGroupKey } from '../metadata/index.ts'

/** A cluster with auth disabled. */
export const NO_USERS: S3Users = {
  learn: (_untilMs, done) => done(ok()),
  catchUp: (_untilMs, done) => done(ok()),
  isAuthEnabled: () => false,
  callerOf: () => undefined,
  statusOf: () => 'gone',
  nameOf: () => undefined,
  numberOf: () => undefined,
  identity: () => undefined,
  number: (_name, _deadlineMs, done) => done({ ok: false, error: failure('invalid-request', 'there is no such user') }),
}

/** The versioning part of an operation's context, for a cluster whose feature level supports it. */
export const knowsVersions = (): Pick<
  OperationContext,
  'quota' | 'versionedBuckets' | 'objectLocks' | 'rules' | 'dayMs'
> => ({
  quota: { inlineBytes: () => 65_536 },
  versionedBuckets: createVersionedBuckets(),
  objectLocks: createObjectLocks(),
  rules: createRuleCache(),
  dayMs: 86_400_000,
})

type Stored = Pick<KeyValue, 'value' | 'createRevision' | 'modRevision' | 'version'>
export type Fate = 'answered' | 'lost before' | 'lost after'

const LOST = s3Error('ServiceUnavailable', 'lost')

export class MemorySpace {
  readonly #kvs = new Map<string, Stored>()
  readonly #waiting: ((fate: Fate) => void)[] = []
  #revision = 1
  #drawn = 0

  readonly store: Store = {
    revision: () => this.#revision,
    read: (ranges, _untilMs, done) =>
      void this.#waiting.push((fate) => done(fate === 'answered' ? ok(ranges.map((one) => this.#range(one))) : LOST)),
    commit: (request, _patience, done) =>
      void this.#waiting.push((fate) => {
        const response = fate === 'lost before' ? undefined : this.#commit(request)
        done(response === undefined || fate !== 'answered' ? LOST : ok(response))
      }),
  }

  /** A fake blob store: each blob has a record until it is abandoned, but content is discarded. */
  readonly blobs: Blobs = {
    begin: () => ({
      waitingBytes: 0,
      write: () => true,
      finish: (done) => done(this.blob()),
      drop() {},
    }),
    ensureReplicated: (blob, done) => this.#secure(blob, done),
    abandon: (blob) => this.#abandon(blob),
    read: () => ({ next: (done) => done(ok(new Uint8Array())), close() {} }),
  }

  /** Whether re-replication succeeds for a blob whose placement group has moved. */
  canCopy = true

  /** Returns a new, uncommitted blob. */
  blob(sizeBytes = 9): WrittenBlob {
    const blob = {
      group: 0,
      id: toHex(Uint8Array.from({ length: 16 }, (_, i) => (i < 2 ? this.#drawn >> (8 * i) : 0))),
    }
    this.#drawn++
    this.#put(latin1(blobKey(blob)), new Uint8Array())
    return {
      ...blob,
      sizeBytes,
      copies: [],
      groupRevision: this.#kvs.get(latin1(placementGroupKey(0)))?.modRevision ?? 0,
    }
  }

  /** Clones the space, so that many trials can start from the same records. */
  copy(): MemorySpace {
    const other = new MemorySpace()
    for (const [key, stored] of this.#kvs) other.#kvs.set(key, stored)
    other.#revision = this.#revision
    other.#drawn = this.#drawn
    return other
  }

  get waiting(): number {
    return this.#waiting.length
  }

  /** Runs one queued request. */
  step(which: number, fate: Fate = 'answered'): void {
    this.#waiting.splice(which, 1)[0]?.(fate)
  }

  /** Runs all queued requests in order, including those that they trigger. */
  settle(): void {
    while (this.#waiting.length > 0) this.step(0)
  }

  /** Returns all keys and values under a prefix. */
  under(prefix: string): readonly (readonly [key: string, value: Uint8Array])[] {
    return this.#sorted().flatMap(([key, { value }]) => (key.startsWith(prefix) ? [[key, value] as const] : []))
  }

  /** Rewrites the blob if its placement group has changed. */
  #secure(blob: WrittenBlob, done: (blob: WrittenBlob | undefined) => void): void {
    this.#waiting.push(() => {
      const isThere = this.#kvs.has(latin1(blobKey(blob)))
      const copy = this.blob(blob.sizeBytes)
      this.#abandon(blob)
      if (isThere && this.canCopy && copy.groupRevision !== blob.groupRevision) return done(copy)
      this.#abandon(copy)
      return done(undefined)
    })
  }

  #abandon(blob: BlobName): void {
    const key = latin1(blobKey(blob))
    if (this.#kvs.get(key)?.version === 1) this.#kvs.delete(key)
  }

  #sorted(): readonly (readonly [string, Stored])[] {
    return [...this.#kvs].sort(([a], [b]) => (a < b ? -1 : 1))
  }

  #in({ key, rangeEnd }: Pick<RangeRequest, 'key' | 'rangeEnd'>): readonly (readonly [string, Stored])[] {
    const [from, end] = [latin1(key), latin1(rangeEnd)]
    const found = this.#kvs.get(from)
    if (end === '') return found === undefined ? [] : [[from, found]]
    return this.#sorted().filter(([name]) => name >= from && name < end)
  }

  #range(request: RangeRequest): RangeResponse {
    const found = this.#in(request).map(([name, { value, createRevision, modRevision, version }]) => {
      const key = fromLatin1(name)
      return { key, value, createRevision, modRevision, version, lease: 0n }
    })
    const matching = found.filter(({ createRevision }) => createRevision >= request.minCreateRevision)
    const kvs = request.limit > 0 ? matching.slice(0, request.limit) : matching
    return { kvs, more: kvs.length < matching.length, count: found.length }
  }

  #holds(compare: Compare): boolean {
    const { target, operand, result } = compare
    if (operand === undefined || !('revision' in operand)) throw new Error(`no comparison of ${target}`)
    const found = this.#in(compare).map(([, stored]) => stored)
    return (found.length === 0 ? [undefined] : found).every((stored) => {
      const own =
        { version: stored?.version, create: stored?.createRevision, mod: stored?.modRevision }[operand.type] ?? 0
      if (result === COMPARE_RESULT.equal) return own === operand.revision
      return result === COMPARE_RESULT.less ? own < operand.revision : own > operand.revision
    })
  }

  #commit({ compare, success, failure }: TxnRequest): TxnResponse {
    const succeeded = compare.every((one) => this.#holds(one))
    this.#revision++
    const responses = (succeeded ? success : failure).flatMap((operation) => this.#run(operation))
    return { header: { clusterId: 1n, memberId: 1n, raftTerm: 1, revision: this.#revision }, succeeded, responses }
  }

  #run(operation: RequestOp): { readonly type: 'range'; readonly range: RangeResponse }[] {
    if (operation.type === 'range') return [{ type: 'range', range: this.#range(operation.range) }]
    if (operation.type === 'txn') {
      const { compare, success, failure: otherwise } = operation.txn
      for (const inner of compare.every((one) => this.#holds(one)) ? success : otherwise) this.#run(inner)
    } else if (operation.type === 'put') this.#put(latin1(operation.put.key), operation.put.value)
    else if (operation.type === 'deleteRange')
      for (const [key] of this.#in(operation.deleteRange)) this.#kvs.delete(key)
    return []
  }

  #put(key: string, value: Uint8Array): void {
    const old = this.#kvs.get(key)
    const createRevision = old?.createRevision ?? this.#revision
    this.#kvs.set(key, { value, createRevision, modRevision: this.#revision, version: (old?.version ?? 0) + 1 })
  }
}

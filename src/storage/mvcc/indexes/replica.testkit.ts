/** A store with one index, which applies in small time slices and can crash between them. */
import assert from 'node:assert/strict'
import { txnRequest } from '../../../../test/support/mvcc-requests.ts'
import { createOrderedEngine } from '../../../../test/support/ordered-engine.ts'
import { fromLatin1, spaceId } from '../../../platform/base/index.ts'
import {
  COMPARE_RESULT,
  COMPARE_TARGET,
  TXN_RESPONSE,
  type Compare,
  type RequestOp,
} from '../../../protocol/etcd/index.ts'
import type { EntryInterval, IndexCommand, IndexDefinition, IndexRecord } from '../../../protocol/wire/index.ts'
import { indexedKeys, type KeyInterval } from '../../../protocol/wire/index.ts'
import { kindInterval, needsConversion, needsSteps, openStore } from '../index.ts'
import type { MvccOperation, MvccStore, RangeCursor, StoreOptions } from '../index.ts'
import type { IndexRead } from './index-reads.ts'

export type QueryShape = {
  limit: number
  reverse: boolean
  revision: number
  withCount: boolean
  terms?: readonly string[]
}

const SPACE = spaceId(1)
const NEVER = {
  result: COMPARE_RESULT.less,
  target: COMPARE_TARGET.mod,
  operand: { type: 'mod', revision: 0 },
} as const

export class IndexedReplica {
  readonly definition: IndexDefinition
  readonly engine: ReturnType<typeof createOrderedEngine> = createOrderedEngine()
  readonly #options: StoreOptions
  store: MvccStore

  constructor(definition: IndexDefinition, options: StoreOptions = {}) {
    this.definition = definition
    this.#options = options
    this.store = openStore(this.engine, SPACE, options)
  }

  /** `between` runs after each time slice, and returns whether the server crashes there. Undefined if it fails. */
  apply(operation: MvccOperation, between: () => boolean = () => false, steps?: number): Uint8Array | undefined {
    const { writer } = this.engine
    for (;;) {
      const result = this.store.applySlice(operation, {
        writer,
        left: steps ?? (operation.type === 'index' ? 400 : 60),
      })
      this.store.saveCount(writer)
      if (result !== undefined) return result.ok ? result.value.body : undefined
      if (between()) this.restart()
    }
  }

  restart(): void {
    do {
      this.store = openStore(this.engine, SPACE, this.#options)
      this.store.takeBackLeftovers({ writer: this.engine.writer, left: 30 })
    } while (this.store.hasLeftovers())
  }

  write(operations: readonly RequestOp[], between?: () => boolean): boolean {
    return this.apply({ type: 'txn', request: txnRequest([], operations) }, between) !== undefined
  }

  /** In one engine batch. */
  writeAtOnce(operations: readonly RequestOp[]): void {
    assert.ok(this.apply({ type: 'txn', request: txnRequest([], operations) }, undefined, Infinity))
  }

  change(type: IndexCommand['type'], between?: () => boolean): void {
    this.apply({ type: 'index', request: { type, definition: this.definition, hasRoom: true } }, between)
  }

  /** Applies the commands, and the steps that they need. */
  settle(...types: readonly IndexCommand['type'][]): IndexRecord {
    for (const type of types) this.change(type)
    while (this.store.indexes().some(needsSteps)) this.change('step')
    return this.store.indexes()[0] ?? assert.fail()
  }

  /** Builds the index in segments, or converts it. */
  settleInSegments(): IndexRecord {
    for (const type of ['build', 'upgrade'] as const) this.change(type)
    while (this.store.indexes().some((index) => needsSteps(index) || needsConversion(index))) this.change('convert')
    return this.store.indexes()[0] ?? assert.fail()
  }

  /** Finishes the merges, and removes the garbage. */
  maintain(): void {
    while (!this.store.indexMaintenance.step(this.engine.writer));
  }

  query(interval: EntryInterval, shape: QueryShape): RangeCursor {
    return this.store.read(this.requestOf(interval, shape))
  }

  requestOf({ from, to }: EntryInterval, shape: QueryShape): IndexRead {
    const keys = { ...this.definition, ...indexedKeys(this.definition.prefix) }
    const interval = { from: fromLatin1(from), to: fromLatin1(to) }
    const terms = (shape.terms ?? []).map(fromLatin1)
    return { indexCall: 'query', ...keys, ...interval, ...shape, terms, withIncomplete: false }
  }

  /** Whether a logged transaction with these encoded compares succeeds. Undefined if it is refused. */
  holds(...encoded: readonly Uint8Array[]): boolean | undefined {
    return this.succeeds(this.comparing(encoded, indexedKeys(this.definition.prefix)))
  }

  comparing(encoded: readonly Uint8Array[], keys: KeyInterval): MvccOperation {
    const compareOf = (index: Uint8Array): Compare => ({ ...NEVER, ...keys, index })
    return { type: 'txn', request: txnRequest(encoded.map(compareOf), []) }
  }

  succeeds(operation: MvccOperation, between?: () => boolean, steps?: number): boolean | undefined {
    const body = this.apply(operation, between, steps)
    const response = body && TXN_RESPONSE.decode(body)
    return response?.ok === true ? response.value.succeeded : undefined
  }

  entries(): readonly Uint8Array[] {
    const { start, end } = kindInterval(SPACE, 'entry', 'entry')
    const [cursor, found] = [this.engine.scan(start, end), [] as Uint8Array[]]
    while (cursor.next()) found.push(cursor.key)
    return found
  }

  problem(): string | undefined {
    for (const work = this.store.checkIndexes(); ;) {
      const step = work.next()
      if (step.done === true) return step.value
    }
  }
}

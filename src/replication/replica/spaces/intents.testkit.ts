/** A shard that has only a lock table and a map of values, for tests of the commit protocol. */
import { EMPTY, groupId, logIndex, spaceId, text, utf8, type GroupId } from '../../../platform/base/index.ts'
import { PUT_DEFAULTS, type TxnRequest } from '../../../protocol/etcd/index.ts'
import type { EntryId, LockRecord, ShardSplits, StepOutcome, TxnStep } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import { transition } from './intents.ts'
import { LockTable } from './lock-table.ts'

const NO_RECORDS = { scan: () => ({ next: () => false, close() {} }) } as unknown as EngineReader
const DISCARDING = { put() {}, remove() {} } as unknown as EngineWriter
const VALUE = 3

type Values = Readonly<Record<string, string>>

/** A transaction that writes `writes` if the keys of `expected` have those values. */
export const txnOf = (writes: Values, expected: Values = {}): TxnRequest => ({
  compare: Object.entries(expected).map(([key, value]) => ({
    result: 0,
    target: VALUE,
    key: utf8(key),
    rangeEnd: EMPTY,
    operand: { type: 'value', value: utf8(value) },
  })),
  success: Object.entries(writes).map(([key, value]) => ({
    type: 'put',
    put: { ...PUT_DEFAULTS, key: utf8(key), value: utf8(value) },
  })),
  failure: [],
})

export class TestShard {
  readonly group: GroupId
  readonly locks: LockTable = new LockTable(NO_RECORDS, spaceId(0), 0)
  readonly values: Map<string, string> = new Map()
  /** Every applied write, as `key=value`. */
  readonly writes: string[] = []
  splits: ShardSplits = { highest: 0, handoffs: [] }
  #lastIndex = 0

  constructor(group: number) {
    this.group = groupId(group)
  }

  apply(step: TxnStep, nowMs = 0): StepOutcome {
    const entry = { shard: this.group, index: logIndex(++this.#lastIndex) }
    const exists = (key: Uint8Array): boolean => this.values.has(text(key))
    const comparesHold = (request: TxnRequest): boolean => this.#holds(request)
    const { outcome, effects } = transition(
      { locks: this.locks, splits: this.splits, entry, exists, comparesHold },
      step,
    )
    for (const effect of effects) {
      if (effect.type === 'add') this.locks.add(effect.record, DISCARDING, nowMs)
      else if (effect.type === 'remove') this.locks.remove(effect.index, DISCARDING)
      else this.#write(effect.request)
    }
    return outcome
  }

  /** Applies a step that must store a record, and returns its entry. */
  lock(step: TxnStep, nowMs = 0): EntryId {
    const outcome = this.apply(step, nowMs)
    if (outcome.type !== 'locked') throw new Error(`${step.type} ended with ${outcome.type}`)
    return outcome.id
  }

  /** Stores the fence of a split that waits for intents. */
  fence(child: GroupId): void {
    const record: LockRecord = { type: 'fence', index: logIndex(++this.#lastIndex), child }
    this.locks.add(record, DISCARDING, 0)
  }

  #holds({ compare }: TxnRequest): boolean {
    return compare.every(
      ({ key, operand }) => operand?.type === 'value' && this.values.get(text(key)) === text(operand.value),
    )
  }

  #write(request: TxnRequest): void {
    if (!this.#holds(request)) return
    for (const op of request.success) {
      if (op.type !== 'put') continue
      this.values.set(text(op.put.key), text(op.put.value))
      this.writes.push(`${text(op.put.key)}=${text(op.put.value)}`)
    }
  }
}

/**
 * A shard's intents, decisions, holds and split fence: metadata records outside MVCC, mirrored in memory. `intents.ts`
 * decides how they change.
 */
import type { LogIndex, SpaceId } from '../../../platform/base/index.ts'
import { EMPTY, invariant, latin1 } from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../../storage/engine/index.ts'
import type { KeyInterval, LockRecord } from '../../../protocol/wire/index.ts'
import { covers, keysOfTransaction, LOCK_RECORD, partitionKeyOf, sizeOfTxn } from '../../../protocol/wire/index.ts'
import { numberKey, recordEnd, recordKey } from '../metadata-records.ts'

/** `sinceMs` is when this replica first saw the record. It is not replicated, so applying an entry must not read it. */
type Stored<Type extends LockRecord['type']> = Extract<LockRecord, { type: Type }> & { readonly sinceMs: number }
export type Intent = Stored<'intent' | 'partitionIntent'>

/** The maps are by log index, oldest first. */
export interface Locks {
  readonly intents: ReadonlyMap<LogIndex, Intent>
  readonly decisions: ReadonlyMap<LogIndex, Stored<'decision'>>
  readonly holds: ReadonlyMap<LogIndex, Stored<'hold'>>
  readonly fence: Stored<'fence'> | undefined
  readonly intentBytes: number
  /** Grows with every change. */
  readonly changes: number
  /** The intents that lock any of these keys. */
  intentsOn(keys: readonly KeyInterval[]): readonly Intent[]
  /** The intents that write under the partition keys of these keys, each of which lies within one. */
  writersIn(keys: readonly KeyInterval[]): readonly Intent[]
}

const partitionsOf = (keys: readonly KeyInterval[]): ReadonlySet<string> =>
  new Set(keys.map(({ key }) => latin1(partitionKeyOf(key))))
const writtenPartitionsOf = ({ request }: Intent): ReadonlySet<string> =>
  partitionsOf(keysOfTransaction({ ...request, compare: [] }))

export class LockTable implements Locks {
  readonly intents: Map<LogIndex, Intent> = new Map()
  readonly decisions: Map<LogIndex, Stored<'decision'>> = new Map()
  readonly holds: Map<LogIndex, Stored<'hold'>> = new Map()
  fence: Stored<'fence'> | undefined
  intentBytes = 0
  changes = 0
  /** By key, in Latin-1. */
  readonly #owners = new Map<string, { readonly key: Uint8Array; readonly intent: Intent }>()
  /** By partition key, in Latin-1. */
  readonly #writers = new Map<string, Set<Intent>>()
  readonly #space: SpaceId

  constructor(engine: EngineReader, space: SpaceId, nowMs: number) {
    this.#space = space
    const cursor = engine.scan(recordKey(space, 'lock', EMPTY), recordEnd(space, 'lock'))
    while (cursor.next()) {
      const record = LOCK_RECORD.decode(cursor.value)
      invariant(record.ok, 'lock-record', () => (record.ok ? '' : record.error.message))
      this.#remember(record.value, nowMs)
    }
    cursor.close()
  }

  intentsOn(keys: readonly KeyInterval[]): readonly Intent[] {
    const found = new Set<Intent>()
    for (const { key, rangeEnd } of keys) {
      if (rangeEnd.length === 0) {
        const owner = this.#owners.get(latin1(key))
        if (owner !== undefined) found.add(owner.intent)
        continue
      }
      const isUnbounded = rangeEnd.length === 1 && rangeEnd[0] === 0
      const range = { start: key, end: isUnbounded ? EMPTY : rangeEnd }
      for (const owner of this.#owners.values()) if (covers(range, owner.key, EMPTY)) found.add(owner.intent)
    }
    return [...found]
  }

  writersIn(keys: readonly KeyInterval[]): readonly Intent[] {
    return Array.from(partitionsOf(keys)).flatMap((partition) => Array.from(this.#writers.get(partition) ?? []))
  }

  add(record: LockRecord, writer: EngineWriter, nowMs: number): void {
    invariant(!this.#has(record.index), 'one-lock-record-per-entry', () => `index ${record.index}`)
    writer.put(numberKey(this.#space, 'lock', record.index), LOCK_RECORD.encode(record))
    this.#remember(record, nowMs)
  }

  remove(index: LogIndex, writer: EngineWriter): void {
    invariant(this.#has(index), 'removes-a-lock-record', () => `index ${index}`)
    writer.remove(numberKey(this.#space, 'lock', index))
    const intent = this.intents.get(index)
    if (intent !== undefined) {
      for (const { key } of keysOfTransaction(intent.request)) this.#owners.delete(latin1(key))
      for (const partition of writtenPartitionsOf(intent)) {
        const writers = this.#writers.get(partition)
        if (writers?.delete(intent) === true && writers.size === 0) this.#writers.delete(partition)
      }
      this.intentBytes -= sizeOfTxn(intent.request)
    }
    for (const records of [this.intents, this.decisions, this.holds]) records.delete(index)
    if (this.fence?.index === index) this.fence = undefined
    this.changes++
  }

  #has(index: LogIndex): boolean {
    return this.intents.has(index) || this.decisions.has(index) || this.holds.has(index) || this.fence?.index === index
  }

  #remember(record: LockRecord, sinceMs: number): void {
    this.changes++
    switch (record.type) {
      case 'intent':
      case 'partitionIntent':
        return this.#lock({ ...record, sinceMs })
      case 'decision':
        return void this.decisions.set(record.index, { ...record, sinceMs })
      case 'hold':
        return void this.holds.set(record.index, { ...record, sinceMs })
      case 'fence':
        invariant(this.fence === undefined, 'one-split-fence')
        this.fence = { ...record, sinceMs }
        return undefined
      default:
        return record satisfies never
    }
  }

  #lock(intent: Intent): void {
    const keys = keysOfTransaction(intent.request)
    invariant(this.intentsOn(keys).length === 0, 'one-intent-per-key', () => `index ${intent.index}`)
    for (const { key } of keys) this.#owners.set(latin1(key), { key, intent })
    for (const partition of writtenPartitionsOf(intent))
      this.#writers.set(partition, (this.#writers.get(partition) ?? new Set<Intent>()).add(intent))
    this.intents.set(intent.index, intent)
    this.intentBytes += sizeOfTxn(intent.request)
  }
}

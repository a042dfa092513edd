/**
 * Removes the engine keys that no index uses any more: the legacy entries of a converted index, and the segments of a dropped
 * one. How many there are differs between replicas, so each does it at its own pace, outside the log.
 */
import { fromLatin1, latin1, type SpaceId } from '../../../platform/base/index.ts'
import { successor, type EntryInterval } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { kindInterval } from '../key-layout.ts'
import { ENTRIES_AND_MARKERS, isSegmented, type FieldIndex } from './field-index.ts'
import { readKeys } from './stored-entries.ts'

const KEYS_PER_STEP = 250

export class IndexGarbage {
  readonly #reader: EngineReader
  readonly #start: string
  readonly #indexes: () => readonly FieldIndex[]
  /** No garbage precedes this key. Undefined once there is none. */
  #from: string | undefined
  /** The end of the unused interval that has `#from`, once a key was found there. */
  #to: string | undefined

  /** `indexes` are in the order of their ids. */
  constructor(reader: EngineReader, space: SpaceId, indexes: () => readonly FieldIndex[]) {
    this.#reader = reader
    this.#start = latin1(kindInterval(space, 'entry', 'entry').start)
    this.#indexes = indexes
    this.restart()
  }

  /** Call whenever an index gives up keys, or gets segments. */
  restart(): void {
    this.#from = this.#start
    this.#to = undefined
  }

  hasWork(): boolean {
    if (this.#from !== undefined && this.#to === undefined) this.#find(this.#from)
    return this.#from !== undefined
  }

  step(writer: EngineWriter): void {
    if (!this.hasWork()) return
    const keys = readKeys(
      this.#reader,
      '',
      { from: this.#from as string, to: this.#to as string },
      KEYS_PER_STEP,
      false,
    )
    for (const key of keys) writer.discard(fromLatin1(key))
    // A discarded key stays visible for a while, so the next step must begin after it.
    this.#from = keys.length < KEYS_PER_STEP ? this.#to : `${keys.at(-1)}\0`
    if (keys.length < KEYS_PER_STEP) this.#to = undefined
  }

  /** Generations and ids only grow, so no garbage follows the last used interval. */
  #find(start: string): void {
    const indexes = this.#indexes()
    this.#from = undefined
    if (indexes.every(({ segments }) => segments === undefined)) return
    let from = start
    for (const used of indexes.flatMap(usedIntervalsOf)) {
      if (readKeys(this.#reader, '', { from, to: used.from }, 1, false).length > 0) {
        this.#from = from
        this.#to = used.from
        return
      }
      if (used.to > from) from = used.to
    }
  }
}

function usedIntervalsOf(index: FieldIndex): readonly EntryInterval[] {
  const { head, segmentSet } = index
  const legacy = isSegmented(index) ? [] : [{ from: head, to: head + ENTRIES_AND_MARKERS.to }]
  return segmentSet ? [...legacy, { from: segmentSet.prefix, to: successor(segmentSet.prefix) }] : legacy
}

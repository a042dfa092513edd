/**
 * What the servers remember about a queue for its automatic packing. Unlike the index, these notes outlast the keys that
 * have caused them, so a rollback cannot derive them from the keys. A note is therefore stored only when its write
 * completes, or is such that a replay which finds it does the same as the first run.
 */
import {
  compareBytes,
  concatBytes,
  EMPTY,
  latin1,
  readU53,
  startsWith,
  writeU53,
  type SpaceId,
} from '../../../platform/base/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { keyFits, READY_BYTES, readyKey, revisionKey, revisionMain, revisionSub } from '../key-layout.ts'
import { isTombstone, storedValue } from '../version-encoding.ts'
import { versionAt } from '../versions.ts'
import { listEnd } from './index-lists.ts'
import { SECTIONS, type IndexedQueue } from './indexed-queue.ts'

/** The numbers are stored in engine keys. `options` and `unpacking` are lists of all queues, by prefix. */
const LIST = { legacy: 28, options: 29, unpacking: 31 } as const
/** No queue has this number. */
const ALL_QUEUES = 0
const SLASH = 0x2f

/** A claim of 0.1.0 or 0.2.0, whose workers see only jobs with keys of their own. Later marks have a name or a number. */
const LEGACY_CLAIM = /^[0-9a-f]{16}(?: |$)/
const CLAIM_HEAD_BYTES = 17
/** How long after such a claim the queue is not packed. */
const LEGACY_PAUSE_MS = 86_400_000
/** How many of the space's latest changes are searched for such a claim, when a queue is first counted. */
const MAX_SEARCHED_CHANGES = 2_000

export type RetainedRevisions = { readonly revision: number; readonly compactedRevision: number }

export class PackingNotes {
  readonly #reader: EngineReader
  readonly #space: SpaceId
  /** The numbers of the queues in which the running write has made a claim of 0.2.0. */
  readonly #unsavedClaims = new Set<number>()
  readonly #onUnpacking: (() => void) | undefined
  /** False while the list `unpacking` is known to be empty. */
  #mayBeUnpacking = true
  /** Whether a user has permission for only some of the keys under this prefix. */
  readonly hasNarrowUser: (prefix: Uint8Array) => boolean

  constructor(
    reader: EngineReader,
    space: SpaceId,
    hasNarrowUser: PackingNotes['hasNarrowUser'] = () => false,
    onUnpacking?: () => void,
  ) {
    this.#onUnpacking = onUnpacking
    this.#reader = reader
    this.#space = space
    this.hasNarrowUser = hasNarrowUser
  }

  /** Follows a claim of the running write. It counts from `saveClaims` on. */
  followClaim({ number }: IndexedQueue, claim: Uint8Array): void {
    if (isLegacyClaim(claim)) this.#unsavedClaims.add(number)
  }

  /** Call it when a write completes. */
  saveClaims(writer: EngineWriter): void {
    if (this.#unsavedClaims.size === 0) return
    for (const number of this.#unsavedClaims) writer.put(this.#legacyKey({ number }), EMPTY)
    this.#unsavedClaims.clear()
  }

  /** Call it after a rollback, which has followed the claims that it restored like new ones. */
  discardClaims(): void {
    this.#unsavedClaims.clear()
  }

  /** Notes a committed claim. A plain transaction has no time, so the note is empty until `hasLegacyWorker` dates it. */
  noteClaim(writer: EngineWriter, queue: IndexedQueue, claim: Uint8Array): void {
    if (isLegacyClaim(claim)) writer.put(this.#legacyKey(queue), EMPTY)
  }

  /** Follows the claims among the latest changes. Compacted ones are left out, because not all replicas have them. */
  followRecentClaims(
    writer: EngineWriter,
    queue: IndexedQueue,
    { revision, compactedRevision }: RetainedRevisions,
  ): void {
    const claims = concatBytes([queue.prefix, SECTIONS.claims.subarray(1)])
    const [start, end] = [revisionKey(this.#space, compactedRevision + 1, 0), revisionKey(this.#space, revision + 1, 0)]
    const found: Uint8Array[] = []
    const cursor = this.#reader.scan(start, end, { reverse: true })
    for (let left = MAX_SEARCHED_CHANGES; left > 0 && cursor.next(); left--) {
      const key = cursor.value.subarray(1)
      if (!startsWith(key, claims)) continue
      const stored = versionAt(this.#reader, this.#space, key, revisionMain(cursor.key), revisionSub(cursor.key))
      if (stored !== undefined && !isTombstone(stored)) found.push(stored)
    }
    cursor.close()
    for (const claim of found) this.noteClaim(writer, queue, claim)
  }

  hasLegacyWorker(writer: EngineWriter, queue: IndexedQueue, timeMs: number): boolean {
    const key = this.#legacyKey(queue)
    const note = this.#reader.get(key)
    if (note === undefined) return false
    if (note.length > 0) return timeMs < readU53(note, 0) + LEGACY_PAUSE_MS
    writer.put(key, u53(timeMs))
    return true
  }

  /** Notes whether automatic packing has stopped with a backlog, which the leader then unpacks. */
  noteUnpacking(writer: EngineWriter, { prefix }: IndexedQueue, isUnpacking: boolean): void {
    const key = concatBytes([this.#unpackingList(), prefix])
    if (isUnpacking === (this.#reader.get(key) !== undefined)) return
    if (!isUnpacking) return writer.remove(key)
    writer.put(key, EMPTY)
    this.#mayBeUnpacking = true
    this.#onUnpacking?.()
  }

  /** The name of a queue with such a backlog. While there is none, it reads nothing. */
  firstUnpacking(): Uint8Array | undefined {
    if (!this.#mayBeUnpacking) return undefined
    const list = this.#unpackingList()
    const cursor = this.#reader.scan(list, listEnd(list))
    const name = cursor.next() ? cursor.key.subarray(READY_BYTES, -1) : undefined
    cursor.close()
    this.#mayBeUnpacking = name !== undefined
    return name
  }

  /** Notes that the queue has packed jobs with options from `revision` on. */
  noteOptions(writer: EngineWriter, { prefix }: IndexedQueue, revision: number): void {
    const key = this.#optionsKey(prefix)
    const note = this.#reader.get(key)
    if (note === undefined || revision < readU53(note, 0)) writer.put(key, u53(revision))
  }

  /** The name of a queue with keys in this range that may have had packed jobs with options at `revision`. */
  queueWithOptions(
    { key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array },
    revision: number,
  ): Uint8Array | undefined {
    if (!keyFits(key)) return undefined
    const applies = (note: Uint8Array | undefined): boolean => note !== undefined && readU53(note, 0) <= revision
    for (let at = key.indexOf(SLASH); at >= 0; at = key.indexOf(SLASH, at + 1))
      if (applies(this.#reader.get(this.#optionsKey(key.subarray(0, at + 1))))) return key.subarray(0, at)
    const isUnbounded = rangeEnd.length === 1 && rangeEnd[0] === 0
    const cursor = this.#reader.scan(this.#optionsKey(key), listEnd(this.#optionsKey(EMPTY)))
    let name: Uint8Array | undefined
    while (name === undefined && cursor.next()) {
      const prefix = cursor.key.subarray(READY_BYTES)
      if (!isUnbounded && compareBytes(prefix, rangeEnd) >= 0) break
      if (applies(cursor.value)) name = prefix.subarray(0, -1)
    }
    cursor.close()
    return name
  }

  /** Removes the notes that are filed by the queue's prefix. */
  forget(writer: EngineWriter, queue: IndexedQueue): void {
    this.noteUnpacking(writer, queue, false)
    writer.remove(this.#optionsKey(queue.prefix))
  }

  #legacyKey({ number }: Pick<IndexedQueue, 'number'>): Uint8Array {
    return readyKey(this.#space, number, LIST.legacy, 0)
  }

  #unpackingList(): Uint8Array {
    return readyKey(this.#space, ALL_QUEUES, LIST.unpacking, 0)
  }

  #optionsKey(prefix: Uint8Array): Uint8Array {
    return concatBytes([readyKey(this.#space, ALL_QUEUES, LIST.options, 0), prefix])
  }
}

function isLegacyClaim(claim: Uint8Array): boolean {
  return LEGACY_CLAIM.test(latin1(storedValue(claim).subarray(0, CLAIM_HEAD_BYTES)))
}

function u53(value: number): Uint8Array {
  const bytes = new Uint8Array(8)
  writeU53(bytes, 0, value)
  return bytes
}

/**
 * The change stamps of an index that tenants share. In hashed buckets, one tenant's guard would show which buckets the
 * others' values fall into. So this is an LRU table of the heads that changed last, each tagged with its partition. Other
 * tenants affect a guard only by the number of their changes, which the space's revision shows anyway.
 *
 *   slot:  partition (8 bytes of its SHA-256), hash of the head u32, stamp of the members u64, stamp of the entries u64
 *
 * The format and the order of eviction decide the outcome of commits, and so are frozen.
 */
import { fromLatin1, latin1, readU53, writeU53 } from '../../../platform/base/index.ts'
import { beginSha256, endOfField } from '../../../protocol/wire/index.ts'

/** The engine record with this number. It is saved if `isChanging`. */
export type StampPages = (number: number, isChanging: boolean) => Uint8Array

export const RECENT_HEADS = 2_048
const SLOTS_PER_PAGE = 32
const PARTITION_BYTES = 8
const TAG_BYTES = PARTITION_BYTES + 4
const MEMBERS_AT = TAG_BYTES
const ENTRIES_AT = MEMBERS_AT + 8
const SLOT_BYTES = ENTRIES_AT + 8
export const RECENT_PAGES: { readonly count: number; readonly sizeBytes: number } = {
  count: RECENT_HEADS / SLOTS_PER_PAGE,
  sizeBytes: SLOTS_PER_PAGE * SLOT_BYTES,
}

const pageNumberOf = (slot: number): number => Math.floor(slot / SLOTS_PER_PAGE)
const offsetOf = (slot: number): number => (slot % SLOTS_PER_PAGE) * SLOT_BYTES

export class RecentHeads {
  readonly #pages: StampPages
  /** Slots by tag, in the order of eviction: by the stamp of their entries, then by their number. */
  readonly #slots = new Map<string, number>()
  /** The tags of the write in progress, each with whether its members change. */
  readonly #touched = new Map<string, boolean>()
  #lastPartition = { head: '', digest: '' }

  constructor(pages: StampPages) {
    this.#pages = pages
    const used: number[] = []
    while (used.length < RECENT_HEADS && this.#read(used.length, ENTRIES_AT) > 0) used.push(used.length)
    used.sort((a, b) => this.#read(a, ENTRIES_AT) - this.#read(b, ENTRIES_AT) || a - b)
    for (const slot of used)
      this.#slots.set(latin1(pages(pageNumberOf(slot), false), offsetOf(slot) + TAG_BYTES, offsetOf(slot)), slot)
  }

  /** `entry` begins with the partition, and `hash` is that of one of its heads. */
  lastChange(entry: string, hash: number, isOfMembers: boolean): number {
    const slot = this.#slots.get(this.#tagOf(entry, hash))
    return slot === undefined ? this.#horizon() : this.#read(slot, isOfMembers ? MEMBERS_AT : ENTRIES_AT)
  }

  touch(entry: string, hash: number, changesMembers: boolean): void {
    const tag = this.#tagOf(entry, hash)
    const known = this.#touched.get(tag)
    // This write then fills the table, which moves the horizon to its revision.
    if (known === undefined && this.#touched.size === RECENT_HEADS) return
    this.#touched.set(tag, changesMembers || known === true)
  }

  commit(revision: number): void {
    const horizon = this.#horizon()
    const stamped: { readonly tag: string; readonly slot: number }[] = []
    // Known heads leave the order first, so that this write evicts none of them.
    for (const [tag, changesMembers] of this.#touched) {
      const slot = this.#slots.get(tag)
      if (slot === undefined) continue
      this.#slots.delete(tag)
      this.#touched.delete(tag)
      this.#stamp(slot, revision, changesMembers ? revision : this.#read(slot, MEMBERS_AT))
      stamped.push({ tag, slot })
    }
    for (const [tag, changesMembers] of this.#touched) {
      const usedCount = this.#slots.size + stamped.length
      const slot = usedCount < RECENT_HEADS ? usedCount : this.#evict()
      this.#pages(pageNumberOf(slot), true).set(fromLatin1(tag), offsetOf(slot))
      this.#stamp(slot, revision, changesMembers ? revision : horizon)
      stamped.push({ tag, slot })
    }
    this.#touched.clear()
    for (const { tag, slot } of stamped.sort((a, b) => a.slot - b.slot)) this.#slots.set(tag, slot)
  }

  abort(): void {
    this.#touched.clear()
  }

  /** A head without a slot has not changed after this revision. */
  #horizon(): number {
    if (this.#slots.size < RECENT_HEADS) return 0
    return this.#read(this.#slots.values().next().value as number, ENTRIES_AT)
  }

  #evict(): number {
    const [tag, slot] = this.#slots.entries().next().value as [string, number]
    this.#slots.delete(tag)
    return slot
  }

  #stamp(slot: number, entries: number, members: number): void {
    const page = this.#pages(pageNumberOf(slot), true)
    writeU53(page, offsetOf(slot) + ENTRIES_AT, entries)
    writeU53(page, offsetOf(slot) + MEMBERS_AT, members)
  }

  #read(slot: number, at: number): number {
    return readU53(this.#pages(pageNumberOf(slot), false), offsetOf(slot) + at)
  }

  /** A tenant may name its own partitions, so their hash must resist collisions. */
  #tagOf(entry: string, hash: number): string {
    const head = entry.slice(0, endOfField(entry, 0))
    if (head !== this.#lastPartition.head) {
      const hasher = beginSha256({})
      hasher.update(fromLatin1(head))
      this.#lastPartition = { head, digest: latin1(hasher.digest(), PARTITION_BYTES) }
    }
    return (
      this.#lastPartition.digest + String.fromCharCode(hash >>> 24, (hash >>> 16) & 255, (hash >>> 8) & 255, hash & 255)
    )
  }
}

/**
 * The entries of one index, as a few immutable sorted segments for each group: a partition, and in a text index also the fields
 * before the words. An engine batch writes one segment for each group that it adds to. A removal sets a bit, and needs no
 * terms. Segments have no order among each other, so a read merges them. docs/internals/storage.md has the overview.
 *
 * Invariants:
 * 1. No buffer outlives an engine batch, so snapshots, local reads and crash recovery need only the engine.
 * 2. Replicas agree on entries, never on segments. No answer, refusal or replicated number may depend on segments.
 * 3. A reader holds positions between time slices. Numbers mean nothing once their segment is gone.
 * 4. A dead bit is never cleared: a rollback adds the entry again.
 *
 * An indirect entry (stored-entries.ts) also has the engine key `K entry`, whose value is its record's key.
 */
import { EMPTY, fromLatin1, latin1 } from '../../../platform/base/index.ts'
import type { EntryInterval, IndexLayout } from '../../../protocol/wire/index.ts'
import { endOfField, entriesAfter, MARKER, MAX_ENTRY_BYTES } from '../../../protocol/wire/index.ts'
import { partitionFieldCount, successor, suffixesOf } from '../../../protocol/wire/index.ts'
import type { EngineWriter } from '../../engine/index.ts'
import type { Work } from '../time-slice.ts'
import { isIndirect, OVERFLOW, readKeys } from '../indexes/stored-entries.ts'
import { nextSelected, visitBits, type Selection } from './bitmaps.ts'
import { Manifests, type ManifestHost } from './manifests.ts'
import { planMerges, type Merge, type MergePlan, type MergeQueue } from './merge-queue.ts'
import { DROPPED, mergeSegments, runToEnd, type MergeInput, type MergeOutput } from './merge.ts'
import { encodeSegment, type EncodedSegment, type Segment } from './segment.ts'

export type SegmentHost = ManifestHost & { readonly merges: MergeQueue }

/** The entries of a segment that a read wants. */
export type SegmentFilter = (segment: Segment) => Uint8Array | 'all' | 'none'

/** Without their group. An entry that is in both was removed first. */
type GroupChanges = { readonly added: Map<string, readonly string[]>; readonly removed: string[] }
type RunningMerge = Merge & { readonly ids: readonly number[] }
type EntryCursor = Selection & { readonly segment: Segment; number: number; entry: string }

const INDIRECT = 'K'
const GROUPS_PER_READ = 16

export class SegmentSet {
  /** The start of its engine keys, in Latin-1. */
  readonly prefix: string
  readonly host: SegmentHost
  /** How many merges have replaced segments. */
  swapCount = 0
  readonly #manifests: Manifests
  readonly #partitionFields: number
  readonly #groupFields: number
  #pending: { readonly writer: EngineWriter; readonly groups: Map<string, GroupChanges> } | undefined
  #isClosed = false
  /** By the ids of their inputs. */
  readonly #merges = new Map<number, RunningMerge>()

  constructor(host: SegmentHost, layout: IndexLayout, prefix: string) {
    const wordsAt = layout.paths.findIndex(({ words }) => words !== undefined)
    this.prefix = prefix
    this.host = host
    this.#manifests = new Manifests(host, prefix)
    this.#partitionFields = partitionFieldCount(layout)
    this.#groupFields = this.#partitionFields + Math.max(0, wordsAt)
  }

  /** The entry must be absent. `key` is its record's. */
  add(writer: EngineWriter, entry: string, key: string, terms: readonly string[]): void {
    const group = this.#groupOf(entry) as string
    this.#changesOf(writer, group).added.set(entry.slice(group.length), terms)
    if (isIndirect(entry)) writer.put(fromLatin1(this.prefix + INDIRECT + entry), fromLatin1(key))
  }

  remove(writer: EngineWriter, entry: string): void {
    const group = this.#groupOf(entry) as string
    const { added, removed } = this.#changesOf(writer, group)
    const rest = entry.slice(group.length)
    if (!added.delete(rest)) removed.push(rest)
    if (isIndirect(entry)) writer.remove(fromLatin1(this.prefix + INDIRECT + entry))
  }

  /** Call before the engine batch ends. Each read calls it too. */
  flush(): void {
    if (this.#pending === undefined) return
    const { writer, groups } = this.#pending
    this.#pending = undefined
    for (const [group, changes] of groups) this.#flushGroup(writer, group, changes)
  }

  /** Forgets its changes and merges, once the index has no more use for its entries. */
  close(): void {
    this.#isClosed = true
    this.#pending = undefined
    for (const merge of this.#merges.values()) this.#endMerge(merge)
  }

  /** Has the merge queue rewrite each segment that has dead entries, and pauses until it has. */
  *purge(): Work<void> {
    let groupCount = 0
    for (const group of this.groupsIn({ from: '', to: '\xff' }, false)) {
      if (this.#isClosed) return
      const impure = this.segmentsOf(group).filter(({ deadCount }) => deadCount > 0)
      for (const segment of impure) {
        // A merge in progress keeps the entries that have died since it began.
        const running = this.#merges.get(segment.id)
        if (running !== undefined) this.#endMerge(running)
        this.#beginMerge(group, { tier: 0, inputs: [segment] })
      }
      while (impure.some(({ id }) => this.#merges.has(id))) yield
      if (++groupCount % GROUPS_PER_READ === 0) yield
    }
  }

  has(entry: string): boolean {
    const group = this.#groupOf(entry) as string
    return this.segmentsOf(group).some((segment) => segment.find(entry.slice(group.length)) !== undefined)
  }

  segmentsOf(group: string): readonly Segment[] {
    this.flush()
    return this.#manifests.segmentsOf(group)
  }

  /** The groups that may have entries in the interval. The caller may pause between them. */
  *groupsIn({ from, to }: EntryInterval, reverse: boolean): Generator<string, void, undefined> {
    if (from >= to) return
    const own = this.#groupOf(from.slice(0, MAX_ENTRY_BYTES))
    if (own === '' || (own !== undefined && to <= successor(own))) {
      yield own
      return
    }
    // No group is as long as these bounds, which must fit into engine keys.
    let rest = { from: own ?? from.slice(0, MAX_ENTRY_BYTES), to: to.slice(0, MAX_ENTRY_BYTES + 1) }
    for (;;) {
      this.flush()
      const groups = this.#manifests.groupsIn(rest, GROUPS_PER_READ, reverse)
      yield* groups
      if (groups.length < GROUPS_PER_READ) return
      rest = entriesAfter(rest, groups.at(-1) as string, reverse)
    }
  }

  /** The first `limit` entries of an interval, or the last ones in descending order. */
  read(interval: EntryInterval, limit: number, reverse: boolean, filter?: SegmentFilter): string[] {
    const entries: string[] = []
    for (const group of this.groupsIn(interval, reverse)) {
      const { from, to } = suffixesOf(interval, group)
      const advance = (cursor: EntryCursor, start: number): boolean => {
        const number = nextSelected(cursor, start, cursor.segment.shape.entryCount, reverse)
        if (number === undefined) return false
        cursor.number = number
        cursor.entry = cursor.segment.entries.keyAt(number)
        return reverse ? cursor.entry >= from : cursor.entry < to
      }
      const cursors: EntryCursor[] = []
      for (const segment of this.segmentsOf(group)) {
        const wanted = filter?.(segment) ?? 'all'
        if (wanted === 'none') continue
        const matches = wanted === 'all' ? undefined : wanted
        const cursor = { matches, dead: segment.dead(), segment, number: 0, entry: '' }
        if (advance(cursor, reverse ? segment.entries.rankOf(to) - 1 : segment.entries.rankOf(from)))
          cursors.push(cursor)
      }
      while (entries.length < limit && cursors.length > 0) {
        let nearest = cursors[0] as EntryCursor
        for (const cursor of cursors)
          if (reverse ? cursor.entry > nearest.entry : cursor.entry < nearest.entry) nearest = cursor
        entries.push(group + nearest.entry)
        if (!advance(nearest, nearest.number + (reverse ? -1 : 1))) cursors.splice(cursors.indexOf(nearest), 1)
      }
      if (entries.length >= limit) break
    }
    return entries
  }

  /** The first indirect entries of an interval. */
  readIndirect(interval: EntryInterval, limit: number): string[] {
    return readKeys(this.host.reader, this.prefix + INDIRECT, interval, limit, false)
  }

  keyOfIndirect(entry: string): string {
    return latin1(this.host.reader.get(fromLatin1(this.prefix + INDIRECT + entry)) ?? EMPTY)
  }

  /** Undefined for a bound that ends within it. Markers and overflow entries have groups of their own. */
  #groupOf(entry: string): string | undefined {
    if (this.#groupFields === 0) return ''
    const tagBytes = entry[0] === MARKER ? 2 : entry[0] === OVERFLOW ? 1 : 0
    let end: number | undefined = tagBytes
    for (let left = tagBytes > 0 ? this.#partitionFields : this.#groupFields; left > 0 && end !== undefined; left--)
      end = endOfField(entry, end)
    return end === undefined || end > entry.length ? undefined : entry.slice(0, end)
  }

  #changesOf(writer: EngineWriter, group: string): GroupChanges {
    const { groups } = (this.#pending ??= { writer, groups: new Map<string, GroupChanges>() })
    let changes = groups.get(group)
    if (changes === undefined) groups.set(group, (changes = { added: new Map(), removed: [] }))
    return changes
  }

  #flushGroup(writer: EngineWriter, group: string, { added, removed }: GroupChanges): void {
    if (added.size === 0 && removed.length === 0) return
    const before = this.#manifests.segmentsOf(group)
    for (const entry of removed)
      for (const segment of before) {
        const number = segment.find(entry)
        if (number === undefined) continue
        segment.kill(number)
        break
      }
    const isEmpty = ({ deadCount, shape }: Segment): boolean => deadCount === shape.entryCount
    for (const segment of before) if (isEmpty(segment)) this.#drop(writer, segment)
    const kept = before.filter((segment) => !isEmpty(segment))
    this.#save(writer, group, this.#withEntries(writer, kept, added))
  }

  /** The inline segment absorbs a small one, and sheds its dead entries at once. */
  #withEntries(writer: EngineWriter, segments: readonly Segment[], added: GroupChanges['added']): readonly Segment[] {
    const { limits, merges } = this.host
    const isSmall = ({ bytes }: EncodedSegment): boolean => bytes.length <= limits.inlineBytes
    const fresh = added.size === 0 ? undefined : encodeSegment(added)
    const result = segments.filter(({ id }) => id !== 0)
    merges.onWritten(fresh?.bytes.length ?? 0)
    const small = segments.filter(({ id }) => id === 0)
    if (fresh !== undefined && isSmall(fresh)) small.push(this.#manifests.inline(fresh))
    else if (fresh !== undefined) result.push(this.#manifests.putPages(writer, fresh))
    if (small.length < 2 && small.every(({ deadCount }) => deadCount === 0)) return [...result, ...small]
    const inputs = small.map((segment) => ({ segment, dead: segment.dead() }))
    const merged = runToEnd(mergeSegments(inputs, Infinity))
    return [...result, isSmall(merged) ? this.#manifests.inline(merged) : this.#manifests.putPages(writer, merged)]
  }

  #drop(writer: EngineWriter, segment: Segment): void {
    const merge = this.#merges.get(segment.id)
    if (merge !== undefined) this.#endMerge(merge)
    this.#manifests.removePages(writer, segment)
  }

  #save(writer: EngineWriter, group: string, segments: readonly Segment[]): void {
    this.#manifests.save(writer, group, segments)
    const idle = segments.filter(({ id }) => id !== 0 && !this.#merges.has(id))
    for (const plan of planMerges(idle, this.host.limits)) this.#beginMerge(group, plan)
  }

  #beginMerge(group: string, { tier, inputs }: MergePlan): void {
    const ids = inputs.map(({ id }) => id)
    const merge = { tier, ids, steps: this.#merge(group, ids) }
    for (const id of ids) this.#merges.set(id, merge)
    this.host.merges.add(merge)
  }

  #endMerge(merge: RunningMerge): void {
    for (const id of merge.ids) this.#merges.delete(id)
    this.host.merges.remove(merge)
  }

  /** It is never resumed once one of its inputs is gone. */
  *#merge(group: string, ids: readonly number[]): Merge['steps'] {
    const inputs: MergeInput[] = []
    for (const id of ids) {
      const stored = this.#manifests.segmentsOf(group).find((segment) => segment.id === id) as Segment
      const dead = stored.dead()?.slice()
      const loading = stored.load()
      let step = loading.next()
      // Copying a page is far cheaper than merging it.
      for (; step.done !== true; step = loading.next()) yield step.value >>> 3
      inputs.push({ segment: step.value, dead })
    }
    const output = yield* mergeSegments(inputs, this.host.limits.stepWork)
    return (writer) => this.#swap(writer, group, ids, output)
  }

  #swap(writer: EngineWriter, group: string, ids: readonly number[], output: MergeOutput): void {
    const before = this.#manifests.segmentsOf(group)
    const merged = this.#manifests.putPages(writer, output)
    for (const [at, id] of ids.entries()) {
      const input = before.find((segment) => segment.id === id) as Segment
      const numbers = output.numbers[at] as Int32Array
      // Entries may have died during the merge.
      visitBits(input.dead() ?? EMPTY, (old) => {
        if (numbers[old] !== DROPPED) merged.kill(numbers[old] as number)
      })
      this.#drop(writer, input)
    }
    const segments = [...before.filter(({ id }) => !ids.includes(id)), merged]
    this.swapCount++
    this.#save(
      writer,
      group,
      segments.sort((a, b) => b.shape.entryCount - a.shape.entryCount),
    )
  }
}

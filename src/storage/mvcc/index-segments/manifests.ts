/**
 * Stores the segments of one index, and caches what it reads of them. The formats are persisted and frozen. Under a prefix:
 *
 *   M group           the group's manifest: the format, and for each segment its id, page size, shape and dead count,
 *                     its recently dead entries, and its bytes if its id is 0
 *   N                 the last id, u32
 *   S id u32 page u32 a page of a segment, or of its dead bitmap
 *
 * A read always compares the stored manifest with the cached one, and an id is never reused. So the cache needs no
 * invalidation, and serves a local reader in another thread as it serves the writer.
 */
import { equalBytes, fromLatin1, invariant, readU32, writeU32 } from '../../../platform/base/index.ts'
import type { EntryInterval } from '../../../protocol/wire/index.ts'
import type { EngineReader, EngineWriter } from '../../engine/index.ts'
import { readKeys } from '../indexes/stored-entries.ts'
import type { CacheUsage } from './dictionary.ts'
import type { SegmentLimits } from './limits.ts'
import { pageCountsOf, Segment, type EncodedSegment, type SegmentStorage } from './segment.ts'
import { ByteSink, ByteSource } from './varints.ts'

type Manifest = { readonly key: Uint8Array; readonly bytes: Uint8Array; readonly segments: readonly Segment[] }

const FORMAT = 1
const [MANIFEST, LAST_ID, PAGE] = ['M', 'N', 'S']
/** What the objects of a cached segment take on the heap. */
const SEGMENT_OBJECT_BYTES = 1_500
const DEFAULT_CACHE_BYTES = 16 * 1_048_576
const NO_SEGMENTS: readonly Segment[] = []

/** Of all indexes of a space, by the engine key of the manifest. */
export class ManifestCache {
  readonly usage: CacheUsage = { lastingBytes: 0, passingBytes: 0 }
  readonly #manifests = new Map<string, Manifest>()
  readonly #halfBytes: number

  constructor(maxBytes: number = DEFAULT_CACHE_BYTES) {
    this.#halfBytes = maxBytes / 2
  }

  /** It evicts all of a kind at once, which spares each hit any bookkeeping. */
  get(name: string): Manifest | undefined {
    const { usage } = this
    if (usage.lastingBytes > this.#halfBytes) {
      this.#manifests.clear()
      usage.lastingBytes = usage.passingBytes = 0
    } else if (usage.passingBytes > this.#halfBytes) {
      for (const { segments } of this.#manifests.values()) for (const segment of segments) segment.evictPages()
      usage.passingBytes = 0
    }
    return this.#manifests.get(name)
  }

  set(name: string, manifest: Manifest | undefined): void {
    this.usage.lastingBytes += sizeOnHeap(manifest) - sizeOnHeap(this.#manifests.get(name))
    if (manifest === undefined) this.#manifests.delete(name)
    else this.#manifests.set(name, manifest)
  }
}

const sizeOnHeap = (manifest: Manifest | undefined): number =>
  manifest === undefined
    ? 0
    : 2 * manifest.key.length + manifest.bytes.length + SEGMENT_OBJECT_BYTES * manifest.segments.length

export type ManifestHost = {
  readonly reader: EngineReader
  readonly cache: ManifestCache
  readonly limits: SegmentLimits
}

export class Manifests {
  readonly #host: ManifestHost
  readonly #prefix: string

  constructor(host: ManifestHost, prefix: string) {
    this.#host = host
    this.#prefix = prefix
  }

  /** Larger segments tend to come first. */
  segmentsOf(group: string): readonly Segment[] {
    const { reader, cache } = this.#host
    const name = this.#prefix + MANIFEST + group
    const cached = cache.get(name)
    const key = cached?.key ?? fromLatin1(name)
    const bytes = reader.get(key)
    if (bytes === undefined) return NO_SEGMENTS
    if (cached !== undefined && (cached.bytes === bytes || equalBytes(cached.bytes, bytes))) return cached.segments
    const segments = this.#decode(bytes, cached?.segments ?? NO_SEGMENTS)
    cache.set(name, { key, bytes, segments })
    return segments
  }

  /** The first groups whose names lie in the interval, or the last ones in descending order. */
  groupsIn({ from, to }: EntryInterval, limit: number, reverse: boolean): string[] {
    return readKeys(this.#host.reader, this.#prefix + MANIFEST, { from, to }, limit, reverse)
  }

  /** Makes these the group's segments, and stores their dead entries. */
  save(writer: EngineWriter, group: string, segments: readonly Segment[]): void {
    const { cache, limits } = this.#host
    const name = this.#prefix + MANIFEST + group
    const key = cache.get(name)?.key ?? fromLatin1(name)
    if (segments.length === 0) {
      writer.remove(key)
      return cache.set(name, undefined)
    }
    for (const segment of segments)
      if (segment.recentlyDead.length > limits.recentlyDead) this.#saveDead(writer, segment)
    const bytes = encodeManifest(segments)
    writer.put(key, bytes)
    return cache.set(name, { key, bytes, segments })
  }

  inline({ shape, bytes }: EncodedSegment): Segment {
    return new Segment(shape, { type: 'inline', bytes }, this.#host.cache.usage)
  }

  putPages(writer: EngineWriter, { shape, bytes }: EncodedSegment): Segment {
    const { reader, cache, limits } = this.#host
    const { pageBytes } = limits
    const counterKey = fromLatin1(this.#prefix + LAST_ID)
    const [last, counter] = [reader.get(counterKey), new Uint8Array(4)]
    const id = (last === undefined ? 0 : readU32(last, 0)) + 1
    writeU32(counter, 0, id)
    writer.put(counterKey, counter)
    // Copies, or one page in a memtable would keep the whole segment in memory.
    for (let at = 0; at < bytes.length; at += pageBytes)
      writer.put(this.#pageKey(id, at / pageBytes), bytes.slice(at, at + pageBytes))
    return new Segment(shape, this.#paged(id, pageBytes), cache.usage)
  }

  removePages(writer: EngineWriter, { place, shape, deadCount, recentlyDead }: Segment): void {
    if (place.type === 'inline') return
    const { dataPages, deadPages } = pageCountsOf(shape, place.pageBytes)
    const pageCount = dataPages + (deadCount > recentlyDead.length ? deadPages : 0)
    for (let number = 0; number < pageCount; number++) writer.remove(this.#pageKey(place.id, number))
  }

  #saveDead(writer: EngineWriter, segment: Segment): void {
    const { place, shape } = segment
    if (place.type === 'inline') return
    const { id, pageBytes } = place
    const { dataPages } = pageCountsOf(shape, pageBytes)
    const bits = segment.dead() as Uint8Array
    for (const page of new Set(segment.recentlyDead.map((number) => Math.floor(number / 8 / pageBytes))))
      writer.put(this.#pageKey(id, dataPages + page), bits.slice(page * pageBytes, (page + 1) * pageBytes))
    segment.recentlyDead = []
  }

  #paged(id: number, pageBytes: number): SegmentStorage {
    return { type: 'paged', id, pageBytes, readPage: (number) => this.#host.reader.get(this.#pageKey(id, number)) }
  }

  #pageKey(id: number, number: number): Uint8Array {
    const key = fromLatin1(`${this.#prefix}${PAGE}\0\0\0\0\0\0\0\0`)
    writeU32(key, key.length - 8, id)
    writeU32(key, key.length - 4, number)
    return key
  }

  /** It keeps the objects of `known` segments, with their caches. */
  #decode(bytes: Uint8Array, known: readonly Segment[]): readonly Segment[] {
    const source = new ByteSource(bytes)
    const next = (): number => source.varint()
    invariant(next() === FORMAT, 'manifest-format-known')
    const segments: Segment[] = []
    while (source.hasMore()) {
      const [id, pageBytes] = [next(), next()]
      const shape = { entryCount: next(), termCount: next(), termsAt: next(), postingsAt: next(), sizeBytes: next() }
      const deadCount = next()
      const recentlyDead: number[] = []
      for (let left = next(); left > 0; left--) recentlyDead.push(next())
      const segment =
        id === 0
          ? this.inline({ shape, bytes: source.take(shape.sizeBytes) })
          : (known.find((other) => other.id === id) ??
            new Segment(shape, this.#paged(id, pageBytes), this.#host.cache.usage))
      segment.adoptDead(deadCount, recentlyDead)
      segments.push(segment)
    }
    return segments
  }
}

function encodeManifest(segments: readonly Segment[]): Uint8Array {
  const sink = new ByteSink(64)
  sink.varint(FORMAT)
  for (const { id, place, shape, deadCount, recentlyDead } of segments) {
    const { entryCount, termCount, termsAt, postingsAt, sizeBytes } = shape
    const pageBytes = place.type === 'paged' ? place.pageBytes : 0
    for (const number of [id, pageBytes, entryCount, termCount, termsAt, postingsAt, sizeBytes]) sink.varint(number)
    sink.varint(deadCount)
    sink.varint(recentlyDead.length)
    for (const number of recentlyDead) sink.varint(number)
    if (place.type === 'inline') sink.append(place.bytes)
  }
  return sink.written().slice()
}

/**
 * Counts what this server has of large files, from the last comparison of each shard and from each change since then.
 *
 * A comparison takes time, and the watch may be ahead of it or behind it. So revisions decide which changes it has seen.
 */
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { ComparisonResult } from './comparison.ts'
import type { ReadPages } from './shard-reading.ts'
import { decodeBlobRecord } from '../metadata/index.ts'

/**
 * `blobs` and `bytes` are what belongs on this disk, `late` what is not whole here yet, and `lost` what is whole on
 * no server.
 */
export type Tally = Pick<ComparisonResult, 'blobs' | 'bytes' | 'late' | 'lost'>

/** What the record of a blob was before a revision, and after it. */
export type BlobChange = {
  readonly id: string
  readonly revision: number
  readonly before: KeyValue | undefined
  readonly after: KeyValue | undefined
}

export interface Tallies {
  /** A comparison of the shard begins. It may miss the changes that come from now on. */
  begin(shard: number): void
  /** Undefined if this server has no copy of the shard. */
  set(shard: number, compared: (Tally & Pick<ComparisonResult, 'pages'>) | undefined): void
  change(shard: number, change: BlobChange): void
  /** Undefined if the shard was not compared since this server has started. */
  get(shard: number): Tally | undefined
}

/** This says by how much one change of a blob has moved the counts. */
type Difference = Pick<BlobChange, 'id' | 'revision'> & Pick<Tally, 'blobs' | 'bytes'>

const sizeOf = (record: KeyValue | undefined): number => {
  const blob = record === undefined ? undefined : decodeBlobRecord(record.value)
  return blob?.ok === true ? blob.value.sizeBytes : 0
}

export function createTallies(): Tallies {
  const shards = new Map<number, { readonly tally: Tally; readonly pages: ReadPages }>()
  /** What has changed in each shard since its present comparison began. */
  const meanwhile = new Map<number, Difference[]>()

  const add = (shard: number, { id, revision, blobs, bytes }: Difference): void => {
    const counted = shards.get(shard)
    if (counted === undefined) return
    const { tally, pages } = counted
    if (revision <= (pages.findLast(({ after }) => after < id)?.revision ?? 0)) return
    const sums = { blobs: Math.max(0, tally.blobs + blobs), bytes: Math.max(0, tally.bytes + bytes) }
    shards.set(shard, { tally: { ...tally, ...sums }, pages })
  }

  return {
    begin: (shard) => void meanwhile.set(shard, []),
    set(shard, compared) {
      const differences = meanwhile.get(shard) ?? []
      meanwhile.delete(shard)
      shards.delete(shard)
      if (compared === undefined) return
      const { blobs, bytes, late, lost, pages } = compared
      shards.set(shard, { tally: { blobs, bytes, late, lost }, pages })
      for (const difference of differences) add(shard, difference)
    },
    change(shard, { id, revision, before, after }) {
      const [had, has] = [sizeOf(before), sizeOf(after)]
      if (had === has) return
      // A record without a size is that of a blob which is still being written.
      const difference = { id, revision, blobs: Math.sign(has) - Math.sign(had), bytes: has - had }
      meanwhile.get(shard)?.push(difference)
      add(shard, difference)
    },
    get: (shard) => shards.get(shard)?.tally,
  }
}

/**
 * Local blob statistics per placement group: the last anti-entropy result plus later watch events. The watch may lead
 * or lag a pass, so revisions decide which events the pass already counted.
 */
import type { KeyValue } from '../../protocol/etcd/index.ts'
import type { AntiEntropyResult } from './anti-entropy.ts'
import type { ReadPages } from './group-scan.ts'
import { decodeBlobRecord } from '../metadata/index.ts'

/**
 * A placement group's blob counts. `blobs` and `bytes`: what belongs on this disk. `late`: incomplete here. `lost`:
 * complete nowhere.
 */
export type GroupStats = Pick<AntiEntropyResult, 'blobs' | 'bytes' | 'late' | 'lost'>

/** A blob's metadata record before and after one watch event. */
export type BlobChange = {
  readonly id: string
  readonly revision: number
  readonly before: KeyValue | undefined
  readonly after: KeyValue | undefined
}

export interface GroupStatsTable {
  /**
   * Marks the start of an anti-entropy pass. Later changes to blob records are buffered, because the pass may miss
   * them.
   */
  begin(shard: number): void
  /**
   * Stores the blob counts of an anti-entropy pass: undefined if this server is not a replica of the placement group.
   */
  set(shard: number, compared: (GroupStats & Pick<AntiEntropyResult, 'pages'>) | undefined): void
  change(shard: number, change: BlobChange): void
  /** A placement group's blob counts; undefined if it has had no anti-entropy pass since startup. */
  get(shard: number): GroupStats | undefined
}

/** The effect of one blob record change on a placement group's blob and byte counts. */
type Difference = Pick<BlobChange, 'id' | 'revision'> & Pick<GroupStats, 'blobs' | 'bytes'>

const sizeOf = (record: KeyValue | undefined): number => {
  const blob = record === undefined ? undefined : decodeBlobRecord(record.value)
  return blob?.ok === true ? blob.value.sizeBytes : 0
}

export function createGroupStats(): GroupStatsTable {
  const shards = new Map<number, { readonly tally: GroupStats; readonly pages: ReadPages }>()
  /** Changes to each placement group since its current anti-entropy pass began. */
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
      // A blob record of size 0 means that the upload is still in progress.
      const difference = { id, revision, blobs: Math.sign(has) - Math.sign(had), bytes: has - had }
      meanwhile.get(shard)?.push(difference)
      add(shard, difference)
    },
    get: (shard) => shards.get(shard)?.tally,
  }
}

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
  begin(group: number): void
  /**
   * Stores the blob counts of an anti-entropy pass: undefined if this server is not a replica of the placement group.
   */
  set(group: number, compared: (GroupStats & Pick<AntiEntropyResult, 'pages'>) | undefined): void
  change(group: number, change: BlobChange): void
  /** Counts blobs that are being fetched or written as incomplete. Returns the function that ends this. */
  pending(group: number, blobs: number): () => void
  /** Counts missing blobs as incomplete until an anti-entropy pass that starts later has completed. */
  defer(group: number, blobs: number): void
  /** Whether missing blobs wait for an anti-entropy pass, or for its end. */
  hasDeferred(group: number): boolean
  /** A placement group's blob counts; undefined if it has had no anti-entropy pass since startup. */
  get(group: number): GroupStats | undefined
}

/** The effect of one blob record change on a placement group's blob and byte counts. */
type Difference = Pick<BlobChange, 'id' | 'revision'> & Pick<GroupStats, 'blobs' | 'bytes'>

/** The size in a blob's record. 0 without one, and during the upload. */
export const sizeOf = (record: KeyValue | undefined): number => {
  const blob = record === undefined ? undefined : decodeBlobRecord(record.value)
  return blob?.ok === true ? blob.value.sizeBytes : 0
}

/** A placement group's blobs that were found missing between passes. `covered` ones wait for the pass under way. */
type Backlog = { pending: number; deferred: number; covered: number }

export function createGroupStats(): GroupStatsTable {
  const groups = new Map<number, { readonly tally: GroupStats; readonly pages: ReadPages }>()
  /** Changes to each placement group since its current anti-entropy pass began. */
  const meanwhile = new Map<number, Difference[]>()
  const backlogs = new Map<number, Backlog>()

  const backlogOf = (group: number): Backlog => {
    const backlog = backlogs.get(group) ?? { pending: 0, deferred: 0, covered: 0 }
    backlogs.set(group, backlog)
    return backlog
  }

  const add = (group: number, { id, revision, blobs, bytes }: Difference): void => {
    const counted = groups.get(group)
    if (counted === undefined) return
    const { tally: stats, pages } = counted
    if (revision <= (pages.findLast(({ after }) => after < id)?.revision ?? 0)) return
    const sums = { blobs: Math.max(0, stats.blobs + blobs), bytes: Math.max(0, stats.bytes + bytes) }
    groups.set(group, { tally: { ...stats, ...sums }, pages })
  }

  return {
    begin(group) {
      meanwhile.set(group, [])
      const backlog = backlogOf(group)
      backlog.covered += backlog.deferred
      backlog.deferred = 0
    },
    set(group, compared) {
      backlogOf(group).covered = 0
      const differences = meanwhile.get(group) ?? []
      meanwhile.delete(group)
      groups.delete(group)
      if (compared === undefined) return
      const { blobs, bytes, late, lost, pages } = compared
      groups.set(group, { tally: { blobs, bytes, late, lost }, pages })
      for (const difference of differences) add(group, difference)
    },
    change(group, { id, revision, before, after }) {
      const [had, has] = [sizeOf(before), sizeOf(after)]
      if (had === has) return
      // A blob record of size 0 means that the upload is still in progress.
      const difference = { id, revision, blobs: Math.sign(has) - Math.sign(had), bytes: has - had }
      meanwhile.get(group)?.push(difference)
      add(group, difference)
    },
    pending(group, blobs) {
      const backlog = backlogOf(group)
      backlog.pending += blobs
      return () => void (backlog.pending -= blobs)
    },
    defer: (group, blobs) => void (backlogOf(group).deferred += blobs),
    hasDeferred: (group) => backlogOf(group).deferred + backlogOf(group).covered > 0,
    get(group) {
      const tally = groups.get(group)?.tally
      const { pending, deferred, covered } = backlogOf(group)
      const missed = pending + deferred + covered
      if (tally === undefined || missed === 0) return tally
      // A pass may have counted the same blobs, and others have been deleted.
      return { ...tally, late: Math.max(tally.late, Math.min(tally.late + missed, tally.blobs)) }
    },
  }
}

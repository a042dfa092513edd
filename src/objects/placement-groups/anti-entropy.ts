/**
 * Anti-entropy for one placement group: deletes local chunks whose blob has no metadata record, and fetches missing
 * and truncated ones.
 *
 * A record is written before its blob's chunks, and is never recreated. So a chunk is safe to delete if a linearizable
 * read that started after it was listed finds no record. No clock is involved.
 */
import { ok, type Done } from '../../platform/base/index.ts'
import type { ChunkName, ChunkStore, BlobName, Semaphore } from '../../storage/blobs/index.ts'
import { findWrongSizes } from './chunk-sizes.ts'
import { missingOf, type MissingChunk } from './fetch-chunks.ts'
import type { BlobState, BlobInfo } from './lost-blobs.ts'
import { repairBlob, type RepairContext } from './repair.ts'
import { verifyBlob } from './scrubber.ts'
import type { PlacementGroupRecord } from './records.ts'
import { readGroup, type GroupScanContext, type ReadPages, type GroupBlobs } from './group-scan.ts'
import type { World } from '../../platform/world/index.ts'

export type AntiEntropyContext = RepairContext & GroupScanContext & { readonly world: World }
export type PassContext = {
  /** Limits how many placement groups are repaired concurrently. */
  readonly repairSlots: Semaphore
  /** Reports how many chunk names or blob records the pass holds in memory. */
  readonly onRead: (group: number, blobs: number) => void
  /** The placement groups whose chunk sizes need no check in this pass. That opens every file. */
  readonly measured: ReadonlySet<number>
  /** The ids of blobs with corrupt chunks that could not be repaired yet. The pass removes those that it settles. */
  readonly corrupt: Set<string>
}

/** The result of an anti-entropy pass over one placement group. */
export type AntiEntropyResult = {
  /** The placement group's replica set at the time of the anti-entropy pass. */
  readonly copies: PlacementGroupRecord['copies']
  /** The number and total size of the blobs that belong on this disk. */
  readonly blobs: number
  readonly bytes: number
  /** The revision at which each page of blob records was read. */
  readonly pages: ReadPages
  /** Blobs that are still incomplete on this server. */
  readonly late: number
  /** Blobs with bytes that no server has. */
  readonly lost: number
  /** The number of blobs repaired in this anti-entropy pass. */
  readonly repaired: number
  /** The number of chunks that had a wrong size, or were known to be corrupt. */
  readonly damaged: number
}

export const EMPTY_GROUP: Omit<AntiEntropyResult, 'copies'> = {
  blobs: 0,
  bytes: 0,
  pages: [],
  late: 0,
  lost: 0,
  repaired: 0,
  damaged: 0,
}

export function reconcileGroup(
  context: AntiEntropyContext & PassContext & { readonly isElsewhere: (group: number) => boolean },
  chunks: ChunkStore,
  group: number,
  done: Done<AntiEntropyResult>,
): void {
  chunks.list(group, (listed) => {
    if (!listed.ok) return done(listed)
    // Nothing to delete or fetch. If the placement map is stale, its update starts another pass.
    if (listed.value.length === 0 && context.isElsewhere(group)) return done(ok({ copies: [], ...EMPTY_GROUP }))
    return readGroup(context, group, (read) => {
      if (!read.ok) return done(read)
      const { blobs, isHere: isLocal } = read.value
      context.onRead(group, Math.max(blobs.size, listed.value.length))
      // A former replica keeps blobs that are marked lost, until the current replicas have recovered them.
      const isWanted = (lossRecord: BlobInfo | undefined): boolean =>
        lossRecord !== undefined && (isLocal || lossRecord.lost !== undefined)
      // Spare uploads that began before this server left the placement group, so that clients need not resend them.
      const isBeingWritten = (blob: BlobName): boolean => blobs.has(blob.id) && chunks.stateOf(blob) === 'coming'
      const surplus = listed.value.filter(({ blob }) => !isWanted(blobs.get(blob.id)) && !isBeingWritten(blob))
      return removeAll(chunks, surplus, (removed) => {
        if (!removed.ok) return done(removed)
        const { copies } = read.value.group
        if (!isLocal) return done(ok({ copies, ...EMPTY_GROUP }))
        const repair = (): void =>
          measureAndRepair(context, chunks, { group, read: read.value, listed: listed.value }, done)
        if (listed.value.length === 0) return repair()
        // Former replicas delete their chunks once this one reports its own, so those must survive a power loss.
        return chunks.sync(group, (synced) => (synced.ok ? repair() : done(synced)))
      })
    })
  })
}

type GroupInventory = { readonly group: number; readonly read: GroupBlobs; readonly listed: readonly ChunkName[] }

function measureAndRepair(
  context: AntiEntropyContext & PassContext,
  chunks: ChunkStore,
  { group, read, listed }: GroupInventory,
  done: Done<AntiEntropyResult>,
): void {
  const { blobs, pages } = read
  findWrongSizes(chunks, context.measured.has(group) ? [] : listed, blobs, (wrong) => {
    if (!wrong.ok) return done(wrong)
    const truncated = wrong.value.size
    if (truncated > 0) context.world.diagnostics.log('warn', 'files-truncated', { group, chunks: truncated })
    const whole = listed.filter((chunk) => !wrong.value.has(chunk))
    return repairAll(context, chunks, { group, read, listed: whole }, (repaired) => {
      // A blob record of size 0 means that the upload is still in progress.
      const sizes = Array.from(blobs.values(), ({ sizeBytes }) => sizeBytes).filter((sizeBytes) => sizeBytes > 0)
      const bytes = sizes.reduce((sum, sizeBytes) => sum + sizeBytes, 0)
      done(
        ok({
          copies: read.group.copies,
          blobs: sizes.length,
          bytes,
          pages,
          ...repaired,
          damaged: truncated + repaired.damaged,
        }),
      )
    })
  })
}

/** Repairs the placement group's incomplete blobs sequentially, within the concurrency limit. */
function repairAll(
  context: AntiEntropyContext & PassContext,
  chunks: ChunkStore,
  { group, read, listed }: GroupInventory,
  done: (repaired: Pick<AntiEntropyResult, 'late' | 'lost' | 'repaired' | 'damaged'>) => void,
): void {
  const localChunks = new Map<string, Set<number>>()
  for (const { blob, number } of listed) localChunks.set(blob.id, (localChunks.get(blob.id) ?? new Set()).add(number))
  const mayBeCorrupt = ({ blob, note }: BlobState): boolean => note.lost !== undefined || context.corrupt.has(blob.id)
  const incomplete = Array.from(
    read.blobs,
    ([id, lossRecord]): { asked: BlobState; missing: readonly MissingChunk[] } => {
      const blob = { group, id }
      const missing = missingOf({ blob, sizeBytes: lossRecord.sizeBytes }, chunks, localChunks.get(id))
      return { asked: { blob, note: lossRecord, group: read.group }, missing }
    },
  ).filter(({ asked, missing }) => missing.length > 0 || mayBeCorrupt(asked))
  // On a full disk, fetching chunks would fail repeatedly. Blobs marked lost are still checked: they may be intact on
  // this server.
  const possible = chunks.hasRoom() ? incomplete : incomplete.filter(({ asked }) => asked.note.lost !== undefined)
  const counts = { whole: 0, late: incomplete.length - possible.length, lost: 0, damaged: 0 }
  const report = (): void =>
    done({ late: counts.late, lost: counts.lost, repaired: counts.whole, damaged: counts.damaged })
  const repairFrom = (at: number, done: () => void): void => {
    const candidate = possible[at]
    if (candidate === undefined) return done()
    const start = (missing: readonly MissingChunk[], damaged = 0): void =>
      repairBlob(context, chunks, { asked: candidate.asked, missing }, (outcome) => {
        counts[outcome]++
        const isSettled = outcome !== 'late' && context.corrupt.delete(candidate.asked.blob.id)
        if (isSettled) counts.damaged += damaged
        repairFrom(at + 1, done)
      })
    if (!mayBeCorrupt(candidate.asked)) return start(candidate.missing)
    return verifyBlob(
      context.world,
      chunks,
      { blob: candidate.asked.blob, sizeBytes: candidate.asked.note.sizeBytes },
      start,
    )
  }
  if (possible.length === 0) return report()
  return context.repairSlots<void>((done) => repairFrom(0, () => done(ok())), report)
}

function removeAll(chunks: ChunkStore, surplus: readonly ChunkName[], done: Done<void>): void {
  const blobs = new Map<string, ChunkName>()
  for (const chunk of surplus)
    if (chunk.number >= (blobs.get(chunk.blob.id)?.number ?? 0)) blobs.set(chunk.blob.id, chunk)
  const left = Array.from(blobs.values())
  const next = (): void => {
    const chunk = left.pop()
    if (chunk === undefined) return done(ok())
    return chunks.remove(chunk.blob, chunk.number + 1, (removed) => (removed.ok ? next() : done(removed)))
  }
  next()
}

/**
 * Keeps the files on this disk as the records say. It compares whole shards at the start, if their copies change, if the watch was
 * interrupted, and once a day. Between these times it follows each change of a blob.
 *
 * A copy that joins `stays` once a comparison has found nothing missing. A copy that leaves goes once enough of those that stay have been
 * compared after that, so that every blob is on enough disks. What is lost on all servers holds nobody up.
 */
import { latin1 } from '../../platform/base/index.ts'
import type { ChunkStore, BlobName } from '../../storage/blobs/index.ts'
import { createTurnstile } from '../../storage/blobs/index.ts'
import type { Tasks } from '../../platform/tasks/index.ts'
import type { Timer } from '../../platform/world/index.ts'
import type { ComparisonContext } from './comparison.ts'
import { EMPTY_SHARD } from './comparison.ts'
import { createComparisons } from './comparisons.ts'
import { createDeletions } from './deletions.ts'
import type { SizedBlob } from './fetching.ts'
import { fetchAll, FETCHES_AT_ONCE, missingOf } from './fetching.ts'
import type { BlobState } from './lost-blobs.ts'
import { mend } from './mending.ts'
import type { Shard, ShardRecord } from './records.ts'
import { isConcerned, nameOf, settled } from './records.ts'
import { findDamage, scrub } from './scrubbing.ts'
import type { ShardMap } from './shard-map.ts'
import { readNote } from './shard-reading.ts'
import type { Tallies } from './tally.ts'
import { createTallies } from './tally.ts'
import type { Change } from '../metadata/index.ts'
import { decodeBlobRecord, BLOB_RECORDS } from '../metadata/index.ts'

/** Changes are collected for so long. A copy that is a little late then has the blob by itself. */
const COLLECT_MS = 5_000

/** Chunks that the disk has returned damaged, and how many of them are whole again. */
export type Damage = { readonly found: number; readonly mended: number }

export interface Keeper {
  readonly tallies: Pick<Tallies, 'get'>
  readonly damage: Damage
  /** A record of a blob has changed. */
  onBlob(change: Change): void
  /** This server has a blob, or a chunk of it, on disk. */
  onWritten(blob: BlobName): void
  /** The shard was just made. */
  begin(shard: number): void
  /** The servers with copies of the shard have changed. */
  onShard(shard: Shard, before: ShardRecord): void
  /** Compares all shards, because this server may have missed something. */
  compareAll(): void
  /** Reads a blob whose copy here seems to be damaged, and replaces its bad chunks. */
  check(blob: BlobName): void
  /** Looks soon whether a blob that another server did not find here is missing. */
  miss(blob: BlobName): void
  close(): void
}

export type KeeperContext = Omit<ComparisonContext, 'inLine'> & {
  readonly tasks: Tasks
  readonly map: ShardMap
  readonly chunks: ChunkStore
  readonly scrubMs?: number
}

export function createKeeper(given: KeeperContext): Keeper {
  const context = { ...given, inLine: createTurnstile(FETCHES_AT_ONCE) }
  const { world, self, map, chunks } = context
  const tallies = createTallies()
  const damage = { found: 0, mended: 0 }
  let written = new Map<string, SizedBlob>()
  const deletions = createDeletions(chunks)
  /** Shards of which a blob was heard of before they were. */
  const early = new Set<number>()
  /** Blobs that are read to find damage. */
  const checking = new Set<string>()
  /** For each shard the copies that it had when nothing was missing here. */
  const whole = new Map<number, string>()
  let isClosed = false
  let collecting: Timer | undefined

  const isHere = (shard: ShardRecord | undefined): boolean =>
    shard?.copies.some(({ server }) => server === self) === true

  /** Says to the other servers that nothing is missing here, if they wait for it. Returns false if that is not known. */
  const say = (number: number): boolean => {
    const shard = map.get(number)
    if (shard === undefined || !isHere(shard) || whole.get(number) !== nameOf(shard)) return false
    const copies = settled(shard, self)
    if (copies !== undefined)
      map.change(shard, copies, (answered) => {
        if (!answered.ok) comparisons.beginLater(number)
      })
    return true
  }

  const comparisons = createComparisons({
    ...context,
    all: () => map.all().map(({ number }) => number),
    deletions: deletions.countOf,
    onBegin: tallies.begin,
    onCompared(number, compared) {
      // If the shard has come here meanwhile, nothing of it was compared.
      tallies.set(number, isHere(compared) && isHere(map.get(number)) ? compared : undefined)
      whole.delete(number)
      if (compared.late > 0) return
      whole.set(number, nameOf(compared))
      say(number)
    },
  })
  const compare = comparisons.begin

  const collect = (): void => {
    collecting ??= world.clock.setTimer(COLLECT_MS, () => {
      collecting = undefined
      const late = Array.from(written.values())
      written = new Map()
      for (const one of late) if (chunks.stateOf(one.blob) === 'coming') written.set(one.blob.id, one)
      if (written.size > 0) collect()
      const missing = late.flatMap((one) =>
        chunks.stateOf(one.blob) === undefined ? missingOf(one, chunks, undefined) : [],
      )
      const shards = new Map(missing.map(({ chunk }) => [chunk.blob.shard, deletions.countOf(chunk.blob.shard)]))
      fetchAll(context, chunks, missing, (unfetched) => {
        const left = new Set([...unfetched.late, ...unfetched.lost].map(({ chunk }) => chunk.blob.shard))
        for (const [shard, deleted] of shards)
          if (left.has(shard) || deletions.countOf(shard) !== deleted) compare(shard)
      })
      deletions.carryOut(compare)
    })
  }

  const repair = (asked: BlobState, done: () => void): void => {
    const { blob, note } = asked
    if (checking.has(blob.id) || isClosed) return done()
    checking.add(blob.id)
    return findDamage(world, chunks, { blob, sizeBytes: note.sizeBytes }, (missing, damaged) => {
      if (missing.length === 0) {
        checking.delete(blob.id)
        return done()
      }
      return mend(context, chunks, { asked, missing }, (outcome) => {
        checking.delete(blob.id)
        // What no server can replace yet is found again.
        if (outcome !== 'late') damage.found += damaged
        if (outcome === 'whole') damage.mended += damaged
        if (damaged > 0) world.diagnostics.log('warn', 'files-damaged', { part: blob.id, chunks: damaged, outcome })
        compare(blob.shard)
        done()
      })
    })
  }

  const checks = scrub({ ...context, check: repair })

  return {
    tallies,
    damage,
    onBlob({ stored, isDeleted, before }) {
      const [, name = '', id = ''] =
        /^([0-9a-f]{2})\/([0-9a-f]{32})$/.exec(latin1(stored.key).slice(BLOB_RECORDS.length)) ?? []
      const blob = { shard: Number.parseInt(name, 16), id }
      if (id !== '' && map.get(blob.shard) === undefined) early.add(blob.shard)
      if (id === '' || !isHere(map.get(blob.shard))) return
      tallies.change(blob.shard, { id, revision: stored.modRevision, before, after: isDeleted ? undefined : stored })
      if (isDeleted) {
        written.delete(id)
        deletions.note(blob)
        return collect()
      }
      const record = decodeBlobRecord(stored.value)
      if (!record.ok || record.value.sizeBytes === 0) return
      written.set(id, { blob, sizeBytes: record.value.sizeBytes })
      return collect()
    },
    onWritten(blob) {
      // The blob may have been deleted, or its shard may have left this server, while it was on its way. Nobody would look for it again.
      const now = map.get(blob.shard)
      if (deletions.has(blob)) compare(blob.shard)
      // The server that has sent the blob may still copy it from here to where it belongs now.
      else if (now !== undefined && !isHere(now)) comparisons.beginLater(blob.shard)
    },
    begin(shard) {
      if (early.has(shard)) compare(shard)
      else if (isHere(map.get(shard))) tallies.set(shard, EMPTY_SHARD)
    },
    onShard(shard, before) {
      // If only another server has said something, this one need not look at its files again.
      if (isConcerned(shard, before, self) && !say(shard.number)) compare(shard.number)
    },
    compareAll() {
      for (const { number } of map.all()) compare(number)
    },
    check: (blob) =>
      readNote(context, blob, (asked) => {
        // Servers that ask each other for a lost blob would find its damage again and again.
        if (asked !== undefined && asked.note.lost === undefined) repair(asked, () => {})
      }),
    miss(blob) {
      // Servers ask each other for lost blobs when they compare the shard. If that made the others compare it, they would never stop.
      const isLost = (tallies.get(blob.shard)?.lost ?? 0) > 0
      // Many blobs are read while the last copy is still being written.
      if (isLost || chunks.stateOf(blob) === 'coming') return
      // The blob may also be deleted. Reads that go on finding nothing do not make this more frequent.
      if (isHere(map.get(blob.shard))) comparisons.beginLater(blob.shard)
    },
    close() {
      isClosed = true
      checks.end()
      comparisons.close()
    },
  }
}

/** Fetches missing or corrupt chunks from other servers. */
import { ok, type Result } from '../../platform/base/index.ts'
import type { ChunkName, ChunkStore, BlobName, BlobReader, BlobWriter, Semaphore } from '../../storage/blobs/index.ts'
import { isDataLoss } from '../../storage/blobs/index.ts'

export type SizedBlob = { readonly blob: BlobName; readonly sizeBytes: number }
/** A chunk and its byte range within the blob. */
export type MissingChunk = { readonly chunk: ChunkName; readonly from: number; readonly to: number }

/** Chunks that could not be fetched: `lost` ones are intact on no server, `late` ones may be available later. */
export type Unfetched = { readonly lost: readonly MissingChunk[]; readonly late: readonly MissingChunk[] }

export type FetchingContext = {
  /** Reads a blob from all servers that may have it. */
  readonly readAnywhere: (blob: BlobName, from: number, to: number) => BlobReader
  /** Limits concurrent chunk fetches. */
  readonly fetchSlots: Semaphore
}

/**
 * The limit on concurrent chunk fetches. One alone would be latency-bound. More would cost up to 1 MB each, and compete
 * with clients.
 */
export const MAX_CONCURRENT_FETCHES = 4

/**
 * Returns a blob's chunks whose indexes are not in `numbers`, those on disk. A blob still being written has size 0, and
 * so no chunks.
 */
export function missingOf(
  { blob, sizeBytes }: SizedBlob,
  { chunkBytes }: Pick<ChunkStore, 'chunkBytes'>,
  numbers: ReadonlySet<number> | undefined,
): readonly MissingChunk[] {
  const missing: MissingChunk[] = []
  for (let number = 0; number * chunkBytes < sizeBytes; number++) {
    if (numbers?.has(number) === true) continue
    const from = number * chunkBytes
    missing.push({ chunk: { blob, number }, from, to: Math.min(sizeBytes, from + chunkBytes) })
  }
  return missing
}

/** Fetches missing chunks from other servers, with concurrency limited by the semaphore `fetchSlots`. */
export function fetchAll(
  context: FetchingContext,
  chunks: ChunkStore,
  missing: readonly MissingChunk[],
  done: (unfetched: Unfetched) => void,
): void {
  const outcomes = new Map<MissingChunk, FetchOutcome>()
  const chunksWith = (outcome: FetchOutcome): readonly MissingChunk[] =>
    missing.filter((missingChunk) => outcomes.get(missingChunk) === outcome)
  const end = (): void => done({ lost: chunksWith('lost'), late: chunksWith('late') })
  if (missing.length === 0) return end()
  for (const missingChunk of missing)
    context.fetchSlots<FetchOutcome>(
      (done) => fetchChunk(context, chunks, missingChunk, (outcome) => done(ok(outcome))),
      (result) => {
        outcomes.set(missingChunk, result.ok ? result.value : 'late')
        if (outcomes.size === missing.length) end()
      },
    )
  return undefined
}

type FetchOutcome = 'here' | 'lost' | 'late'

function fetchChunk(
  { readAnywhere }: FetchingContext,
  chunks: ChunkStore,
  { chunk, from, to }: MissingChunk,
  done: (outcome: FetchOutcome) => void,
): void {
  const reading = readAnywhere(chunk.blob, from, to)
  /** The local chunk writer, opened only after the first successful read from a replica. */
  let writer: BlobWriter | undefined
  const take = (read: Result<Uint8Array>): void => {
    if (!read.ok) {
      writer?.drop()
      return done(isDataLoss(read.error) ? 'lost' : 'late')
    }
    writer ??= chunks.restore(chunk, {
      onRoom: readNext,
      onFailure() {
        reading.close()
        done('late')
      },
    })
    if (read.value.length === 0) return writer.finish(() => done('here'))
    return writer.write(read.value) ? readNext() : undefined
  }
  const readNext = (): void => reading.next(take)
  readNext()
}

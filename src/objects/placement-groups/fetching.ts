/** Makes chunks again that are missing or damaged on this disk, from whatever other servers have of them. */
import type { Result } from '../../platform/base/index.ts'
import { ok } from '../../platform/base/index.ts'
import type { ChunkName, ChunkStore, BlobName, BlobReading, BlobWriter, Turnstile } from '../../storage/blobs/index.ts'
import { isGone } from './blob-reading.ts'

export type SizedBlob = { readonly blob: BlobName; readonly sizeBytes: number }
/** A chunk with the bytes of its blob that it has. */
export type Missing = { readonly chunk: ChunkName; readonly from: number; readonly to: number }

/** The chunks that are still missing. Of those in `lost` no server has a whole copy, and the others may come later. */
export type Unfetched = { readonly lost: readonly Missing[]; readonly late: readonly Missing[] }

export type FetchingContext = {
  /** Reads a blob from all servers that may have it. */
  readonly readAnywhere: (blob: BlobName, from: number, to: number) => BlobReading
  /** Lets only a few chunks be fetched at once, whoever asks for them. */
  readonly inLine: Turnstile
}

/**
 * So many chunks are fetched at once. One alone would mostly wait for an answer or for the disk. Each takes up to a
 * megabyte of memory, and more of them would keep the other servers from their clients.
 */
export const FETCHES_AT_ONCE = 4

/** `numbers` are the chunks that are here. A blob that is still being written has the size 0. */
export function missingOf(
  { blob, sizeBytes }: SizedBlob,
  { chunkBytes }: Pick<ChunkStore, 'chunkBytes'>,
  numbers: ReadonlySet<number> | undefined,
): readonly Missing[] {
  const missing: Missing[] = []
  for (let number = 0; number * chunkBytes < sizeBytes; number++) {
    if (numbers?.has(number) === true) continue
    const from = number * chunkBytes
    missing.push({ chunk: { blob, number }, from, to: Math.min(sizeBytes, from + chunkBytes) })
  }
  return missing
}

/** Fetches all of these chunks, as many at once as `inLine` lets through. */
export function fetchAll(
  context: FetchingContext,
  chunks: ChunkStore,
  missing: readonly Missing[],
  done: (unfetched: Unfetched) => void,
): void {
  const outcomes = new Map<Missing, FetchOutcome>()
  const having = (outcome: FetchOutcome): readonly Missing[] => missing.filter((one) => outcomes.get(one) === outcome)
  const end = (): void => done({ lost: having('lost'), late: having('late') })
  if (missing.length === 0) return end()
  for (const one of missing)
    context.inLine<FetchOutcome>(
      (ended) => fetchChunk(context, chunks, one, (outcome) => ended(ok(outcome))),
      (result) => {
        outcomes.set(one, result.ok ? result.value : 'late')
        if (outcomes.size === missing.length) end()
      },
    )
  return undefined
}

type FetchOutcome = 'here' | 'lost' | 'late'

function fetchChunk(
  { readAnywhere }: FetchingContext,
  chunks: ChunkStore,
  { chunk, from, to }: Missing,
  done: (outcome: FetchOutcome) => void,
): void {
  const reading = readAnywhere(chunk.blob, from, to)
  /** Nothing is written before some server has sent something. */
  let writer: BlobWriter | undefined
  const take = (read: Result<Uint8Array>): void => {
    if (!read.ok) {
      writer?.drop()
      return done(isGone(read.error) ? 'lost' : 'late')
    }
    writer ??= chunks.restore(chunk, {
      onRoom: goOn,
      onFailure() {
        reading.close()
        done('late')
      },
    })
    if (read.value.length === 0) return writer.finish(() => done('here'))
    return writer.write(read.value) ? goOn() : undefined
  }
  const goOn = (): void => reading.next(take)
  goOn()
}

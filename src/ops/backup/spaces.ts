/** Streams one space's backup file into the backup target as content-addressed pieces, verifying it on the way. */
import type { BackupSession, CallOptions, InstantSource } from '../../client/index.ts'
import { EMPTY, failure, SkeinError } from '../../platform/base/index.ts'
import type { BackupHeader, BackupPair, BackupTrailer } from '../../protocol/wire/index.ts'
import { createBackupDecoder } from '../../protocol/wire/index.ts'
import type { BackupContext } from './context.ts'
import { tearIn } from './formats/index.ts'
import type { SavedSpace } from './manifest.ts'
import { getPiece, inPieces, type Pieces } from './pieces.ts'
import { hasMarkerAfter } from './restore-marker.ts'

/** How a space takes part in an instant. */
export interface SpaceCapture {
  /** Checks that each Raft group has a quorum, and resolves with the groups, or with undefined to be asked again. */
  prepare(options: CallOptions): Promise<readonly InstantSource[] | undefined>
  /** The revision in the header of that backup file. */
  revision(): number
  /** Streams the backup file as of the groups' latest reads. `onLater` is called if it had to read later states. */
  chunks(onLater: (cause: SkeinError) => void): AsyncIterable<Uint8Array>
  /** Never rejects. */
  close(): Promise<void>
}

export const sessionCapture = (session: BackupSession): SpaceCapture => ({
  prepare: async (options) => session.read(options).then(() => [session]),
  revision: () => session.revision,
  chunks: () => session.chunks(),
  close: async () => Promise.resolve(session.close()),
})

/** Where the backup of one space is read from. */
export type SpaceSource = {
  /** Resolves with the lowest revision that the backup must include. */
  readonly minRevision: () => Promise<number>
  /** Streams the space's backup file from the given server, or from any. */
  readonly chunks: (server?: string) => AsyncIterable<Uint8Array>
  /** Resolves with the addresses of other servers to try if the first one's backup lacks recent writes. */
  readonly servers: () => Promise<readonly string[]>
  /** Omitted for an available space, which has no instant. */
  readonly capture?: () => SpaceCapture
  readonly hasQueues?: (signal: AbortSignal) => Promise<boolean>
}

type DecodeHooks = { readonly onPairs?: (pairs: readonly BackupPair[], header: BackupHeader) => void }

/** Passes a backup file through while verifying it, and returns its summary. Rejects if it is incomplete or corrupt. */
export async function* verifiedChunks(
  { world }: { readonly world: Parameters<typeof createBackupDecoder>[0] },
  chunks: AsyncIterable<Uint8Array>,
  { onPairs = () => {} }: DecodeHooks = {},
): AsyncGenerator<Uint8Array, BackupHeader & BackupTrailer> {
  let header: BackupHeader | undefined
  const decoder = createBackupDecoder(world, {
    onHeader: (found) => void (header = found),
    onPairs: (pairs) => header && onPairs(pairs, header),
  })
  for await (const bytes of chunks) {
    const problem = decoder.push(bytes)
    if (problem !== undefined) throw new SkeinError(problem)
    yield bytes
  }
  const end = decoder.finish()
  if (!end.ok) throw new SkeinError(end.error)
  if (header === undefined) throw new SkeinError(failure('backup-damaged', 'the backup has no header'))
  return { ...header, ...end.value }
}

/**
 * Saves a space, trying other servers if the first is stale: a partitioned or full server may lack committed writes.
 */
export async function saveSpace(
  context: BackupContext,
  pieces: Pieces,
  name: string,
  { source, onPairs }: DecodeHooks & { readonly source: SpaceSource },
): Promise<SavedSpace> {
  const minRevision = await source.minRevision()
  const saveFrom = async (server?: string): Promise<SavedSpace> => {
    const ids: string[] = []
    let sizeBytes = 0
    let revision = 0
    let isPartial = false
    let tear: string | undefined
    const hooks: DecodeHooks = {
      onPairs(pairs, header) {
        isPartial = hasMarkerAfter(header, pairs, isPartial)
        tear ??= tearIn(header, pairs)
        onPairs?.(pairs, header)
      },
    }
    const watched = async function* (): AsyncGenerator<Uint8Array> {
      const chunks = verifiedChunks(context, source.chunks(server), hooks)
      let chunk = await chunks.next()
      for (; chunk.done !== true; chunk = await chunks.next()) yield chunk.value
      ;({ revision } = chunk.value)
    }
    for await (const piece of inPieces(watched())) {
      ids.push(await pieces.put(piece))
      sizeBytes += piece.length
    }
    return {
      name,
      pieces: ids,
      sizeBytes,
      revision,
      ...(isPartial ? { isPartial } : {}),
      ...(tear !== undefined && { tear }),
    }
  }
  const first = await saveFrom()
  if (first.revision >= minRevision) return first
  for (const server of await source.servers()) {
    const other = await saveFrom(server).catch((error: unknown) => {
      if (error instanceof SkeinError && error.retryable) return undefined
      throw error
    })
    if (other !== undefined && other.revision >= minRevision) return other
  }
  const text = `the backup of ${name} ends at revision ${first.revision}, but revision ${minRevision} was written before it`
  throw new SkeinError(failure('no-leader', text))
}

/** Yields a space's backup file, reassembled from its pieces. */
export async function* readSpace(context: BackupContext, { pieces }: SavedSpace): AsyncGenerator<Uint8Array> {
  for (const id of pieces) yield (await getPiece(context, id)) ?? EMPTY
}

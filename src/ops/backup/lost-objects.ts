/** Names the objects of a restored server whose content its disk lacks. */
import type { ObjectBackupCalls } from '../../client/index.ts'
import { INLINE_CONTENT, VERSION_CONTENT } from '../../objects/metadata/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { chunksOf } from './chunks.ts'
import type { BackupContext } from './context.ts'
import type { SavedRecord } from './listing.ts'
import { openPieces } from './pieces.ts'
import { shownName } from './restore.ts'
import { listingFrom } from './save.ts'
import { blobsOf, mergeObjects } from './saved-objects.ts'

/** Larger values are inline content, and no pointers into packs. */
const MAX_POINTER_BYTES = 256

const namesBlobs = ({ name, value }: SavedRecord): boolean =>
  value.length <= MAX_POINTER_BYTES || !(name.startsWith(INLINE_CONTENT) || name.startsWith(VERSION_CONTENT))
const fileNameOf = (path: string): string => path.slice(path.lastIndexOf('/') + 1)

/** Resolves with `BUCKET/KEY` of each. The context's target is scratch space, and `chunkPaths` are the files on disk. */
export async function findLostObjects(
  context: BackupContext,
  calls: ObjectBackupCalls,
  chunkPaths: readonly string[],
): Promise<readonly string[]> {
  const present = new Set(chunkPaths.map(fileNameOf))
  async function* metadata(): AsyncGenerator<Uint8Array> {
    for await (const { bytes } of calls.snapshot()) yield bytes
  }
  const saved = await listingFrom(context, await openPieces(context), metadata(), namesBlobs).catch(unlessAbsent)
  const lost = new Set<string>()
  for await (const { name, content } of mergeObjects(context, { listings: saved ? [saved.listing] : [] }, '')) {
    if (content === undefined || 'value' in content) continue
    const blobs = 'packed' in content ? [content.packed.pack] : blobsOf(content.list)
    if (blobs.flatMap(chunksOf).some((chunk) => !present.has(fileNameOf(chunk.name)))) lost.add(shownName(name))
  }
  return [...lost]
}

/** The store has never had object storage. */
function unlessAbsent(error: unknown): undefined {
  if (!(error instanceof SkeinError) || !['not-found', 'space-unknown'].includes(error.code)) throw error
  return undefined
}

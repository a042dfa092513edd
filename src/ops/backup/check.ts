/**
 * Verifies backups by reading everything that their snapshots reference. Damaged chunks are recorded, so that the next
 * backup uploads them again if the cluster still has them.
 */
import { EMPTY, failure, SkeinError } from '../../platform/base/index.ts'
import type { PackPointer } from '../../objects/metadata/index.ts'
import { blocksOf, chunksOf, getChunk, getPackBlocks, type SavedChunk } from './chunks.ts'
import { shownName } from './restore.ts'
import { mergeObjects, blobsOf, LOST_CONTENT } from './saved-objects.ts'
import { forEach, isDamage, type BackupContext } from './context.ts'
import { DAMAGED } from './inventory.ts'
import { listSnapshots, noSuchSnapshot, readManifests } from './manifest.ts'
import { getPiece, pieceName } from './pieces.ts'

export type Damage = {
  readonly moment: string
  /** What is damaged: an object (`BUCKET/KEY`), a space, or the object listing. */
  readonly what: string
  readonly reason: string
}

export type CheckReport = {
  readonly moments: readonly string[]
  readonly chunks: number
  readonly damage: readonly Damage[]
  /** Why the list of damaged data could not be written to the backup directory or bucket, which may be read-only. */
  readonly notRecorded?: string
}

const MAX_CONCURRENT = 4

/** Verifies all backup snapshots, or only the one named by `only`. Rejects with `not-found` if there is none. */
export async function checkTarget(context: BackupContext, only?: string): Promise<CheckReport> {
  const snapshots = (await readManifests(context)).filter(({ name }) => only === undefined || name === only)
  if (snapshots.length === 0) throw only === undefined ? new SkeinError(NO_BACKUP) : noSuchSnapshot(only)
  const damage: Damage[] = []
  /**
   * Verification results by stored file name (undefined if intact), cached because snapshots share most of their data.
   */
  const verdicts = new Map<string, Promise<string | undefined>>()
  const toRecord = new Set<string>()
  let chunks = 0
  const verify = async (name: string, read: () => Promise<unknown>): Promise<string | undefined> => {
    // The objects of one pack ask for it at the same time.
    const verdict =
      verdicts.get(name) ??
      read().then(
        () => undefined,
        (error: unknown) => {
          if (isDamage(error)) toRecord.add(name)
          return reasonOf(error)
        },
      )
    verdicts.set(name, verdict)
    return verdict
  }
  const verifyChunk = async (chunk: SavedChunk): Promise<string | undefined> => {
    if (!verdicts.has(chunk.name)) chunks++
    return verify(chunk.name, () => getChunk(context, chunk))
  }
  /** Which blocks of each damaged pack are intact. */
  const intactBlocks = new Map<string, Promise<readonly boolean[]>>()
  const isSpared = async (pointer: PackPointer): Promise<boolean> => {
    const { pack } = pointer
    const reading =
      intactBlocks.get(pack.id) ??
      getPackBlocks(context, pack).then(({ blocks }) => blocks.map(({ length }) => length > 0))
    intactBlocks.set(pack.id, reading)
    // The chunk's verdict has the error.
    const isIntact = await reading.catch((): readonly boolean[] => [])
    return blocksOf(pointer).every((number) => isIntact[number] === true)
  }
  const verifyPieces = async (snapshot: string, subject: string, ids: readonly string[]): Promise<void> => {
    for (const id of ids) {
      const reason = await verify(pieceName(id), () => getPiece(context, id))
      if (reason !== undefined) damage.push({ moment: snapshot, what: subject, reason })
    }
  }
  for (const { name: snapshot, manifest, problem } of snapshots) {
    try {
      if (problem !== undefined) throw problem
      const { spaces, files } = manifest
      for (const { name, pieces } of spaces) await verifyPieces(snapshot, `the space ${name}`, pieces)
      const listings = files?.listings ?? []
      await verifyPieces(snapshot, 'the object metadata', Array.from(new Set(listings.flat().map(({ id }) => id))))
      // Verify the content of every object in the snapshot's listing. Damaged parts of the listing were reported above.
      await forEach(
        mergeObjects(context, files ?? { listings }, '', () => {}),
        MAX_CONCURRENT,
        async ({ name, content }) => {
          if (content === undefined) damage.push({ moment: snapshot, what: shownName(name), reason: LOST_CONTENT })
          if (content === undefined || 'value' in content) return
          const blobs = 'packed' in content ? [content.packed.pack] : blobsOf(content.list)
          for (const chunk of blobs.flatMap(chunksOf)) {
            const reason = await verifyChunk(chunk)
            if (reason === undefined || ('packed' in content && (await isSpared(content.packed)))) continue
            damage.push({ moment: snapshot, what: shownName(name), reason })
          }
        },
      )
    } catch (error) {
      damage.push({ moment: snapshot, what: 'the snapshot', reason: reasonOf(error) })
    }
  }
  const snapshotNames = snapshots.map(({ name }) => name)
  if (damage.length === 0) return { moments: snapshotNames, chunks, damage }
  // Ignore damage in snapshots that no longer exist: verification takes no lock, so a concurrent prune may have deleted
  // them.
  const remaining = new Set(await listSnapshots(context))
  const confirmed = damage.filter(({ moment }) => remaining.has(moment))
  if (!snapshotNames.some((name) => remaining.has(name))) throw noSuchSnapshot(snapshotNames.join(', '))
  const notRecorded = confirmed.length === 0 ? undefined : await record(context, toRecord)
  return {
    moments: snapshotNames.filter((name) => remaining.has(name)),
    chunks,
    damage: confirmed,
    ...(notRecorded !== undefined && { notRecorded }),
  }
}

/**
 * Marks stored files as damaged, so that the next backup uploads them again. Resolves with the error message on
 * failure.
 */
async function record({ target }: BackupContext, names: ReadonlySet<string>): Promise<string | undefined> {
  try {
    await forEach(names, MAX_CONCURRENT, async (name) => void (await target.put(DAMAGED + name, EMPTY)))
    return undefined
  } catch (error) {
    if (!(error instanceof SkeinError)) throw error
    return error.message
  }
}

const NO_BACKUP = {
  ...failure('not-found', 'there is no completed backup to check'),
  hint: 'skein backup create TARGET creates one.',
} as const

/**
 * Returns the message of an error that concerns one stored file. Rethrows others, such as an outage, to abort
 * verification.
 */
function reasonOf(error: unknown): string {
  if (error instanceof SkeinError && ['backup-damaged', 'data-newer', 'permission-denied'].includes(error.code))
    return error.message
  throw error
}

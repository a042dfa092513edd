/** Proves that a data directory is the one that writes an archive, and makes this process its owner. */
import type { ArchiveSource } from '../../cluster/member/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { ArchiveState } from '../../protocol/wire/index.ts'
import { levelOfFiles, type Image } from './image.ts'
import { logKey, withWriter, type LocalState, type LocalStateFile } from './local-state.ts'
import { isRegistered, registerMember, requireFencing, useMark } from './mark.ts'
import { receiptFor } from './receipt.ts'
import { ADOPT_HINT } from './record-log.ts'
import { chunkOf, NO_CONTENT, refuseWriter, type Head, type ImageName, type ServerArchive } from './server-archive.ts'
import { resultOf, stopwatch } from './waits.ts'

/** The codes with which `connect` refuses for good. */
export const REFUSALS: readonly string[] = ['data-mismatch', 'data-newer', 'invalid-request', 'wrong-instance']

const NO_RECORD: Head = {
  number: 0,
  checksum: 0,
  state: {
    owner: '',
    isClosed: true,
    isAlone: false,
    atMs: 0,
    logs: [],
    revision: 0,
    lastBreak: 1,
    lastHoles: 0,
    replayBytes: 0,
  },
}

export type ConnectRequest = {
  readonly archive: ServerArchive
  readonly source: ArchiveSource
  readonly local: LocalStateFile
  readonly id: string
  readonly store: string
  readonly isAlone: () => boolean
}

export type Connection = {
  readonly head: Head
  readonly sinceHeadMs: () => number
  readonly images: readonly ImageName[]
  /** Whether the last owner stopped cleanly. */
  readonly wasClosed: boolean
  /** Whether the directory has written an archive before, and this target had none. */
  readonly hasLostArchive: boolean
}

/** Ends with an empty record, after which no request of an earlier process can take effect. */
export async function connect({ archive, source, local, id, store, isAlone }: ConnectRequest): Promise<Connection> {
  const { files } = archive
  await requireFencing(files)
  const hasLostArchive = (await useMark(archive, store, isAlone())) === 'created' && local.current.writers.length > 0
  if (!(await isRegistered(archive))) {
    // Whatever has deleted the registration may have deleted chunks, and the next start would not know of it.
    if (local.current.writers.length > 0) await local.change({ needsBreak: true })
    await registerMember(archive)
  }
  if (source.identity().isArchived !== true) await resultOf<void>((done) => source.setArchived(true, done))
  for (;;) {
    const images = await archive.images()
    const found = await archive.head(images)
    if (found !== undefined) requireOwner(found.state, local.current, files.of.location)
    const before = found ?? NO_RECORD
    await local.change({ store, writers: withWriter(local.current, before.state.owner, id) })
    const sinceHeadMs = stopwatch(files.world)
    const state = { ...before.state, owner: id, isClosed: false, isAlone: (found?.state.isAlone ?? true) && isAlone() }
    // The last process may have ended between the image and its receipt.
    const image = images.find(({ number }) => number >= state.lastBreak)
    const record = { ...NO_CONTENT, type: 'data', writer: id, state, files: image && receiptFor(image) } as const
    const head = await (found === undefined ? archive.append(before, record) : archive.appendFirst(before, record))
    if (head.writer !== id || (await archive.isStray(head))) continue
    return { head, sinceHeadMs, images, wasClosed: before.state.isClosed, hasLostArchive }
  }
}

function requireOwner({ owner, logs }: ArchiveState, { writers }: LocalState, location: string): void {
  const left = writers.find((writer) => writer.id === owner)?.left
  if (left === undefined)
    refuseWriter(
      'wrong-instance',
      `another data directory writes the archive in ${location}: this one is a copy, or was replaced`,
      ADOPT_HINT,
    )
  if (logs.some((log) => (left[logKey(log)] ?? log.index) < log.index))
    refuseWriter(
      'wrong-instance',
      `the archive in ${location} is ahead of this data directory, which is a copy or was rolled back`,
      ADOPT_HINT,
    )
}

export type Inheritance = {
  /** Undefined if there is no image, or it is damaged. */
  readonly image: Image | undefined
  /** The labels of the local chunks that need no upload. */
  readonly uploaded: Map<string, number>
}

/**
 * Reads what earlier processes have uploaded. Older chunks that the newest image lacks may be pruned at any time.
 * `mayLackChunks` lists all chunks, instead of trusting that image's inventory.
 */
export async function readInheritance(
  archive: ServerArchive,
  newest: ImageName | undefined,
  isLocal: (path: string) => boolean,
  mayLackChunks: boolean,
): Promise<Inheritance> {
  const uploaded = new Map<string, number>()
  const firstLater = (newest?.number ?? 0) + 1
  let inventory = new Map<string, number>()
  let image: Image | undefined
  try {
    const manifest = newest && (await archive.manifest(newest))
    inventory = await archive.inventory(manifest?.inventory ?? [])
    image = newest &&
      manifest && {
        ...newest,
        sizeBytes: manifest.sizeBytes,
        replayBytes: manifest.state.replayBytes,
        level: levelOfFiles(archive.files.world, manifest.files),
      }
  } catch (error) {
    if (!(error instanceof SkeinError) || error.code !== 'backup-damaged') throw error
  }
  if (!mayLackChunks) for (const [path, label] of inventory) if (isLocal(path)) uploaded.set(path, label)
  for (const listed of await archive.list('chunks', mayLackChunks ? 0 : firstLater)) {
    const { path, label } = chunkOf(listed)
    if (isLocal(path) && (label >= firstLater || inventory.get(path) === label)) uploaded.set(path, label)
  }
  return { image, uploaded }
}

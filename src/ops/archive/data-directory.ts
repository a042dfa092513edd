/** Tells an empty data directory from one with data, and empties one that a restore has begun to fill. */
import { IDENTITY_FILE, reserveIdentity, RESTORING_IDENTITY } from '../../cluster/member/index.ts'
import { refuse, text } from '../../platform/base/index.ts'
import type { DirectoryLock, World } from '../../platform/world/index.ts'
import { chunkDirectory, listChunks, listNames } from './local-chunks.ts'
import { readLocalState, STATE_FILE } from './local-state.ts'
import { METADATA_FILES } from './record-sender.ts'
import { resultOf, unlessMissing } from './waits.ts'

const STORES: readonly string[] = ['log', 'engine']
/** The identity of a copy that is not ready to be started. */
const PENDING_IDENTITY = 'identity.pending'
/** What an earlier server or attempt may have left beside them. */
const SERVER_FILES: readonly string[] = ['copies.json', 'incarnation', 'lineage', PENDING_IDENTITY, ...METADATA_FILES]
const MAX_IDENTITY_BYTES = 256 * 1024 * 1024

/** `half-restored`: a restore from an archive was interrupted, and no server has run since. */
export type Content = 'empty' | 'half-restored' | 'data'

export async function readIdentityFile({ disk }: World, directory: string): Promise<Uint8Array | undefined> {
  const path = `${directory}/${IDENTITY_FILE}`
  return resultOf<Uint8Array>((done) => disk.readWhole(path, MAX_IDENTITY_BYTES, done)).catch(unlessMissing)
}

export async function contentOf(world: World, directory: string): Promise<Content> {
  const identity = await readIdentityFile(world, directory)
  if (identity === undefined) {
    for (const name of STORES) if ((await listNames(world, `${directory}/${name}`)).length > 0) return 'data'
    return 'empty'
  }
  const isPlaceholder = text(identity).startsWith(RESTORING_IDENTITY)
  return isPlaceholder && (await readLocalState(world, directory)) !== undefined ? 'half-restored' : 'data'
}

export async function withLock<T>(world: World, directory: string, use: () => Promise<T>): Promise<T> {
  await resultOf((done) => world.disk.makeDirectory(directory, done))
  const lock = await resultOf<DirectoryLock>((done) => world.disk.lock(directory, done))
  try {
    return await use()
  } finally {
    lock.release()
  }
}

/** A World in which the directory has its pending identity. Everywhere else it stays half-restored. */
export function withPendingIdentity(world: World, directory: string): World {
  const { disk } = world
  const redirect = (path: string): string =>
    path === `${directory}/${IDENTITY_FILE}` ? `${directory}/${PENDING_IDENTITY}` : path
  return {
    ...world,
    disk: {
      ...disk,
      readWhole: (path, limitBytes, done) => disk.readWhole(redirect(path), limitBytes, done),
      replace: (path, parts, done) => disk.replace(redirect(path), parts, done),
    },
  }
}

/** Throws `already-exists` unless the directory is empty, or has what an interrupted restore of any kind has left. */
export async function requireNoStore(world: World, directory: string): Promise<void> {
  const identity = await readIdentityFile(world, directory)
  const isUnfinished = identity !== undefined && text(identity).startsWith(RESTORING_IDENTITY)
  if (!isUnfinished && (await contentOf(world, directory)) === 'data')
    refuse('already-exists', `cannot restore: ${directory} has data`, 'Name an empty directory.')
}

/** Empties a directory without a store, and keeps servers from starting on it until `completeCopy`. */
export async function beginCopy(world: World, directory: string): Promise<void> {
  await withLock(world, directory, async () => {
    await requireNoStore(world, directory)
    if ((await readIdentityFile(world, directory)) !== undefined) await removeRestored(world, directory)
    await resultOf<void>((done) => reserveIdentity(world, directory, done))
  })
}

/** Lets servers start on a copy that was restored with `isPending`. */
export async function completeCopy(world: World, directory: string): Promise<void> {
  const { disk } = world
  await withLock(world, directory, async () => {
    await resultOf((done) => disk.rename(`${directory}/${PENDING_IDENTITY}`, `${directory}/${IDENTITY_FILE}`, done))
    await resultOf((done) => disk.syncDirectory(directory, done))
  })
}

export async function removeFiles({ disk }: World, directory: string, names: readonly string[]): Promise<void> {
  for (const name of names) await resultOf((done) => disk.remove(`${directory}/${name}`, done)).catch(unlessMissing)
}

async function removeDurably(world: World, directory: string, names: readonly string[]): Promise<void> {
  await removeFiles(world, directory, names)
  await resultOf((done) => world.disk.syncDirectory(directory, done)).catch(unlessMissing)
}

/** Call it only for a directory that has no `data`. The chunks stay, since the next attempt can use them. */
export async function removeStores(world: World, directory: string, keepsEngine: boolean = false): Promise<void> {
  for (const name of keepsEngine ? ['log'] : STORES)
    await removeDurably(world, `${directory}/${name}`, await listNames(world, `${directory}/${name}`))
  await removeDurably(world, directory, SERVER_FILES)
}

/** Undoes a half-finished restore. The placeholder goes last, so that an interrupted call leaves it half-restored. */
export async function removeRestored(world: World, directory: string): Promise<void> {
  await removeStores(world, directory)
  await removeFiles(world, chunkDirectory(directory), await listChunks(world, directory))
  await removeDurably(world, directory, [IDENTITY_FILE])
  await removeDurably(world, directory, [STATE_FILE])
}

/** Makes temporary copies of data directories for a rescue backup, with their logs committed. It only reads the originals. */
import { constants, existsSync, readdirSync, statSync } from 'node:fs'
import { chmod, copyFile, mkdir } from 'node:fs/promises'
import { join } from 'node:path'
import { amendLogs, planReplay, readIdentity, saveIdentity } from '../../../cluster/member/index.ts'
import type { Identity, StoredLogs } from '../../../cluster/member/index.ts'
import { failure, refuse, SkeinError, type Done } from '../../../platform/base/index.ts'
import { LOST_AND_FOUND, type World } from '../../../platform/world/index.ts'
import { withTemporaryDirectory } from '../index.ts'
import { claimScratchPrefix } from './scratch-directory.ts'

/** These must be of one moment. `lineage` is left out, because it may forbid a start. */
const STATE: readonly string[] = ['identity.json', 'copies.json', 'metadata', 'metadata-delta', 'engine', 'log']
const BLOBS = 'files'

export type DirectoryCopy = {
  readonly original: string
  readonly dataDirectory: string
  readonly name: string
  readonly engine: 'lmdb' | 'memory'
}

const resultOf = async <T>(call: (done: Done<T>) => void): Promise<T> =>
  new Promise((resolve, reject) =>
    call((result) => (result.ok ? resolve(result.value) : reject(new SkeinError(result.error)))),
  )

export async function withDirectoryCopies<T>(
  world: World,
  originals: readonly string[],
  use: (copies: readonly DirectoryCopy[]) => Promise<T>,
): Promise<T> {
  const identities = await Promise.all(originals.map(async (original) => identityIn(world, original)))
  if (new Set(identities.map(({ cluster }) => cluster)).size > 1)
    refuse(
      'wrong-cluster',
      'cannot back up: the directories belong to different clusters',
      'Name those of one cluster.',
    )
  return withTemporaryDirectory(claimScratchPrefix(), async (scratch) => {
    const copies = new Map<DirectoryCopy, StoredLogs>()
    for (const [number, original] of originals.entries()) {
      const copy = await copyDirectory(world, original, join(scratch, `${number + 1}`))
      const logs = resultOf<StoredLogs>((done) => amendLogs(world, copy.dataDirectory, [], done))
      copies.set(copy, await logs.catch((error: unknown) => blameOriginal(copy, error)))
    }
    for (const [{ dataDirectory }, logs] of copies)
      await resultOf((done) => amendLogs(world, dataDirectory, planReplay(logs, [...copies.values()]), done))
    return use([...copies.keys()])
  })
}

/** Rethrows an error about a copy with the path that the operator knows. */
export function blameOriginal({ original, dataDirectory }: DirectoryCopy, error: unknown): never {
  if (!(error instanceof SkeinError) || error.code === 'disk-full') throw error
  const message = `cannot read ${original}: ${error.message.replaceAll(dataDirectory, original)}`
  throw new SkeinError({ ...failure(error.code, message, { directory: original }), hint: 'Leave that directory out.' })
}

async function identityIn(world: World, directory: string): Promise<Identity> {
  const identity = await resultOf<Identity | undefined>((done) => readIdentity(world, directory, done))
  return (
    identity ??
    refuse('not-found', `${directory} is no data directory of a server`, 'Name the directory that has identity.json.')
  )
}

async function copyDirectory(world: World, original: string, dataDirectory: string): Promise<DirectoryCopy> {
  // Taking the directory's lock would write to it.
  const stamp = (): string => STATE.map((name) => stampOf(join(original, name))).join()
  const before = stamp()
  await mkdir(dataDirectory)
  for (const name of [...STATE, BLOBS])
    if (existsSync(join(original, name))) await copyTree(join(original, name), join(dataDirectory, name))
  if (stamp() !== before) refuse('data-in-use', `${original} has changed while it was read`, 'Stop its server first.')
  const identity = await identityIn(world, dataDirectory)
  await resultOf<void>((done) =>
    saveIdentity(world, dataDirectory, { ...identity, removed: false, lostDisk: false }, done),
  )
  const engine = join(dataDirectory, 'engine')
  const isLmdb = existsSync(engine) && readdirSync(engine).some((name) => name.endsWith('.mdb'))
  return { original, dataDirectory, name: identity.name, engine: isLmdb ? 'lmdb' : 'memory' }
}

function stampOf(path: string): string {
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats?.isDirectory() !== true) return `${path} ${stats?.size} ${stats?.mtimeMs}`
  return readdirSync(path)
    .map((name) => stampOf(join(path, name)))
    .join()
}

/** Follows symbolic links, through which the copy's server would otherwise write to the original. */
async function copyTree(from: string, to: string): Promise<void> {
  const stats = statSync(from)
  if (stats.isFile()) {
    await copyFile(from, to, constants.COPYFILE_FICLONE)
    await chmod(to, 0o600)
  } else if (stats.isDirectory()) {
    await mkdir(to)
    for (const name of readdirSync(from)) if (name !== LOST_AND_FOUND) await copyTree(join(from, name), join(to, name))
  }
}

/**
 * The sockets by which processes share a data directory. They are in the file system, so they reach other containers on
 * the same volume, and in a folder that only its owner may enter.
 *
 * The folder has a lock of its own, the claim. It spares the other processes a thread that would only fail on the
 * directory lock, and tells a server that is still starting from one that will never offer the sockets.
 */
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { failure, SkeinError } from '../../base/index.ts'
import type { Place, SharedDirectory } from '../index.ts'
import { diskFailure, errnoOf } from './failures.ts'
import { keepOwner } from './file-owner.ts'
import { heldElsewhere, isHeldElsewhere } from './lock-heartbeat.ts'
import { accepts, listen, lockBySocket, remove, shortPath } from './lock-socket.ts'
import { onNetwork, SOCKET_FOLDER, socketWeakness } from './lock.ts'
import { time } from './time.ts'

const REMOVAL_POLL_MS = 2_000
const STATUS_TIMEOUT_MS = 10_000
const STANDBY = 'standby-'
const SAME_USER = 'Run every process that opens this `dataDirectory` as the user who owns it.'
const GUEST = 'guest'
const SERVER_SOCKETS = ['clients', 'status', GUEST] as const

/** `directory` must exist. Rejects if its lock has a weakness. */
export async function openSharedDirectory(directory: string, { network }: Place): Promise<SharedDirectory> {
  if (network !== undefined) throw weakLock(onNetwork(directory, network))
  const folder = join(directory, SOCKET_FOLDER)
  const fail = (error: unknown): never => {
    throw lockError(directory, error)
  }
  const owner = await otherOwnerOf(directory)
  const { path, close } = await openFolder(folder).catch(fail)
  const { ino } = await fs.promises.stat(folder).catch(fail)
  let poll: NodeJS.Timeout | undefined
  return {
    sockets: { clients: `unix:${path}/clients`, status: `unix:${path}/status` },
    async claim(isApplication) {
      // The claim would look abandoned, and its holder's sockets stale.
      if (await isHeldElsewhere(folder).catch(fail)) throw new SkeinError(heldElsewhere(directory))
      if (owner === undefined || isApplication) return claim(path).catch(fail)
      const message = `the server of ${directory} is not running, and belongs to the user ${owner}`
      throw new SkeinError({ ...failure('permission-denied', message), hint: SAME_USER })
    },
    standBy: async () => standBy(path).catch(fail),
    hasStandby: async () => sweepStandbys(path).catch(fail),
    offerServer: async (yieldServer) => offerServer(path, yieldServer).catch(fail),
    requestServer: async (signal) => requestServer(path, signal),
    onRemoved(listener) {
      const check = (error: Error | null, stats: fs.Stats): void => {
        const isRemoved = error === null ? stats.ino !== ino : errnoOf(error) === 'ENOENT'
        if (poll === undefined) return
        if (isRemoved) listener()
        else poll.refresh()
      }
      poll = time()
        .setTimeout(() => fs.stat(folder, check), REMOVAL_POLL_MS)
        .unref()
    },
    close() {
      time().clearTimeout(poll)
      poll = undefined
      close()
    },
  }
}

/** The `HOST:PORT` of the server that `Skein.open` runs on `directory`, or undefined if none is running. */
export async function servedAddressOf(directory: string): Promise<string | undefined> {
  const folder = join(directory, SOCKET_FOLDER)
  const fail = (error: unknown): undefined => {
    if (['ENOENT', 'ECONNREFUSED', 'ECONNRESET'].includes(errnoOf(error))) return undefined
    throw lockError(directory, error)
  }
  const short = await shortenFolder(folder).catch(fail)
  if (short === undefined) return undefined
  const socket = net.connect({ path: join(short.path, 'status') }).setEncoding('utf8')
  socket.setTimeout(STATUS_TIMEOUT_MS, () =>
    socket.destroy(Object.assign(new Error('its server does not respond'), { code: 'ETIMEDOUT' })),
  )
  try {
    socket.write('\n')
    let line = ''
    for await (const text of socket)
      if ((line += text).endsWith('\n')) return (JSON.parse(line) as { address: string }).address
    return undefined
  } catch (error) {
    return fail(error)
  } finally {
    socket.destroy()
    short.close()
  }
}

/** The user id of the store's owner, if that is not this process's. */
async function otherOwnerOf(directory: string): Promise<number | undefined> {
  const stats = await fs.promises.stat(join(directory, 'identity.json')).catch(() => undefined)
  return stats?.uid === process.geteuid?.() ? undefined : stats?.uid
}

/** A path that is short enough for sockets, and valid until `close`. */
type ShortPath = { readonly path: string; readonly close: () => void }

async function openFolder(folder: string): Promise<ShortPath> {
  await fs.promises.mkdir(folder, { recursive: true, mode: 0o700 })
  keepOwner(folder)
  // A copy of the directory, or Kubernetes' fsGroup, may have widened the mode.
  await fs.promises.chmod(folder, 0o700)
  return shortenFolder(folder)
}

async function shortenFolder(folder: string): Promise<ShortPath> {
  const fd = fs.openSync(folder, 'r')
  try {
    return { path: shortPath(folder, fd), close: () => fs.closeSync(fd) }
  } catch {
    fs.closeSync(fd)
    // macOS has no /proc.
    const links = await fs.promises.mkdtemp(join(tmpdir(), 'skein-'))
    await fs.promises.symlink(resolve(folder), join(links, 'd'))
    return { path: join(links, 'd'), close: () => fs.rmSync(links, { recursive: true, force: true }) }
  }
}

async function claim(folder: string): Promise<(() => void) | undefined> {
  const lock = await lockBySocket(folder)
  if (lock === undefined) return undefined
  try {
    // A server that crashed has left them behind.
    for (const name of SERVER_SOCKETS) await remove(join(folder, name))
    return lock.release
  } catch (error) {
    lock.release()
    throw error
  }
}

async function standBy(folder: string): Promise<() => void> {
  await sweepStandbys(folder)
  const socket = await listen(join(folder, `${STANDBY}${randomBytes(6).toString('hex')}`))
  return () => void socket.close()
}

/** A connection is the request, and its end the response. */
async function offerServer(folder: string, yieldServer: () => Promise<void>): Promise<() => void> {
  const server = await listen(join(folder, GUEST), (socket) => {
    socket.on('error', () => undefined)
    void yieldServer().then(() => socket.destroy())
  })
  return () => void server.close()
}

async function requestServer(folder: string, signal: AbortSignal): Promise<void> {
  const socket = net.connect({ path: join(folder, GUEST), signal })
  return new Promise((done) => void socket.on('error', () => undefined).once('close', () => done()))
}

/** Removes the sockets of standbys that have crashed, and returns whether any is left. */
async function sweepStandbys(folder: string): Promise<boolean> {
  let isAnyAlive = false
  for (const name of await fs.promises.readdir(folder)) {
    if (!name.startsWith(STANDBY)) continue
    if (await accepts(join(folder, name))) isAnyAlive = true
    else await remove(join(folder, name))
  }
  return isAnyAlive
}

function lockError(directory: string, error: unknown): SkeinError {
  const { syscall } = error as NodeJS.ErrnoException
  const weakness = syscall === 'chmod' ? undefined : socketWeakness(directory, error)
  if (weakness !== undefined) return weakLock(weakness)
  const cause = diskFailure('lock', directory, error)
  if (cause.code !== 'permission-denied') return new SkeinError(cause)
  return new SkeinError({
    ...cause,
    hint: SAME_USER,
  })
}

function weakLock(weakness: string): SkeinError {
  const hint =
    'Use a local disk. If only one process ever opens the directory, also in a deploy, set `singleProcess: true`.'
  return new SkeinError({ ...failure('invalid-request', weakness), hint })
}

/**
 * A directory lock in the file system itself, so it also excludes other containers and network namespaces. It needs no
 * native module and is released however its process exits.
 *
 * The holder listens on a Unix socket named `LOCK.N`. The kernel accepts connections to it while the holder lives, even
 * if paused, and refuses them afterwards. To acquire the lock:
 *   1. Find the highest N. If `LOCK.N` accepts a connection, the directory is in use.
 *   2. Listen under a random name and hard-link it to `LOCK.N+1`. Only one process can, and it already listens.
 *   3. List again. If a higher number exists, withdraw and retry. Otherwise the lock is held.
 *
 * Mutual exclusion: only a process refused by `LOCK.N` creates `LOCK.N+1`. One paused between steps 1 and 2 may link a
 * lower, since deleted name, but sees the higher one in step 3, because the highest name is never deleted. Numbers only
 * grow, so there is no ABA problem.
 *
 * A crash leaves a socket that refuses connections, as the next process expects. A release leaves an empty file, which
 * refuses them too, because programs that copy or bundle a directory fail on a socket. The name just below the holder's is kept
 * too, so a non-atomic listing misses the highest only if the lock changes hands twice during it. Nothing needs to be
 * durable.
 *
 * Limits: it does not exclude other machines on a network file system, and deleting a held `LOCK.N` breaks the lock.
 */
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import net from 'node:net'
import { dirname, join } from 'node:path'
import { errnoOf } from './failures.ts'
import { keepOwner } from './file-owner.ts'

export type SocketLock = { readonly release: () => void }

const NUMBERED = /^LOCK\.(\d{1,15})$/
const TEMPORARY = /^LOCK-[0-9a-f]{16}$/
/** The longest Unix socket path that all systems allow; Linux allows four bytes more. */
const MAX_SOCKET_PATH_BYTES = 103
/**
 * Maximum attempts to take the directory lock. Each retry means that another process took it, or exited, in between.
 */
const MAX_ATTEMPTS = 100

export function isNameOfLock(name: string): boolean {
  return NUMBERED.test(name) || TEMPORARY.test(name)
}

/**
 * Locks `directory`; undefined if another process holds the lock. Rejects with the system's error if the file system
 * does not support it.
 */
export async function lockBySocket(directory: string): Promise<SocketLock | undefined> {
  const opened = await fs.promises.open(directory, fs.constants.O_RDONLY)
  try {
    const reachable = shortPath(directory, opened.fd)
    const toSocket = (name: string): string => join(reachable, name)
    for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
      const highest = await highestIn(directory)
      const isHeld = highest > 0 && (await accepts(toSocket(numbered(highest))))
      if (isHeld) return undefined
      const lock = await claim(directory, highest + 1, toSocket)
      if (lock !== undefined) return lock
    }
    return undefined
  } finally {
    await opened.close()
  }
}

/**
 * Returns a path of the directory that is short enough for the address of a socket in it. `fd` is an open descriptor of
 * the directory.
 */
export function shortPath(directory: string, fd: number): string {
  if (Buffer.byteLength(join(directory, temporaryName())) <= MAX_SOCKET_PATH_BYTES) return directory
  if (fs.existsSync(`/proc/self/fd/${fd}`)) return `/proc/self/fd/${fd}`
  throw Object.assign(new Error('the path is too long for a socket'), { code: 'ENAMETOOLONG' })
}

/** Links a listening socket to `LOCK.<number>` and checks that it is the highest. Undefined if another process won. */
async function claim(
  directory: string,
  number: number,
  toSocket: (name: string) => string,
): Promise<SocketLock | undefined> {
  const randomName = temporaryName()
  const own = join(directory, numbered(number))
  const socket = await listen(toSocket(randomName))
  let isHolder = false
  try {
    const isLinked = await unless(['EEXIST', 'ENOENT'], fs.promises.link(join(directory, randomName), own))
    await remove(join(directory, randomName))
    if (!isLinked) return undefined
    isHolder = (await highestIn(directory)) === number
    if (!isHolder) await remove(own)
  } finally {
    if (!isHolder) socket.close()
  }
  if (!isHolder) return undefined
  await sweep(directory, number, toSocket)
  const [ownId, previous] = [socketIdOf(own), join(directory, numbered(number - 1))]
  if (socketIdOf(previous) !== undefined) replaceByFile(previous)
  return {
    release() {
      // The directory may have been replaced by one that another process has locked.
      if (ownId !== undefined && socketIdOf(own) === ownId) replaceByFile(own)
      socket.close()
    },
  }
}

/** Undefined unless there is a socket. */
function socketIdOf(path: string): number | undefined {
  try {
    const stats = fs.lstatSync(path)
    return stats.isSocket() ? stats.ino : undefined
  } catch {
    return undefined
  }
}

/** Atomically, because the name must never be missing. */
function replaceByFile(path: string): void {
  const file = join(dirname(path), temporaryName())
  try {
    fs.writeFileSync(file, '', { flag: 'wx', mode: 0o600 })
    keepOwner(file)
    fs.renameSync(file, path)
  } catch {
    // As on a full disk. The socket stays, as after a crash, and the next holder sweeps the file.
  }
}

/** Deletes lock sockets left by earlier holders and interrupted attempts. If that fails, the next holder does it. */
async function sweep(directory: string, own: number, toSocket: (name: string) => string): Promise<void> {
  for (const name of await fs.promises.readdir(directory).catch(() => [])) {
    // This may delete a temporary lock socket that is not listening yet. Its process then retries with another name.
    const isReleased = TEMPORARY.test(name)
      ? !(await accepts(toSocket(name)).catch(() => true))
      : NUMBERED.test(name) && numberOf(name) < own - 1
    if (isReleased) await remove(join(directory, name)).catch(() => undefined)
  }
}

function temporaryName(): string {
  return `LOCK-${randomBytes(8).toString('hex')}`
}

function numbered(number: number): string {
  return `LOCK.${number}`
}

/** Returns the N of a file name `LOCK.N`, or 0 for other names. */
function numberOf(name: string): number {
  return Number(NUMBERED.exec(name)?.[1] ?? 0)
}

async function highestIn(directory: string): Promise<number> {
  return Math.max(0, ...(await fs.promises.readdir(directory)).map(numberOf))
}

export async function remove(path: string): Promise<void> {
  await unless(['ENOENT'], fs.promises.unlink(path))
}

/** Returns true if the operation succeeds, and false if it fails with one of the expected errors. */
async function unless(expected: readonly string[], operation: Promise<unknown>): Promise<boolean> {
  try {
    await operation
    return true
  } catch (error) {
    if (expected.includes(errnoOf(error))) return false
    throw error
  }
}

export function listen(
  path: string,
  accept: (socket: net.Socket) => void = (socket) => socket.destroy(),
): Promise<net.Server> {
  return new Promise((resolve, reject) => {
    const server = net.createServer(accept)
    server.once('error', reject)
    // Without `exclusive` the workers of a node:cluster would share one socket, and each would believe it has the lock.
    server.listen({ path, exclusive: true }, () => {
      server.off('error', reject)
      server.unref()
      keepOwner(path)
      resolve(server)
    })
  })
}

/** Tells whether a process listens on the socket. */
export function accepts(path: string): Promise<boolean> {
  return new Promise((resolve, reject) => {
    const socket = net.connect({ path })
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.on('error', (error) => {
      const errno = errnoOf(error)
      // EAGAIN: the lock holder is alive but paused, and its accept backlog is full.
      if (errno === 'EAGAIN') resolve(true)
      // ECONNRESET: the lock holder exited while this connection was in its accept backlog.
      else if (errno === 'ECONNRESET') resolve(accepts(path))
      // A copy of the directory may contain an ordinary file instead of the socket, for which macOS returns ENOTSOCK.
      else if (['ECONNREFUSED', 'ENOENT', 'ENOTSOCK'].includes(errno)) resolve(false)
      else reject(error)
    })
  })
}

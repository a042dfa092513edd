/**
 * The data directory lock, made of two locks that are both released on process exit: that of older versions, which
 * covers this machine or container, then one in the file system, which also covers other containers. Where
 * that may not suffice, a heartbeat covers other mounts.
 */
import fs from 'node:fs'
import { join } from 'node:path'
import { err, ok, type Result } from '../../base/index.ts'
import type { DirectoryLock } from '../index.ts'
import { diskFailure, errnoOf } from './failures.ts'
import { keepOwner } from './file-owner.ts'
import { placeOf } from './file-systems.ts'
import { heldElsewhere, isHeldElsewhere, startHeartbeat } from './lock-heartbeat.ts'
import { isNameOfLock, lockBySocket } from './lock-socket.ts'
import { describeSelf, ownerFile, readOwner, usedByContainer } from './lock-owner.ts'
import { lockByAbstractName, lockByFile } from './lock-process.ts'
import { platformProblem } from './platform.ts'

/** Errors of file systems that do not support sockets or links, and of a path that is too long for a socket. */
const UNSUPPORTED: readonly string[] = ['ENOTSUP', 'EOPNOTSUPP', 'EPERM', 'ENOSYS', 'EINVAL', 'ENAMETOOLONG']

/** The sockets of the processes that share a directory (`shared-directory.ts`). */
export const SOCKET_FOLDER = 'LOCK.d'

/** Tells whether a file in a locked directory belongs to the lock. */
export function isLockFile(name: string): boolean {
  return name === 'LOCK' || name === SOCKET_FOLDER || isNameOfLock(name)
}

/** `onLost` is called if a server on another mount has taken the lock. Its holder must then stop writing. */
export async function takeLock(path: string, onLost: () => void = () => {}): Promise<Result<DirectoryLock>> {
  const problem = platformProblem()
  if (problem !== undefined) return err(problem)
  const first = await (process.platform === 'linux' ? lockByAbstractName(path) : lockByFile(path))
  if (!first.ok) return first
  const second = await lockInFileSystem(path, onLost)
  if (!second.ok) {
    first.value.release()
    return second
  }
  const { release } = second.value
  return ok({
    ...second.value,
    release() {
      release()
      first.value.release()
    },
  })
}

async function lockInFileSystem(path: string, onLost: () => void): Promise<Result<DirectoryLock>> {
  const folder = join(path, SOCKET_FOLDER)
  const releases: (() => void)[] = []
  const release = (): void => releases.splice(0).forEach((one) => one())
  try {
    const { isLocal, network } = await placeOf(path)
    // First, because the socket lock would delete that holder's sockets.
    if (await isHeldElsewhere(folder)) return err(heldElsewhere(path))
    const lock: DirectoryLock | undefined = await lockBySocket(path).catch((error: unknown) =>
      withoutSocketLock(path, error),
    )
    if (lock === undefined) return err(usedByContainer(path, await readOwner(path)))
    releases.unshift(lock.release)
    if (!isLocal) {
      await fs.promises.mkdir(folder, { recursive: true, mode: 0o700 })
      keepOwner(folder)
      const stop = startHeartbeat(folder, onLost)
      if (stop === undefined) {
        release()
        return err(heldElsewhere(path))
      }
      releases.unshift(stop)
    }
    // The `LOCK` file only names the holder, but if it cannot be written the directory is unusable anyway.
    await fs.promises.writeFile(ownerFile(path), describeSelf(), { mode: 0o600 })
    keepOwner(ownerFile(path))
    const weakness = network === undefined ? lock.weakness : onNetwork(path, network)
    return ok({ release, ...(weakness !== undefined && { weakness }) })
  } catch (error) {
    // Release the lock, or this process would block its own next attempt.
    release()
    return err(diskFailure('lock', path, error))
  }
}

/**
 * Falls back to a lock that covers only this machine or container, and warns: some VM shared folders cannot hold
 * sockets.
 */
function withoutSocketLock(path: string, error: unknown): DirectoryLock {
  const weakness = socketWeakness(path, error)
  if (weakness === undefined) throw error
  return { release: () => undefined, weakness }
}

/** Undefined unless the error means that the file system cannot hold sockets. */
export function socketWeakness(path: string, error: unknown): string | undefined {
  const errno = errnoOf(error)
  if (!UNSUPPORTED.includes(errno)) return undefined
  return `${path} cannot hold the lock that keeps out servers in other containers (${errno}): make sure that no other container uses this directory, or use a volume on a local disk`
}

export function onNetwork(path: string, name: string): string {
  return `${path} is on a network file system (${name}): the database can be damaged there, and servers on other machines are not reliably kept out; move the directory to a local disk`
}

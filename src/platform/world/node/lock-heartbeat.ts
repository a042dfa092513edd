/**
 * The part of the directory lock that reaches other mounts. On FUSE, virtiofs and the like, a socket refuses every
 * connection from another mount, so its lock looks abandoned. There the holder renews a file, and a newcomer from another
 * mount is refused while that changes. No clocks are compared. On the holder's own mount, the sockets decide at once.
 *
 * Limit: a holder that is paused for longer than `STALE_MS` loses the lock, and learns it only at its next renewal.
 */
import { randomBytes } from 'node:crypto'
import fs from 'node:fs'
import { hostname } from 'node:os'
import { join } from 'node:path'
import { failure, type Failure } from '../../base/index.ts'
import { errnoOf } from './failures.ts'
import { keepOwner } from './file-owner.ts'
import { time } from './time.ts'

const RENEWAL_MS = 1_000
const STALE_MS = 10_000
const POLL_MS = 250

const fileIn = (folder: string): string => join(folder, 'heartbeat')

export const heldElsewhere = (path: string): Failure => ({
  ...failure('data-in-use', `${path} is in use by a server that has mounted it separately, as on another machine`, {
    path,
  }),
  hint: 'Stop that server before this one starts. Processes can share a directory only on one mount of a local disk.',
})

/** Waits while it is unclear whether a holder on another mount lives, and removes the file of one that has died. */
export async function isHeldElsewhere(folder: string): Promise<boolean> {
  const first = read(folder)
  for (let current = first, waitedMs = 0; ; current = read(folder), waitedMs += POLL_MS) {
    if (current === undefined || current.startsWith(mountIdOf(folder))) return false
    if (current !== first) return true
    if (waitedMs >= STALE_MS) break
    await new Promise<void>((resolve) => void time().setTimeout(resolve, POLL_MS))
  }
  fs.rmSync(fileIn(folder), { force: true })
  return false
}

/**
 * For the holder of the socket lock. Returns the release, or undefined if a newcomer on another mount was first.
 * Its calls are synchronous, because an application can fill libuv's pool for longer than `STALE_MS`.
 */
export function startHeartbeat(folder: string, onLost: () => void): (() => void) | undefined {
  const file = fileIn(folder)
  const mountId = mountIdOf(folder)
  const holder = `${mountId}${randomBytes(8).toString('hex')} `
  let beats = 0
  // Of one length, so that a renewal needs no space.
  const beat = (flag: string): void =>
    fs.writeFileSync(file, `${holder}${String(beats++).padStart(16, '0')}\n`, { flag, mode: 0o600 })
  if (read(folder)?.startsWith(mountId) === true) fs.rmSync(file)
  try {
    beat('wx')
  } catch (error) {
    if (errnoOf(error) === 'EEXIST') return undefined
    fs.rmSync(file, { force: true })
    throw error
  }
  keepOwner(file)
  const isOwn = (): boolean => read(folder)?.startsWith(holder) === true
  let renewedMs = time().performance.now()
  const renew = (): boolean => {
    try {
      if (!isOwn()) return false
      beat('r+')
      renewedMs = time().performance.now()
      return true
    } catch {
      return time().performance.now() - renewedMs < STALE_MS / 2
    }
  }
  const timer = time().setInterval(() => renew() || onLost(), RENEWAL_MS)
  timer.unref()
  return () => {
    time().clearInterval(timer)
    try {
      if (isOwn()) fs.rmSync(file)
    } catch {
      // The next holder finds it stale.
    }
  }
}

function read(folder: string): string | undefined {
  try {
    return fs.readFileSync(fileIn(folder), 'latin1')
  } catch (error) {
    if (errnoOf(error) === 'ENOENT') return undefined
    throw error
  }
}

/** Equal for the processes whose sockets reach each other: the running kernel, and its number of the mounted device. */
function mountIdOf(folder: string): string {
  const bootId = '/proc/sys/kernel/random/boot_id'
  const kernel = fs.existsSync(bootId) ? fs.readFileSync(bootId, 'latin1').trim() : hostname()
  return `${kernel} ${fs.statSync(folder).dev} `
}

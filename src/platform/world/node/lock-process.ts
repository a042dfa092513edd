/**
 * The directory locks of older versions, which exclude only servers in the same machine or container. Still taken, so
 * that an old and a new server never share a directory.
 */
import fs from 'node:fs'
import net from 'node:net'
import timers from 'node:timers'
import { err, ok, type Result } from '../../base/index.ts'
import { diskFailure, errnoOf } from './failures.ts'
import { describeSelf, isThisProcess, ownerFile, readOwner, usedByProcess, type Owner } from './lock-owner.ts'
import { majorVersion } from './platform.ts'

export type ProcessLock = { readonly release: () => void }

/** Maximum attempts to create the `LOCK` file while other processes take and release it. */
const MAX_ATTEMPTS = 8

const OWNER_POLLS = 40
const OWNER_POLL_MS = 25
/** Captured at load time, because a test runner may fake it. */
const setRealTimeout = timers.setTimeout

/** Node.js 20 pads every abstract Unix socket name with zeros to this length. */
const FILLED_LENGTH = 108

/**
 * Locks a directory on Linux, by a socket with an abstract name that is made of the directory's device and inode. The
 * kernel binds it atomically, refuses a second socket even in the same process, and frees the name when the process
 * ends. Such names are visible only in one network namespace.
 */
export async function lockByAbstractName(path: string): Promise<Result<ProcessLock>> {
  const taken: net.Server[] = []
  const release = (): void => {
    for (const server of taken) server.close()
  }
  try {
    const { dev, ino } = await fs.promises.stat(path, { bigint: true })
    for (const name of abstractNames(`\0skein-lock-${dev}-${ino}`)) taken.push(await bind(name))
    return ok({ release })
  } catch (error) {
    release()
    if (errnoOf(error) === 'EADDRINUSE') return err(usedByProcess(path, await awaitOwner(path)))
    return err(diskFailure('lock', path, error))
  }
}

/** A holder that has only just taken the lock has yet to replace its predecessor's name in the `LOCK` file. */
async function awaitOwner(path: string): Promise<Owner | undefined> {
  for (let polls = 0; ; polls++) {
    const owner = await readOwner(path)
    const isCurrent = owner !== undefined && (isThisProcess(owner) || isAlive(owner.processId, owner.text))
    if (isCurrent || polls === OWNER_POLLS) return owner
    await new Promise((resolve) => setRealTimeout(resolve, OWNER_POLL_MS))
  }
}

/**
 * Returns the abstract socket names to bind. Node.js 20 pads names with zeros, which the kernel treats as another name.
 * Newer versions can bind both forms, and so exclude servers on either version. Bun rejects the padded form, so only
 * the lock in the file system (`lock-socket.ts`) keeps a server on Bun and one on Node.js 20 apart.
 */
function abstractNames(name: string): readonly string[] {
  if (process.versions['bun'] !== undefined) return [name]
  const filled = name.padEnd(FILLED_LENGTH, '\0')
  return majorVersion() > 20 ? [filled, name] : [filled]
}

function bind(name: string): Promise<net.Server> {
  return new Promise((resolve, reject) => {
    const server = net.createServer((socket) => socket.destroy())
    server.once('error', reject)
    // Without `exclusive` the workers of a node:cluster would share one socket, and each would believe it has the lock.
    server.listen({ path: name, exclusive: true }, () => {
      server.unref()
      resolve(server)
    })
  })
}

/**
 * Locks a directory outside Linux, by creating the file `LOCK` exclusively. If its process has exited, the file is
 * replaced. This has two gaps: two processes that replace the file at the same moment may both succeed, and a process
 * id that was reused by another program looks alive.
 */
export async function lockByFile(path: string): Promise<Result<ProcessLock>> {
  const file = ownerFile(path)
  for (let attempt = 0; ; attempt++) {
    try {
      await fs.promises.writeFile(file, describeSelf(), { flag: 'wx', mode: 0o600 })
      return ok({ release: () => fs.rmSync(file, { force: true }) })
    } catch (error) {
      if (errnoOf(error) !== 'EEXIST') return err(diskFailure('lock', path, error))
    }
    const owner = await readOwner(path)
    if (attempt >= MAX_ATTEMPTS || (owner !== undefined && isAlive(owner.processId, owner.text)))
      return err(usedByProcess(path, owner))
    // If several processes try to rename the stale `LOCK` file, only one succeeds.
    const aside = `${file}.${process.pid}.${attempt}`
    await fs.promises.rename(file, aside).catch(() => undefined)
    await fs.promises.rm(aside, { force: true })
  }
}

function isAlive(processId: number, text: string): boolean {
  if (text === describeSelf()) return true
  if (processId <= 0 || processId === process.pid) return false
  try {
    process.kill(processId, 0)
    return true
  } catch (error) {
    return errnoOf(error) === 'EPERM'
  }
}

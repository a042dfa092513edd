/** Keeps backups in a directory, perhaps on a disk that several machines share. */
import { randomBytes } from 'node:crypto'
import type { Dirent } from 'node:fs'
import { link, mkdir, open, readdir, readFile, rename, rm, stat } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { Place, Stored } from '../../backup/index.ts'
import { temporaryAt } from '../temporary.ts'
import { unwritable } from '../unwritable.ts'

/** Matches files that are being written, or that a crash has left. */
const UNFINISHED = /\.[0-9a-f]{16}\.new$/

/** `give` is how a file gets a second name, which tests replace. */
export function openDirectory(root: string, give: typeof link = link): Place {
  const pathOf = (name: string): string => join(root, ...name.split('/'))
  return {
    get: (name) => readFile(pathOf(name)).catch(unlessMissing),
    async put(name, bytes, only, limit) {
      const path = pathOf(name)
      const { path: unfinished, remove } = temporaryAt(`${path}.${randomBytes(8).toString('hex')}.new`)
      try {
        await mkdir(dirname(path), { recursive: true })
        await writeDurably(unfinished, bytes)
        limit.check()
        if (only === 'new' && !(await claim(unfinished, path, give))) return false
        if (only !== 'new') await rename(unfinished, path)
        await syncDirectory(dirname(path))
        return true
      } catch (error) {
        return unwritable(path, error)
      } finally {
        remove()
      }
    },
    list: (prefix) => filesBelow(root, prefix.replace(/\/$/, '')),
    async delete(name, limit) {
      limit.check()
      await rm(pathOf(name), { force: true })
    },
  }
}

function unlessMissing(error: unknown): undefined {
  const { code } = error as NodeJS.ErrnoException
  if (code !== 'ENOENT' && code !== 'ENOTDIR') throw error
}

async function writeDurably(path: string, bytes: Uint8Array): Promise<void> {
  const file = await open(path, 'wx', 0o600)
  try {
    await file.writeFile(bytes)
    await file.sync()
  } finally {
    await file.close()
  }
}

/** Gives the file its name unless that is taken. No other call does both in one step. */
async function claim(unfinished: string, path: string, give: typeof link): Promise<boolean> {
  try {
    await give(unfinished, path)
    return true
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'EEXIST') return false
    if (code !== 'EPERM' && code !== 'ENOTSUP' && code !== 'ENOSYS' && code !== 'EMLINK') throw error
  }
  // Some file systems have no links. There an empty file takes the name first, which needs no room and cannot be half. A crash can leave it empty,
  // and whoever reads such files knows that.
  try {
    await (await open(path, 'wx', 0o600)).close()
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error
    return false
  }
  try {
    await rename(unfinished, path)
    return true
  } catch (error) {
    await rm(path, { force: true })
    throw error
  }
}

async function syncDirectory(path: string): Promise<void> {
  const directory = await open(path, 'r')
  try {
    await directory.sync()
  } finally {
    await directory.close()
  }
}

async function filesBelow(root: string, name: string): Promise<readonly Stored[]> {
  const entries: readonly Dirent[] =
    (await readdir(join(root, name), { withFileTypes: true }).catch(unlessMissing)) ?? []
  const found: Stored[] = []
  for (const entry of entries) {
    const own = `${name}/${entry.name}`
    if (entry.isDirectory()) found.push(...(await filesBelow(root, own)))
    else if (!UNFINISHED.test(entry.name)) {
      // Another command may just have removed it.
      const stats = await stat(join(root, own)).catch(unlessMissing)
      if (stats !== undefined) found.push({ name: own, sizeBytes: stats.size })
    }
  }
  return found
}

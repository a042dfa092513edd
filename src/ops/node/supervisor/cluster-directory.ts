/**
 * The data directory of `skein up`. It has a description of the cluster (`cluster.json`), the cluster key
 * (`cluster-key`, mode 0600), the control socket, and a directory for each server. Only one supervisor at a time can
 * lock it. `cluster.json` is written right before the servers start for the first time. If that start fails, it can be
 * undone.
 */
import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, rmdirSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import type { Done, Result } from '../../../platform/base/index.ts'
import { jsonOfFile, quote, refuse, SkeinError, toHex, utf8 } from '../../../platform/base/index.ts'
import { GITIGNORE, keepOutOfGit, LOST_AND_FOUND, type World } from '../../../platform/world/index.ts'
import { isLockFile } from '../../../platform/world/node/index.ts'

export const DEFAULT_PORT = 7701
export const DEFAULT_SERVERS = 5
export const MAX_SERVERS = 1_000

export type ClusterFile = {
  readonly servers: number
  /** How many of the servers bootstrapped the cluster, if not all. The others joined it as data servers. */
  readonly founders?: number
  /** The port of the first server, S1. The others use the following ports. */
  readonly port: number
  /** The cluster token, which distinguishes clusters with the same server names. */
  readonly token: string
}

export type ClusterDirectory = ClusterFile & {
  readonly keyFile: string
  /** True if the directory already held a cluster (a `cluster.json`) when it was opened. */
  readonly found: boolean
  /**
   * Durably writes the cluster key and `cluster.json`, which must precede any server start. `lostKey` is true if an
   * existing cluster's key was missing and has been regenerated.
   */
  save(): Promise<{ readonly lostKey: boolean }>
  /** Durably records another number of servers. */
  resize(servers: number): Promise<void>
  /** Deletes a newly created cluster. Safe only if no quorum ever ran, so that no write was acknowledged. */
  undo(): void
  release(): void
}

const FILE = 'cluster.json'
const KEY_FILE = 'cluster-key'
/** Format 2 has `founders`. Without that field the file keeps format 1, which earlier releases read. */
const FORMAT = 2
/**
 * Files that may be in a directory where a new cluster is created: leftovers of an interrupted first start, and
 * `lost+found`.
 */
const OWN_NAMES: readonly string[] = [KEY_FILE, 'control.sock', GITIGNORE, LOST_AND_FOUND]

export function serverName(index: number): string {
  return `S${index + 1}`
}

export function serverAddress(cluster: { readonly port: number }, index: number): string {
  return `127.0.0.1:${cluster.port + index}`
}

export function addressesOf(cluster: { readonly port: number; readonly servers: number }): string[] {
  return Array.from({ length: cluster.servers }, (_, i) => serverAddress(cluster, i))
}

/** Suggests another value for `--port`, for when the ports starting at `port` are taken. */
export function otherPort(port: number): number {
  return port + (port < 60_000 ? 100 : -100)
}

/**
 * Reads `cluster.json`, or returns undefined if there is none. Throws `data-mismatch` if it is invalid, or
 * `data-newer`.
 */
export function readClusterFile(directory: string): ClusterFile | undefined {
  const path = join(directory, FILE)
  let bytes: Uint8Array
  try {
    bytes = readFileSync(path)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' || code === 'ENOTDIR') return undefined
    return refuse('permission-denied', `${path} cannot be read: ${(error as Error).message}`)
  }
  const json = jsonOfFile(bytes, path)
  if (json === undefined)
    refuse('data-mismatch', `${path} is not JSON`, 'Restore it from a backup, or choose another --data.')
  const { format, servers, founders, port, token } = Object(json) as Partial<Record<string, unknown>>
  if (typeof format === 'number' && format > FORMAT) {
    refuse('data-newer', `${path} has format ${format}; this version knows up to ${FORMAT}`)
  }
  const isInRange = (value: unknown, max: number): value is number =>
    typeof value === 'number' && Number.isInteger(value) && value >= 1 && value <= max
  if (!isInRange(servers, MAX_SERVERS) || !isInRange(port, 65_535) || typeof token !== 'string') {
    refuse(
      'data-mismatch',
      `${path} lacks servers, port or token, or they are out of range`,
      'Restore it from a backup, or choose another --data.',
    )
  }
  return { servers, ...(isInRange(founders, servers) && { founders }), port, token }
}

/**
 * Creates a local cluster's directory if needed, and locks it. Throws `data-in-use`, `permission-denied`, or
 * `data-mismatch` if it holds a cluster with another number of servers, or unrelated files.
 */
export async function openClusterDirectory(
  world: World,
  directory: string,
  requested: {
    readonly servers: number | undefined
    readonly port: number | undefined
    /** The most servers that bootstrap a new cluster. Default: all. */
    readonly voters?: number
    /** The cluster key for a new cluster. Random if omitted. */
    readonly key?: Uint8Array | undefined
  },
): Promise<ClusterDirectory> {
  const { disk } = world
  const existed = existsSync(directory)
  await makeDataDirectory(world, directory)
  const lock = await completed<{ release(): void }>((done) => disk.lock(directory, done))
  try {
    const before = readClusterFile(directory)
    if (before === undefined) rejectForeignFiles(directory)
    else if (requested.servers !== undefined && requested.servers !== before.servers) {
      refuse(
        'data-mismatch',
        `${directory} holds a cluster of ${before.servers} servers, not of ${requested.servers}`,
        `Leave out --servers, or choose another directory: --data ${quote(`${directory.replace(/\/+$/, '')}-${requested.servers}`)}`,
      )
    }
    const cluster = before === undefined ? newCluster(requested) : { ...before, port: requested.port ?? before.port }
    const keyFile = join(directory, KEY_FILE)
    let madeKey = false
    const hadGitignore = existsSync(join(directory, GITIGNORE))
    const save: ClusterDirectory['save'] = async () => {
      await new Promise<void>((done) => keepOutOfGit(disk, directory, done))
      // `disk.replace` writes the cluster key durably, and with mode 0600.
      if (!existsSync(keyFile)) {
        await completed<void>((done) =>
          disk.replace(keyFile, [utf8(`${toHex(requested.key ?? randomBytes(32))}\n`)], done),
        )
        madeKey = true
      }
      if (before?.port !== cluster.port) await writeClusterFile(world, directory, cluster)
      return { lostKey: madeKey && before !== undefined }
    }
    const undo = (): void => {
      if (before !== undefined) return
      // Delete `cluster.json` last, so that an interrupted cleanup still leaves a cluster that can be started.
      for (let i = 0; i < cluster.servers; i++) rmSync(join(directory, serverName(i)), { recursive: true, force: true })
      if (madeKey) rmSync(keyFile, { force: true })
      if (!hadGitignore) rmSync(join(directory, GITIGNORE), { force: true })
      rmSync(join(directory, FILE), { force: true })
    }
    const release = (): void => {
      // Remove a directory that we created before unlocking it, so that no other process creates a cluster in it
      // meanwhile.
      if (!existed) removeIfUnused(directory)
      lock.release()
    }
    let founders = cluster.founders ?? cluster.servers
    const resize = async (servers: number): Promise<void> => {
      founders = Math.min(servers, founders)
      await writeClusterFile(world, directory, { ...cluster, servers, founders })
    }
    return { ...cluster, keyFile, found: before !== undefined, save, resize, undo, release }
  } catch (error) {
    lock.release()
    throw error
  }
}

async function writeClusterFile({ disk }: World, directory: string, cluster: ClusterFile): Promise<void> {
  const json = `${JSON.stringify({ format: cluster.founders === undefined ? 1 : FORMAT, ...cluster }, undefined, 2)}\n`
  await completed<void>((done) => disk.replace(join(directory, FILE), [utf8(json)], done))
}

function newCluster(requested: Parameters<typeof openClusterDirectory>[2]): ClusterFile {
  const { servers = DEFAULT_SERVERS, voters = servers, port = DEFAULT_PORT } = requested
  return { servers, ...(voters < servers && { founders: voters }), port, token: toHex(randomBytes(16)) }
}

/** Deletes a cluster directory if it contains nothing but lock files. */
function removeIfUnused(directory: string): void {
  try {
    const names = readdirSync(directory)
    if (!names.every(isLockFile)) return
    for (const name of names) rmSync(join(directory, name), { force: true })
    rmdirSync(directory)
  } catch {
    // Failing to remove the empty cluster directory is harmless: the next `skein up` uses it.
  }
}

export async function makeDataDirectory(world: World, path: string): Promise<void> {
  const created = await new Promise<Result<void>>((resolve) => {
    world.disk.makeDirectory(path, resolve)
  })
  if (created.ok) return
  const { code, message } = created.error
  if (code === 'unsupported-platform') throw new SkeinError(created.error)
  refuse(
    code === 'disk-failed' ? 'permission-denied' : code,
    `the data directory ${path} cannot be created: ${message}`,
    'Choose a directory where you may write, with --data.',
  )
}

export function rejectForeignFiles(directory: string): void {
  const foreignFiles = readdirSync(directory).filter(
    (name) => !OWN_NAMES.includes(name) && !isLockFile(name) && !name.includes('.unfinished'),
  )
  const [first] = foreignFiles
  if (first === undefined) return
  refuse(
    'data-mismatch',
    `${directory} is not empty, and has no cluster: it has ${first}${foreignFiles.length > 1 ? ` and ${foreignFiles.length - 1} more` : ''}`,
    'Choose a new directory with --data.',
  )
}

/** Promisifies a callback-style operation. */
export function completed<T>(operation: (done: Done<T>) => void): Promise<T> {
  return new Promise((resolve, reject) => {
    operation((result: Result<T>) => {
      if (result.ok) resolve(result.value)
      else reject(new SkeinError(result.error))
    })
  })
}

/** Follows the chunk files of a data directory, and keeps deleted ones readable until the archive has them. */
import { failure, SkeinError, type Done, type Failure } from '../../platform/base/index.ts'
import type { Disk, DiskFile, World } from '../../platform/world/index.ts'
import { CHUNK_PATH } from './server-archive.ts'
import { resultOf, unlessMissing } from './waits.ts'

/** Each takes a file descriptor, and up to 8 MiB of the disk. */
const MAX_HELD = 256
const MAX_CHUNK_BYTES = 256 * 1024 * 1024

/** Unlike EMFILE or ENOMEM, these say that the file itself is damaged. */
const DAMAGE_ERRNOS: readonly unknown[] = ['EIO', 'EBADMSG', 'EUCLEAN', 'EISDIR']

export const isUnreadable = (error: unknown): error is SkeinError =>
  error instanceof SkeinError && error.code === 'disk-failed' && DAMAGE_ERRNOS.includes(error.details['errno'] ?? 'EIO')

export const UNREADABLE: Failure = {
  ...failure(
    'backup-damaged',
    'the archive lacks the content of an object, which this server cannot read from its disk',
  ),
  hint: '`skein backup verify` names the object. Upload it again, or delete it.',
}

export const chunkDirectory = (dataDirectory: string): string => `${dataDirectory}/files`

export const listNames = async ({ disk }: World, path: string): Promise<readonly string[]> =>
  (await resultOf<string[]>((done) => disk.list(path, done)).catch(unlessMissing)) ?? []

/** The paths of a data directory's chunks. */
export async function listChunks(world: World, dataDirectory: string): Promise<readonly string[]> {
  const root = chunkDirectory(dataDirectory)
  const below = async (path: string, pattern: RegExp): Promise<readonly string[]> =>
    (await listNames(world, path)).filter((name) => pattern.test(name))
  const paths: string[] = []
  for (const generation of await below(root, /^[\w-]+$/))
    for (const group of await below(`${root}/${generation}`, /^[0-9a-f]{2}$/))
      for (const name of await listNames(world, `${root}/${generation}/${group}`))
        paths.push(`${generation}/${group}/${name}`)
  return paths.filter((path) => CHUNK_PATH.test(path))
}

export class LocalChunks {
  readonly #world: World
  readonly #dataDirectory: string
  readonly #onChange: () => void
  /** The changes since the last cut. */
  #changes = new Map<string, boolean>()
  /** The chunks on disk that are not uploaded. */
  readonly #unsent = new Set<string>()
  /** Those that `beforeAdd` holds, unless they were deleted meanwhile. */
  readonly #completing = new Set<string>()
  /** Deleted chunks that a cut needs. Otherwise a steady stream of short-lived objects would spoil every cut. */
  readonly #held = new Map<string, DiskFile>()
  /** Chunks on disk that the archive lacks, because they could not be read. */
  readonly #unreadable = new Set<string>()
  #state: 'holding' | 'not-holding' | 'closed' = 'holding'

  constructor(world: World, dataDirectory: string, onChange: () => void) {
    this.#world = world
    this.#dataDirectory = dataDirectory
    this.#onChange = onChange
  }

  /** The disk for the blob store, which completes a chunk by renaming it. `beforeAdd` may delay that completion. */
  observe(disk: Disk, beforeAdd: (path: string, proceed: () => void) => void): Disk {
    const prefix = `${chunkDirectory(this.#dataDirectory)}/`
    const chunkAt = (file: string): string | undefined => {
      const path = file.slice(prefix.length)
      return this.#state !== 'closed' && file.startsWith(prefix) && CHUNK_PATH.test(path) ? path : undefined
    }
    return {
      ...disk,
      rename: (from, to, done) =>
        disk.rename(from, to, (renamed) => {
          const path = renamed.ok ? chunkAt(to) : undefined
          if (path === undefined) return done(renamed)
          this.#completing.add(path)
          return beforeAdd(path, () => {
            if (this.#completing.delete(path) && this.#state !== 'closed') this.add(path)
            done(renamed)
          })
        }),
      remove: (file, done) => {
        const path = chunkAt(file)
        return path === undefined ? disk.remove(file, done) : this.#remove(path, done)
      },
    }
  }

  /** Call it before the blob store starts. */
  async load(): Promise<void> {
    for (const path of await listChunks(this.#world, this.#dataDirectory)) this.add(path)
  }

  get hasChanges(): boolean {
    return this.#changes.size > 0
  }

  takeChanges(): Map<string, boolean> {
    const changes = this.#changes
    this.#changes = new Map()
    return changes
  }

  /** Whether a chunk that is not uploaded can still be read. */
  isReadable(path: string): boolean {
    return this.#unsent.has(path) || this.#held.has(path)
  }

  markSent(path: string): void {
    this.#unsent.delete(path)
  }

  /** Undefined if the chunk is gone. */
  async read(path: string): Promise<Uint8Array | undefined> {
    const { disk } = this.#world
    const onDisk = resultOf<Uint8Array>((done) => disk.readWhole(this.#fileOf(path), MAX_CHUNK_BYTES, done))
    const bytes = await onDisk.catch(unlessMissing)
    const held = this.#held.get(path)
    if (bytes !== undefined || held === undefined) return bytes
    this.#held.delete(path)
    try {
      const sizeBytes = await resultOf<number>((done) => held.size(done))
      return await resultOf<Uint8Array>((done) => held.read(0, sizeBytes, done))
    } finally {
      held.close(() => undefined)
    }
  }

  /** Treats a chunk that cannot be read as deleted, so that it holds up no later cut. */
  giveUp(path: string): void {
    this.#unsent.delete(path)
    this.#change(path, false)
  }

  get hasUnreadable(): boolean {
    return this.#unreadable.size > 0
  }

  noteUnreadable(path: string): void {
    if (this.#unsent.has(path)) this.#unreadable.add(path)
  }

  /** Adds the unreadable chunks again that have become readable. Resolves with the others. */
  async retryUnreadable(): Promise<readonly string[]> {
    for (const path of Array.from(this.#unreadable)) {
      const outcome = await this.read(path).catch((error: unknown) => error)
      if (outcome === undefined) this.#unreadable.delete(path)
      else if (outcome instanceof Uint8Array && this.#unreadable.has(path)) this.add(path)
    }
    return [...this.#unreadable]
  }

  /** Frees the disk of the deleted chunks that `isNeeded` rejects. */
  release(isNeeded: (path: string) => boolean): void {
    for (const [path, file] of this.#held) {
      if (isNeeded(path)) continue
      this.#held.delete(path)
      file.close(() => undefined)
    }
  }

  /** Deleted chunks must not fill the disk during an outage. */
  setHolding(isHolding: boolean): void {
    if (this.#state !== 'closed') this.#state = isHolding ? 'holding' : 'not-holding'
    if (!isHolding) this.release(() => false)
  }

  close(): void {
    this.setHolding(false)
    this.#state = 'closed'
    this.#changes.clear()
    this.#unsent.clear()
    this.#unreadable.clear()
  }

  #fileOf(path: string): string {
    return `${chunkDirectory(this.#dataDirectory)}/${path}`
  }

  #change(path: string, exists: boolean): void {
    this.#changes.set(path, exists)
    this.#onChange()
  }

  /** The next cut has the chunk, which is then uploaded. */
  add(path: string): void {
    this.#unreadable.delete(path)
    this.#unsent.add(path)
    this.#change(path, true)
  }

  #remove(path: string, done: Done<void>): void {
    const { disk } = this.#world
    const remove = (): void => {
      this.#completing.delete(path)
      this.#unreadable.delete(path)
      this.#unsent.delete(path)
      this.#change(path, false)
      disk.remove(this.#fileOf(path), done)
    }
    const canHold = (): boolean => this.#state === 'holding' && this.#held.size < MAX_HELD && !this.#held.has(path)
    if (!this.#unsent.has(path) || !canHold()) return remove()
    return disk.open(this.#fileOf(path), { create: false }, (opened) => {
      if (opened.ok && canHold()) this.#held.set(path, opened.value)
      else if (opened.ok) opened.value.close(() => undefined)
      remove()
    })
  }
}

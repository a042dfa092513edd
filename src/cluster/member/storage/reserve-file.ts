/**
 * A ballast file, which a server deletes when its disk is full. Starting, deleting and compacting all need some space
 * before they free any, and other programs may have taken the last byte.
 */
import { invariant, ok, type Done, type Result } from '../../../platform/base/index.ts'
import type { Disk, World } from '../../../platform/world/index.ts'

/** Random, and longer than the blocks of a compressing file system. */
const PATTERN_BYTES = 262_144

const pathIn = (dataDirectory: string): string => `${dataDirectory}/engine/reserve`

export function removeReserveFile(disk: Disk, dataDirectory: string, done: Done<void>): void {
  disk.remove(pathIn(dataDirectory), (removed) =>
    done(removed.ok || removed.error.code === 'not-found' ? ok() : removed),
  )
}

/** The file must not exist at first. One change may run at a time. */
export class ReserveFile {
  readonly #world: Pick<World, 'disk' | 'random'>
  readonly #dataDirectory: string
  #sizeBytes = 0
  /** Defined while a change runs. */
  #waiting: (() => void)[] | undefined

  constructor(world: Pick<World, 'disk' | 'random'>, dataDirectory: string) {
    this.#world = world
    this.#dataDirectory = dataDirectory
  }

  get sizeBytes(): number {
    return this.#sizeBytes
  }

  create(sizeBytes: number, done: Done<void>): void {
    const pattern = this.#world.random.bytes(PATTERN_BYTES)
    const parts = Array.from({ length: Math.floor(sizeBytes / PATTERN_BYTES) }, () => pattern)
    this.#world.disk.replace(pathIn(this.#dataDirectory), parts, this.#changeTo(parts.length * PATTERN_BYTES, done))
  }

  release(done: Done<void>): void {
    removeReserveFile(this.#world.disk, this.#dataDirectory, this.#changeTo(0, done))
  }

  whenIdle(done: () => void): void {
    if (this.#waiting === undefined) done()
    else this.#waiting.push(done)
  }

  #changeTo(sizeBytes: number, done: Done<void>): Done<void> {
    invariant(this.#waiting === undefined, 'one-reserve-change-at-a-time')
    const waiting: (() => void)[] = (this.#waiting = [])
    return (result: Result<void>) => {
      if (result.ok) this.#sizeBytes = sizeBytes
      this.#waiting = undefined
      done(result)
      for (const callback of waiting) callback()
    }
  }
}

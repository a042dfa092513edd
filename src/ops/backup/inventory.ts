/**
 * Lists the content files (object chunks and content-addressed pieces) in a backup target. Other programs may share its
 * directories, so only names in Skein's exact format count.
 *
 * `skein backup verify` marks damaged files under `damaged/`, so that the next backup uploads them again. The damaged
 * files are kept: their intact blocks may be all that is left.
 */
import { EMPTY } from '../../platform/base/index.ts'
import type { BackupContext } from './context.ts'
import { repeatAfterTimeout } from './deadlines.ts'

export const DAMAGED = 'damaged/'
const CONTENT = /^(?:chunks\/[0-9a-f]{2}\/[0-9a-f]{32}-\d+|pieces\/([0-9a-f]{2})\/\1[0-9a-f]{62})$/

export const isContentName = (name: string): boolean => CONTENT.test(name)

export interface Inventory {
  /** The size of each stored file by name, including damaged ones. */
  readonly sizes: ReadonlyMap<string, number>
  /** The stored files that `skein backup verify` has marked as damaged. */
  readonly damaged: ReadonlySet<string>
  /** Whether the backup target has a file of this name and size that is not marked as damaged. */
  has(name: string, sizeBytes: number): boolean
  put(name: string, bytes: Uint8Array): Promise<void>
  /** Stores a file that is damaged already, and marks it, so that the next backup tries again. */
  putDamaged(name: string, bytes: Uint8Array): Promise<void>
}

/** Lists the backup target's files under `prefix`. Hold the target's lock, or a concurrent prune may delete them. */
export async function takeInventory(
  { target }: BackupContext,
  prefix: `chunks/${string}` | 'pieces/',
): Promise<Inventory> {
  const stored = (await target.list(prefix)).filter(({ name }) => isContentName(name))
  const sizes = new Map(stored.map(({ name, sizeBytes }) => [name, sizeBytes]))
  const recorded = (await target.list(DAMAGED + prefix)).map(({ name }) => name.slice(DAMAGED.length))
  const damaged = new Set(recorded.filter(isContentName))
  return {
    sizes,
    damaged,
    has: (name, sizeBytes) => sizes.get(name) === sizeBytes && !damaged.has(name),
    async put(name, bytes) {
      await target.put(name, bytes)
      sizes.set(name, bytes.length)
      // Delete the damage mark only if there is one: in a versioned bucket, deleting a missing key leaves a delete
      // marker.
      if (damaged.delete(name)) await repeatAfterTimeout(async () => target.delete(DAMAGED + name))
    },
    async putDamaged(name, bytes) {
      // The mark comes first: without it, the file would pass for intact after a crash.
      await target.put(DAMAGED + name, EMPTY)
      damaged.add(name)
      await target.put(name, bytes)
      sizes.set(name, bytes.length)
    },
  }
}

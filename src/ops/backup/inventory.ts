/**
 * Lists the chunks and pieces in a backup target. Other programs may share its directories, so only names in Skein's
 * exact format count.
 *
 * A check records damaged names under `damaged/`, so that the next backup uploads them again. The damaged data is kept:
 * its intact blocks may be all that is left.
 */
import type { BackupContext } from './context.ts'

export const DAMAGED = 'damaged/'
const CONTENT = /^(?:chunks\/[0-9a-f]{2}\/[0-9a-f]{32}-\d+|pieces\/([0-9a-f]{2})\/\1[0-9a-f]{62})$/

export const isContentName = (name: string): boolean => CONTENT.test(name)

export interface Inventory {
  /** The size of everything that is stored, damaged or not. */
  readonly sizes: ReadonlyMap<string, number>
  /** The names that a check has recorded as damaged. */
  readonly damaged: ReadonlySet<string>
  /** Whether the name is stored with this size, and not recorded as damaged. */
  has(name: string, sizeBytes: number): boolean
  put(name: string, bytes: Uint8Array): Promise<void>
}

/** Call this under the target's lock, or a prune may delete what it lists. */
export async function takeInventory({ target }: BackupContext, prefix: 'chunks/' | 'pieces/'): Promise<Inventory> {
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
      // In a versioned bucket, deleting a name that does not exist would leave a delete marker.
      if (damaged.delete(name)) await target.delete(DAMAGED + name)
    },
  }
}

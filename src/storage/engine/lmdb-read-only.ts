/**
 * Opens the server's LMDB file in another thread of its process. The library shares one environment between them, and so
 * the map and the table of readers. It begins a read transaction on demand.
 */
import { open } from 'lmdb'
import { invariant } from '../../platform/base/index.ts'
import { MAX_STORE_KEY_BYTES, type World } from '../../platform/world/index.ts'
import { BINARY, nameOf, SLOTS, type Databases, type Slot } from './lmdb-databases.ts'
import { PAGE_BYTES } from './lmdb-pages.ts'
import { readHeads, readRun } from './lmdb-reads.ts'
import { arenaEncoder, verifyValue, viewStored, type ReadMode } from './lmdb-values.ts'
import type { ReadOnlyStore } from './types.ts'

/** An lmdb method missing from its published types. */
type FastReads = { getBinaryFast(key: Uint8Array): Uint8Array | undefined }

/** The library's `slice` of a `Buffer` costs several times as much. */
function readKey(bytes: Uint8Array, start: number, end: number): Uint8Array {
  const key = new Uint8Array(end - start)
  for (let i = 0; i < key.length; i++) key[i] = bytes[start + i] as number
  return key
}

const GALLOP = { first: 128, factor: 8 } as const

/**
 * A galloping search, because the library's count has no limit. The library skips an offset natively, but also beyond
 * the end of the range, so asking for `most` at once would make every small count walk that many keys.
 */
export function exceeds(most: number, hasMoreThan: (count: number) => boolean): boolean {
  for (let count: number = GALLOP.first; count < most; count *= GALLOP.factor) if (!hasMoreThan(count)) return false
  return hasMoreThan(most)
}

export function openReadOnlyLmdb(checksum: World['checksum'], path: string): ReadOnlyStore {
  // Without `readOnly`, `openDB` would wait for the write lock.
  const options = { ...BINARY, path, noSubdir: true, readOnly: true, maxDbs: SLOTS + 1, pageSize: PAGE_BYTES }
  const root = open(options as Parameters<typeof open>[0])
  const reading: ReadMode = { isHeadWanted: false, slab: undefined }
  const slots: Slot[] = []
  const verify: Databases['verify'] = (key, stored) => verifyValue(checksum, key, stored, path)
  const databases = { slots, verify, reading }
  let isReading = false

  const openSlot = (slot: number): Slot => {
    const named = { name: nameOf(slot), ...BINARY, encoder: arenaEncoder(checksum, reading) } as { name: string }
    return Object.assign(root.openDB(named), { readKey }) as unknown as Slot
  }
  const use = (slot: number): Slot => {
    isReading = true
    return (slots[slot] ??= openSlot(slot))
  }

  return {
    peek(slot, key) {
      const read = (use(slot) as unknown as FastReads).getBinaryFast(key)
      return read && verify(key, viewStored(read, read.length))
    },
    read(slot, start, given) {
      invariant(Math.max(start.length, given.until?.length ?? 0) <= MAX_STORE_KEY_BYTES, 'short-bounds')
      use(slot)
      return (given.headsOnly === true ? readHeads : readRun)(databases, slot, { start, ...given })
    },
    count(slot, start, end, most) {
      const from = use(slot)
      const hasMoreThan = (offset: number): boolean => [...from.getKeys({ start, end, offset, limit: 1 })].length > 0
      return most !== undefined && exceeds(most, hasMoreThan) ? undefined : from.getKeysCount({ start, end })
    },
    release() {
      if (isReading) root.resetReadTxn()
      isReading = false
    },
    close: () => void root.close(),
  }
}

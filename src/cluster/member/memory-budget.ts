/** Derives the sizes of a server's heap, buffers and caches from the option `memoryBytes`. */
import type { World } from '../../platform/world/index.ts'
import { LIMITS } from './limits.ts'
import type { ServerOptions } from './types.ts'

const MIB = 2 ** 20
export const MIN_MEMORY_BYTES: number = 128 * MIB
/** From this much memory on, every size is at its maximum. */
const AMPLE_BYTES = 2_048 * MIB
const MAX_CACHE_BYTES = 16 * MIB
const MAX_HELD_READ_BYTES = 256 * MIB
const YOUNG_GENERATION_BYTES = { least: 3 * MIB, most: 24 * MIB } as const
const MIN_HEAP_BYTES = 256 * MIB
/** With a limit of 2 GiB or more, V8 lets the heap grow fourfold between two full collections, and below that twofold. */
const MAX_DEFAULT_HEAP_BYTES = 2_000 * MIB

export type MemoryBudget = {
  readonly checkpointBytes: number
  readonly maxOverlayBytes: number
  /** Log entries that a Raft group caches. */
  readonly maxTailBytes: number
  /** The size of each of a space's read caches. */
  readonly cacheBytes: number
  /** The partial results of all reads of the server, beyond which only the largest proceeds. */
  readonly heldReadBytes: number
  /** The partial result of one query of a table. */
  readonly maxSelectBytes: number
  /** The columns that queries of tables cache, in all spaces. */
  readonly tableCacheBytes: number
  /** Of an embedded server's thread. */
  readonly youngGenerationBytes: number
  /** Undefined leaves V8's limit, because the in-memory engine keeps all data on the heap. */
  readonly oldGenerationBytes: number | undefined
}

export function memoryBudgetOf(
  options: Pick<ServerOptions, 'memoryBytes' | 'engine'>,
  world: Pick<World, 'memoryBytes'>,
): MemoryBudget {
  // The thread is sized before the server in it rejects an invalid option.
  const givenBytes = Number.isFinite(options.memoryBytes) ? options.memoryBytes : undefined
  const memoryBytes = Math.max(MIN_MEMORY_BYTES, givenBytes ?? world.memoryBytes ?? AMPLE_BYTES)
  const scaled = (maxBytes: number): number => Math.floor(maxBytes * Math.min(1, memoryBytes / AMPLE_BYTES))
  const maxHeapBytes = givenBytes ?? MAX_DEFAULT_HEAP_BYTES
  const heapBytes = Math.max(MIN_HEAP_BYTES, Math.min(memoryBytes / 2, maxHeapBytes))
  return {
    checkpointBytes: scaled(LIMITS.checkpointBytes),
    maxOverlayBytes: scaled(LIMITS.maxOverlayBytes),
    maxTailBytes: scaled(LIMITS.raft.maxTailBytes),
    cacheBytes: scaled(MAX_CACHE_BYTES),
    heldReadBytes: Math.min(MAX_HELD_READ_BYTES, heapBytes / 4),
    maxSelectBytes: (3 * heapBytes) / 8,
    tableCacheBytes: Math.min(heapBytes / 8, memoryBytes / 16),
    youngGenerationBytes: Math.max(YOUNG_GENERATION_BYTES.least, scaled(YOUNG_GENERATION_BYTES.most)),
    oldGenerationBytes: options.engine === 'memory' ? undefined : heapBytes,
  }
}

/** Derives the sizes of a server's heap, buffers and caches from the option `memoryBytes`. */
import type { World } from '../../platform/world/index.ts'
import { LIMITS } from './limits.ts'
import type { ServerOptions } from './types.ts'

const MIB = 2 ** 20
export const MIN_MEMORY_BYTES: number = 128 * MIB
/** From this much memory on, every size is at its maximum. */
const AMPLE_BYTES = 2_048 * MIB
const MAX_CACHE_BYTES = 16 * MIB
const YOUNG_GENERATION_BYTES = { small: 6 * MIB, usual: 12 * MIB } as const

export type MemoryBudget = {
  readonly checkpointBytes: number
  readonly maxOverlayBytes: number
  /** Log entries that a Raft group caches. */
  readonly maxTailBytes: number
  /** The size of each of a space's read caches. */
  readonly cacheBytes: number
  /** Of an embedded server's thread. */
  readonly youngGenerationBytes: number
}

export function memoryBudgetOf(
  options: Pick<ServerOptions, 'memoryBytes'>,
  world: Pick<World, 'memoryBytes'>,
): MemoryBudget {
  const memoryBytes = Math.max(MIN_MEMORY_BYTES, options.memoryBytes ?? world.memoryBytes ?? AMPLE_BYTES)
  const scaled = (maxBytes: number): number => Math.floor(maxBytes * Math.min(1, memoryBytes / AMPLE_BYTES))
  return {
    checkpointBytes: scaled(LIMITS.checkpointBytes),
    maxOverlayBytes: scaled(LIMITS.maxOverlayBytes),
    maxTailBytes: scaled(LIMITS.raft.maxTailBytes),
    cacheBytes: scaled(MAX_CACHE_BYTES),
    youngGenerationBytes: memoryBytes < 512 * MIB ? YOUNG_GENERATION_BYTES.small : YOUNG_GENERATION_BYTES.usual,
  }
}

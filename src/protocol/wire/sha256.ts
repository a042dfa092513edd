/** Incremental SHA-256, using the platform's implementation if there is one, which is ten times as fast. */
import { sha256 } from '@noble/hashes/sha2.js'
import type { Hasher, World } from '../../platform/world/index.ts'

/** The hash functions that the file formats need. `checksum` is CRC-32. */
export type HashFunctions = Pick<World, 'checksum' | 'hasher'>

export function beginSha256({ hasher }: Pick<HashFunctions, 'hasher'>): Hasher {
  return hasher?.('sha256') ?? sha256.create()
}

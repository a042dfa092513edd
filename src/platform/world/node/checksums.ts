/** Native checksums and hashes, for servers and for CLI commands that need no full World. */
import { createHash, type Hash } from 'node:crypto'
import zlib from 'node:zlib'
import { crc32, memoizeRecent } from '../../base/index.ts'
import type { World } from '../index.ts'

/** Node.js has its own CRC-32 since version 20.15. */
const nativeChecksum = (zlib as { crc32?: (bytes: Uint8Array, seed?: number) => number }).crc32

const ALGORITHMS = 3
const emptyDigest = memoizeRecent(ALGORITHMS, (name: string) => createHash(name).digest())

export const nodeChecksums: Required<Pick<World, 'checksum' | 'hasher'>> = {
  checksum: nativeChecksum ?? crc32,
  hasher(name) {
    // Created with the first bytes: most S3 requests have no body, and a `Hash` object is costly to create and collect.
    let hash: Hash | undefined
    return {
      update: (bytes) => (hash ??= createHash(name)).update(bytes),
      digest: () => new Uint8Array(hash?.digest() ?? emptyDigest(name)),
    }
  },
}

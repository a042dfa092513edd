/** Native checksums and hashes, for servers and for CLI commands that need no full World. */
import { createHash } from 'node:crypto'
import zlib from 'node:zlib'
import { crc32 } from '../../base/index.ts'
import type { World } from '../index.ts'

/** Node.js has its own CRC-32 since version 20.15. */
const nativeChecksum = (zlib as { crc32?: (bytes: Uint8Array, seed?: number) => number }).crc32

export const nodeChecksums: Required<Pick<World, 'checksum' | 'hasher'>> = {
  checksum: nativeChecksum ?? crc32,
  hasher(name) {
    const hash = createHash(name)
    return { update: (bytes) => hash.update(bytes), digest: () => new Uint8Array(hash.digest()) }
  },
}

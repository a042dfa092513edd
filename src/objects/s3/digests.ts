/**
 * Streaming hashers for S3: MD5 for ETags, SHA-256 for signatures, and the checksums that AWS SDKs add. Uses the
 * World's faster implementations where available.
 */
import { md5, sha1 } from '@noble/hashes/legacy.js'
import { sha256 } from '@noble/hashes/sha2.js'
import { writeU32 } from '../../platform/base/index.ts'
import type { Hasher, World } from '../../platform/world/index.ts'
import { crc32c, crc64nvme } from './crc.ts'

export type DigestName = 'md5' | 'sha1' | 'sha256' | 'crc32' | 'crc32c' | 'crc64nvme'

/** A hasher factory for each algorithm. */
export type Digests = { readonly [name in DigestName]: () => Hasher }

export function digestsOf({ checksum, hasher }: Pick<World, 'checksum' | 'hasher'>): Digests {
  const either = (name: 'md5' | 'sha1' | 'sha256', other: { create(): Hasher }): Digests['md5'] =>
    hasher === undefined ? () => other.create() : () => hasher(name)
  return {
    md5: either('md5', md5),
    sha1: either('sha1', sha1),
    sha256: either('sha256', sha256),
    crc32: () => {
      let sum = 0
      return {
        update: (bytes) => void (sum = checksum(bytes, sum)),
        digest() {
          const value = new Uint8Array(4)
          writeU32(value, 0, sum)
          return value
        },
      }
    },
    crc32c,
    crc64nvme,
  }
}

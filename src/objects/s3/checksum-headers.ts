/** S3's checksum algorithms and their headers. */
import type { S3Request } from './request.ts'
import type { StoredHeader } from '../metadata/index.ts'

/**
 * S3's checksum algorithms, as suffixes of `x-amz-checksum-`. Append only: multipart upload ids encode an index into
 * this list.
 */
export const CHECKSUMS = ['crc32', 'crc32c', 'crc64nvme', 'sha1', 'sha256'] as const
export type ChecksumName = (typeof CHECKSUMS)[number]
export const CHECKSUM_PREFIX = 'x-amz-checksum-'
export const CHECKSUM_TYPE = 'x-amz-checksum-type'

/** Returns the trailer names announced in `x-amz-trailer`. */
export const trailersIn = ({ fields }: Pick<S3Request, 'fields'>): readonly string[] =>
  (fields.get('x-amz-trailer') ?? '').split(',').flatMap((name) => name.trim().toLowerCase() || [])

/** Returns an object's checksum headers, followed by the checksum type. */
export function checksumHeaders(stored: readonly StoredHeader[]): readonly StoredHeader[] {
  const values = stored.filter(({ name }) => name.startsWith(CHECKSUM_PREFIX) && name !== CHECKSUM_TYPE)
  const type = stored.find(({ name }) => name === CHECKSUM_TYPE)?.value ?? 'FULL_OBJECT'
  return values.length === 0 ? [] : [...values, { name: CHECKSUM_TYPE, value: type }]
}

/** S3's checksum algorithms and their headers. */
import type { Ask } from './ask.ts'
import type { StoredField } from '../metadata/index.ts'

/** Suffixes of `x-amz-checksum-`. Append only: upload ids encode the index. */
export const CHECKSUMS = ['crc32', 'crc32c', 'crc64nvme', 'sha1', 'sha256'] as const
export type ChecksumName = (typeof CHECKSUMS)[number]
export const PREFIX = 'x-amz-checksum-'
export const TYPE = 'x-amz-checksum-type'

/** Returns the trailer names announced in `x-amz-trailer`. */
export const trailersIn = ({ fields }: Pick<Ask, 'fields'>): readonly string[] =>
  (fields.get('x-amz-trailer') ?? '').split(',').flatMap((name) => name.trim().toLowerCase() || [])

/** Returns an object's checksum headers, followed by the checksum type. */
export function checksumFields(stored: readonly StoredField[]): readonly StoredField[] {
  const values = stored.filter(({ name }) => name.startsWith(PREFIX) && name !== TYPE)
  const type = stored.find(({ name }) => name === TYPE)?.value ?? 'FULL_OBJECT'
  return values.length === 0 ? [] : [...values, { name: TYPE, value: type }]
}

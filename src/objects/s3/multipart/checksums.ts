/**
 * Computes and verifies a multipart object's checksum from those of its parts. `FULL_OBJECT` combines the parts' CRCs.
 * `COMPOSITE` hashes the parts' checksums and appends the part count.
 */
import { concatBytes, fromBase64, ok, toBase64, type Result } from '../../../platform/base/index.ts'
import type { HeaderList } from '../response.ts'
import type { S3Request } from '../request.ts'
import { CHECKSUMS, type ChecksumName, CHECKSUM_PREFIX, CHECKSUM_TYPE } from '../checksum-headers.ts'
import { isCrc, combineCrcs } from '../crc-combine.ts'
import type { Digests } from '../digests.ts'
import { type S3Error, s3Error } from '../errors.ts'
import type { Tree } from '../xml.ts'
import type { UploadedPart, UploadRecord } from './records.ts'
import type { StoredHeader } from '../../metadata/index.ts'

const TYPES = ['FULL_OBJECT', 'COMPOSITE'] as const
type ChecksumType = (typeof TYPES)[number]
type DeclaredChecksum = Pick<UploadRecord, 'algorithm' | 'checksumType'>

/** Parses the `x-amz-checksum-algorithm` and `x-amz-checksum-type` headers. Each is empty if not given. */
export function parseDeclaredChecksum({ fields }: Pick<S3Request, 'fields'>): Result<DeclaredChecksum, S3Error> {
  const algorithm = (fields.get('x-amz-checksum-algorithm') ?? '').toLowerCase()
  const checksumType = (fields.get('x-amz-checksum-type') ?? '').toUpperCase()
  const name = CHECKSUMS.find((candidate) => candidate === algorithm)
  if (algorithm !== '' && name === undefined)
    return s3Error(
      'InvalidRequest',
      `The checksum algorithm ${algorithm} is unknown: use one of ${CHECKSUMS.join(', ')}.`,
    )
  const type = TYPES.find((candidate) => candidate === checksumType)
  // Some clients declare only the checksum type, and send the algorithm with the parts or on completion.
  const isPossible = type !== undefined && (name === undefined ? type === 'FULL_OBJECT' : typesOf(name).includes(type))
  if (checksumType !== '' && !isPossible)
    return s3Error('InvalidRequest', `The checksum ${algorithm} cannot have the type ${checksumType}.`)
  return ok({ algorithm, checksumType })
}

/** Returns response headers that echo a multipart upload's checksum algorithm and its effective checksum type. */
export function declaredHeaders({ algorithm, checksumType }: DeclaredChecksum): HeaderList {
  const name = CHECKSUMS.find((candidate) => candidate === algorithm)
  if (name === undefined) return []
  return [
    ['x-amz-checksum-algorithm', name.toUpperCase()],
    ['x-amz-checksum-type', checksumType || (typesOf(name)[0] ?? '')],
  ]
}

/** Returns the checksum types that an algorithm supports, the default first. */
function typesOf(name: ChecksumName): readonly ChecksumType[] {
  if (name === 'crc64nvme') return ['FULL_OBJECT']
  return isCrc(name) ? ['COMPOSITE', 'FULL_OBJECT'] : ['COMPOSITE']
}

/** Returns the completed object's checksum headers, or an error if the client's checksum does not match. */
export function checksumsOf(
  digests: Digests,
  { fields }: Pick<S3Request, 'fields'>,
  { algorithm, checksumType }: DeclaredChecksum,
  parts: readonly UploadedPart[],
): Result<readonly StoredHeader[], S3Error> {
  const found: StoredHeader[] = []
  const wantedType = fields.get('x-amz-checksum-type')?.toUpperCase() ?? checksumType
  for (const name of CHECKSUMS) {
    const stated = fields.get(CHECKSUM_PREFIX + name)
    if (stated === undefined && name !== algorithm) continue
    const partChecksums = parts.map(({ checksums }) => fromBase64(valueOf(checksums, CHECKSUM_PREFIX + name) ?? ''))
    const values = partChecksums.flatMap((value) => (value === undefined || value.length === 0 ? [] : [value]))
    if (values.length < partChecksums.length) {
      if (stated === undefined) continue
      return s3Error(
        'InvalidRequest',
        `${CHECKSUM_PREFIX}${name} cannot be compared, because some parts have no such checksum: name it when the upload begins.`,
      )
    }
    const types = typesOf(name).filter((type) => wantedType === '' || type === wantedType)
    if (types.length === 0) return s3Error('InvalidRequest', `The checksum ${name} cannot have the type ${wantedType}.`)
    const candidates = types.map((type) => ({ type, value: combinedChecksum(digests, { name, type }, values, parts) }))
    const right = candidates.find(({ value }) => stated === undefined || isSame(stated, value))
    if (right === undefined)
      return s3Error('BadDigest', `The checksum of the object does not match ${CHECKSUM_PREFIX}${name}.`)
    found.push({ name: CHECKSUM_PREFIX + name, value: right.value }, { name: CHECKSUM_TYPE, value: right.type })
  }
  return ok(found)
}

/**
 * Compares the client's checksum with the computed one. Some clients omit a composite checksum's `-N` part count
 * suffix.
 */
const isSame = (stated: string, value: string): boolean => stated === value || stated === value.replace(/-\d+$/, '')

export const valueOf = (fields: readonly StoredHeader[], name: string): string | undefined =>
  fields.find((candidate) => candidate.name === name)?.value

function combinedChecksum(
  digests: Digests,
  { name, type }: { readonly name: ChecksumName; readonly type: ChecksumType },
  values: readonly Uint8Array[],
  parts: readonly UploadedPart[],
): string {
  if (type === 'FULL_OBJECT' && isCrc(name))
    return toBase64(
      combineCrcs(
        name,
        values.map((crc, at) => ({ crc, sizeBytes: parts[at]?.sizeBytes ?? 0 })),
      ),
    )
  const hasher = digests[name]()
  hasher.update(concatBytes(values))
  return `${toBase64(hasher.digest())}-${values.length}`
}

/** Formats checksums as XML elements such as `ChecksumCRC32`. */
export function checksumElements(fields: readonly StoredHeader[]): Tree {
  return fields.flatMap(({ name, value }) => {
    if (!name.startsWith(CHECKSUM_PREFIX)) return []
    const short = name.slice(CHECKSUM_PREFIX.length)
    return [[short === 'type' ? 'ChecksumType' : `Checksum${short.toUpperCase()}`, value] as const]
  })
}

/**
 * Compares the checksum of a whole object with those of its parts, and gives the object one. There are two types:
 * that of all bytes, which CRCs of parts can be joined to, and that of the parts' checksums, which is followed by
 * their number.
 */
import type { Result } from '../../../platform/base/index.ts'
import { concatBytes, fromBase64, ok, toBase64 } from '../../../platform/base/index.ts'
import type { Fields } from '../answer.ts'
import type { Ask } from '../ask.ts'
import { CHECKSUMS, type ChecksumName, PREFIX, TYPE } from '../checksum-names.ts'
import { isCrc, joinCrcs } from '../crc-joining.ts'
import type { Digests } from '../digests.ts'
import { type Problem, problem } from '../problem.ts'
import type { Tree } from '../xml.ts'
import type { UploadedPart, UploadRecord } from './records.ts'
import type { StoredField } from '../../metadata/index.ts'

const TYPES = ['FULL_OBJECT', 'COMPOSITE'] as const
type ChecksumType = (typeof TYPES)[number]
type DeclaredChecksum = Pick<UploadRecord, 'algorithm' | 'checksumType'>

/** Reads which checksum the parts of a new upload will have. Both texts are empty if the client does not say it. */
export function declaredIn({ fields }: Pick<Ask, 'fields'>): Result<DeclaredChecksum, Problem> {
  const algorithm = (fields.get('x-amz-checksum-algorithm') ?? '').toLowerCase()
  const checksumType = (fields.get('x-amz-checksum-type') ?? '').toUpperCase()
  const name = CHECKSUMS.find((one) => one === algorithm)
  if (algorithm !== '' && name === undefined)
    return problem('InvalidRequest', `There is no checksum ${algorithm}: use one of ${CHECKSUMS.join(', ')}.`)
  const type = TYPES.find((one) => one === checksumType)
  // Some programs name only the type, and the checksum with the parts or at the end.
  const isPossible = type !== undefined && (name === undefined ? type === 'FULL_OBJECT' : typesOf(name).includes(type))
  if (checksumType !== '' && !isPossible)
    return problem('InvalidRequest', `The checksum ${algorithm} cannot have the type ${checksumType}.`)
  return ok({ algorithm, checksumType })
}

/** Tells the client what it has declared, and the type that this means. */
export function declaredFields({ algorithm, checksumType }: DeclaredChecksum): Fields {
  const name = CHECKSUMS.find((one) => one === algorithm)
  if (name === undefined) return []
  return [
    ['x-amz-checksum-algorithm', name.toUpperCase()],
    ['x-amz-checksum-type', checksumType || (typesOf(name)[0] ?? '')],
  ]
}

/** The first type is the usual one. */
function typesOf(name: ChecksumName): readonly ChecksumType[] {
  if (name === 'crc64nvme') return ['FULL_OBJECT']
  return isCrc(name) ? ['COMPOSITE', 'FULL_OBJECT'] : ['COMPOSITE']
}

/** Returns the fields that the object gets. A wrong checksum of the client is refused. */
export function checksumsOf(
  digests: Digests,
  { fields }: Pick<Ask, 'fields'>,
  { algorithm, checksumType }: DeclaredChecksum,
  parts: readonly UploadedPart[],
): Result<readonly StoredField[], Problem> {
  const found: StoredField[] = []
  const wantedType = fields.get('x-amz-checksum-type')?.toUpperCase() ?? checksumType
  for (const name of CHECKSUMS) {
    const stated = fields.get(PREFIX + name)
    if (stated === undefined && name !== algorithm) continue
    const own = parts.map(({ checksums }) => fromBase64(valueOf(checksums, PREFIX + name) ?? ''))
    const values = own.flatMap((value) => (value === undefined || value.length === 0 ? [] : [value]))
    if (values.length < own.length) {
      if (stated === undefined) continue
      return problem(
        'InvalidRequest',
        `${PREFIX}${name} cannot be compared, because some parts have no such checksum: name it when the upload begins.`,
      )
    }
    const types = typesOf(name).filter((type) => wantedType === '' || type === wantedType)
    if (types.length === 0) return problem('InvalidRequest', `The checksum ${name} cannot have the type ${wantedType}.`)
    const candidates = types.map((type) => ({ type, value: joined(digests, { name, type }, values, parts) }))
    const right = candidates.find(({ value }) => stated === undefined || isSame(stated, value))
    if (right === undefined) return problem('BadDigest', `The object has another checksum than ${PREFIX}${name} says.`)
    found.push({ name: PREFIX + name, value: right.value }, { name: TYPE, value: right.type })
  }
  return ok(found)
}

/** Some programs leave out the number of parts. */
const isSame = (stated: string, value: string): boolean => stated === value || stated === value.replace(/-\d+$/, '')

export const valueOf = (fields: readonly StoredField[], name: string): string | undefined =>
  fields.find((one) => one.name === name)?.value

function joined(
  digests: Digests,
  { name, type }: { readonly name: ChecksumName; readonly type: ChecksumType },
  values: readonly Uint8Array[],
  parts: readonly UploadedPart[],
): string {
  if (type === 'FULL_OBJECT' && isCrc(name))
    return toBase64(
      joinCrcs(
        name,
        values.map((crc, at) => ({ crc, sizeBytes: parts[at]?.sizeBytes ?? 0 })),
      ),
    )
  const hasher = digests[name]()
  hasher.update(concatBytes(values))
  return `${toBase64(hasher.digest())}-${values.length}`
}

/** Writes checksums as elements such as `ChecksumCRC32`. */
export function checksumElements(fields: readonly StoredField[]): Tree {
  return fields.flatMap(({ name, value }) => {
    if (!name.startsWith(PREFIX)) return []
    const short = name.slice(PREFIX.length)
    return [[short === 'type' ? 'ChecksumType' : `Checksum${short.toUpperCase()}`, value] as const]
  })
}

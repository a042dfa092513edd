/**
 * The support table for every header and query parameter that AWS documents for the implemented operations. `served`
 * behaves as on AWS. `taken` is accepted and ignored, which is harmless. The rest is rejected with a hint, because
 * ignoring it would imply a guarantee. Unlisted names are ignored. `docs/reference/s3-compatibility.md` has the same
 * list.
 */
import { ok, type Result } from '../../platform/base/index.ts'
import type { S3Request } from './request.ts'
import { CHECKSUMS, CHECKSUM_PREFIX, trailersIn } from './checksum-headers.ts'
import { s3Error, type S3Error } from './errors.ts'

/**
 * An unsupported header or parameter. `set` is the hint in the error message. Values in `fits` match Skein's behaviour
 * and are accepted, as is an empty value.
 */
type Unsupported = { readonly set: string; readonly fits?: readonly string[] }
export type Support = 'served' | 'taken' | Unsupported

const KEYS: Unsupported = { set: 'set no key for the encryption, and encrypt before you send' }
const KMS: Unsupported = {
  set: 'set the encryption to AES256, which stands for that of the servers’ disks, or to none',
}
const LOCKS: Unsupported = { set: 'set no lock, retention or hold' }
const OWNER: Unsupported = { set: 'set the expected owner to skein, or to none', fits: ['skein'] }
const TAG: Unsupported = { set: 'set a condition on the ETag instead (if-match), or none' }

/**
 * The support level of each S3 header and query parameter. A trailing `*` matches any name with that prefix that has no
 * entry of its own.
 */
const SUPPORT: Readonly<Record<string, Support>> = {
  'cache-control': 'served',
  'content-disposition': 'served',
  'content-encoding': 'served',
  'content-language': 'served',
  'content-length': 'served',
  'content-md5': 'served',
  'content-type': 'served',
  expires: 'served',
  'if-match': 'served',
  'if-modified-since': 'served',
  'if-none-match': 'served',
  'if-unmodified-since': 'served',
  range: 'served',
  'x-amz-acl': {
    set: 'set the ACL to private, and give access with skein bucket allow or skein bucket public',
    fits: ['private', 'bucket-owner-full-control'],
  },
  'x-amz-bucket-namespace': 'taken',
  'x-amz-bucket-object-lock-enabled': { ...LOCKS, fits: ['false'] },
  'x-amz-bypass-governance-retention': 'taken',
  ...Object.fromEntries(CHECKSUMS.map((name) => [CHECKSUM_PREFIX + name, 'served' as const])),
  'x-amz-checksum-algorithm': 'served',
  'x-amz-checksum-mode': 'served',
  'x-amz-checksum-type': 'served',
  'x-amz-checksum-*': { set: `set one of the checksums ${CHECKSUMS.join(', ')}, or none` },
  'x-amz-confirm-remove-self-bucket-access': 'taken',
  'x-amz-copy-source': 'served',
  'x-amz-copy-source-if-match': 'served',
  'x-amz-copy-source-if-modified-since': 'served',
  'x-amz-copy-source-if-none-match': 'served',
  'x-amz-copy-source-if-unmodified-since': 'served',
  'x-amz-copy-source-range': 'served',
  'x-amz-copy-source-server-side-encryption-customer-*': KEYS,
  'x-amz-expected-bucket-owner': OWNER,
  // Ignoring ACL grant headers never widens access. Clients send them to give the bucket owner access that it already
  // has.
  'x-amz-grant-*': 'taken',
  'x-amz-if-match-initiated-time': TAG,
  'x-amz-if-match-last-modified-time': TAG,
  'x-amz-if-match-size': TAG,
  'x-amz-max-parts': 'served',
  'x-amz-meta-*': 'served',
  'x-amz-metadata-directive': 'served',
  'x-amz-mfa': 'taken',
  'x-amz-mp-object-size': 'served',
  'x-amz-object-annotation-directive': 'taken',
  'x-amz-object-attributes': 'served',
  'x-amz-object-lock-*': { ...LOCKS, fits: ['OFF'] },
  'x-amz-object-ownership': 'taken',
  'x-amz-optional-object-attributes': 'taken',
  'x-amz-part-number-marker': 'served',
  'x-amz-request-payer': 'taken',
  'x-amz-sdk-checksum-algorithm': 'taken',
  'x-amz-server-side-encryption': { ...KMS, fits: ['AES256'] },
  'x-amz-server-side-encryption-aws-kms-key-id': KMS,
  'x-amz-server-side-encryption-bucket-key-enabled': 'taken',
  'x-amz-server-side-encryption-context': KMS,
  'x-amz-server-side-encryption-customer-*': KEYS,
  'x-amz-source-expected-bucket-owner': OWNER,
  'x-amz-storage-class': 'taken',
  'x-amz-tagging': { set: 'set no tags, and use the metadata instead' },
  'x-amz-tagging-directive': 'taken',
  'x-amz-transition-default-minimum-object-size': 'taken',
  'x-amz-website-redirect-location': 'taken',
  'x-amz-write-offset-bytes': { set: 'send the whole object, or use a multipart upload' },

  'bucket-region': 'taken',
  'continuation-token': 'served',
  delimiter: 'served',
  'encoding-type': { set: 'set it to url, or to nothing', fits: ['url'] },
  'fetch-owner': 'served',
  'key-marker': 'served',
  'list-type': 'served',
  marker: 'served',
  'max-buckets': 'served',
  'max-keys': 'served',
  'max-parts': 'served',
  'max-uploads': 'served',
  metadata: 'served',
  'part-number-marker': 'served',
  partNumber: 'served',
  prefix: 'served',
  'response-*': 'served',
  'start-after': 'served',
  'upload-id-marker': 'served',
  uploadId: 'served',
  'version-id-marker': 'served',
  versionId: 'served',
  'x-id': 'served',
}

const KNOWN: ReadonlyMap<string, Support> = new Map(Object.entries(SUPPORT))
const WILDCARDS = Array.from(KNOWN).flatMap(([name, decision]) =>
  name.endsWith('*') ? [[name.slice(0, -1), decision] as const] : [],
)

/** All header and parameter names in the support table. */
export const LISTED_NAMES: readonly string[] = [...KNOWN.keys()]

/** Looks up a header or parameter in the support table. Returns undefined if it is not listed. */
export function supportOf(name: string): Support | undefined {
  const plain = name.toLowerCase()
  return KNOWN.get(name) ?? KNOWN.get(plain) ?? WILDCARDS.find(([beginning]) => plain.startsWith(beginning))?.[1]
}

/** Whether a query parameter is part of the signature, or a header carried by a presigned URL. */
export const isHeaderParameter = (parameter: string): boolean => /^x-/i.test(parameter)

/** Rejects a request with an unsupported header, parameter or value. */
export function checkSupported({
  fields,
  parameters,
}: Pick<S3Request, 'fields' | 'parameters'>): Result<void, S3Error> {
  // Headers in a presigned URL's query have already been merged into `fields`.
  const queryParameters = Array.from(parameters).filter(([name]) => !isHeaderParameter(name))
  const announced = trailersIn({ fields }).map((name) => [name, 'announced'] as const)
  for (const [name, value] of [...fields, ...queryParameters, ...announced]) {
    const decision = supportOf(name)
    if (typeof decision !== 'object' || value === '') continue
    if (decision.fits?.some((fitting) => fitting.toLowerCase() === value.toLowerCase()) === true) continue
    return s3Error('NotImplemented', `The request has ${name}, which is not supported in this form: ${decision.set}.`)
  }
  return ok()
}

/** ListObjects and ListObjectsV2: one listing, two response formats. */
import {
  excerpt,
  fromBase64,
  fromLatin1,
  headerText,
  latin1,
  ok,
  toBase64,
  utf8,
  type Result,
} from '../../platform/base/index.ts'
import { xmlResponse } from './response.ts'
import { MAX_KEY_BYTES, decodeKey, type S3Request } from './request.ts'
import { CHECKSUM_PREFIX } from './checksum-headers.ts'
import { listObjects, type Entry, type Page } from './listing.ts'
import { percentEncoded } from './percent-encoding.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { Operation } from './context.ts'
import { isoDate } from '../../protocol/http/index.ts'
import { isWritable, type Tree } from './xml.ts'
import type { ObjectHead } from '../metadata/index.ts'
import { isTrue, parseCount } from './scalars.ts'

const MAX_KEYS = 1000

export const listAll: Operation = (context, req, reply) => {
  const { parameters } = req
  const isV2 = parameters.get('list-type') === '2'
  const find = (name: string): string => latin1(utf8(parameters.get(name) ?? ''))
  const maxKeys = parseMaxKeys(req)
  if (!maxKeys.ok) return reply(maxKeys)
  const token = parameters.get('continuation-token') || undefined
  const before = token === undefined ? undefined : fromBase64(token)
  if (token !== undefined && before === undefined)
    return reply(s3Error('InvalidArgument', 'The continuation token was not issued by this server.'))
  const after = isV2 ? (before === undefined ? find('start-after') : latin1(before)) : parseMarker(req, 'marker')
  const listing = { prefix: find('prefix'), delimiter: find('delimiter'), after, limit: maxKeys.value }
  return listObjects(context, req, listing, (page) => {
    if (!page.ok) return reply(page)
    const { entries, next } = page.value
    // With `max-keys=0` the response is never truncated.
    const isTruncated = next !== undefined && listing.limit > 0
    const written = keyFormatter(req)
    const common: Tree = [
      ['Name', req.bucket],
      ['Prefix', written(listing.prefix)],
      ['Delimiter', listing.delimiter === '' ? undefined : written(listing.delimiter)],
      ['MaxKeys', listing.limit],
      ['EncodingType', parameters.get('encoding-type')],
      ['IsTruncated', isTruncated],
    ]
    const pagination = isV2 ? v2Elements(req, page.value, isTruncated) : v1Elements(req, page.value, isTruncated, after)
    return reply(ok(xmlResponse('ListBucketResult', [...common, ...pagination, ...entriesOf(entries, req, isV2)])))
  })
}

export function parseMaxKeys({ parameters }: S3Request): Result<number, S3Error> {
  const parameter = parameters.get('max-keys') ?? ''
  const requested = parseCount(parameter, MAX_KEYS)
  if (requested !== undefined) return ok(Math.min(MAX_KEYS, requested))
  return s3Error('InvalidArgument', `max-keys must be a number, not ${excerpt(parameter)}.`)
}

function v2Elements(req: S3Request, { entries, next = '' }: Page, isTruncated: boolean): Tree {
  const { parameters } = req
  const startAfter = parameters.get('start-after')
  return [
    ['KeyCount', entries.length],
    ['StartAfter', startAfter === undefined ? undefined : keyFormatter(req)(latin1(utf8(startAfter)))],
    ['ContinuationToken', parameters.get('continuation-token')],
    ['NextContinuationToken', isTruncated ? toBase64(fromLatin1(next)) : undefined],
  ]
}

function v1Elements(req: S3Request, { next = '' }: Page, isTruncated: boolean, after: string): Tree {
  return [
    ['Marker', keyFormatter(req)(after)],
    ['NextMarker', isTruncated ? formatMarker(req, next) : undefined],
  ]
}

/**
 * The prefix of base64-encoded pagination markers. It is longer than any object key, so it cannot be mistaken for one.
 */
const ENCODED = '~'.repeat(MAX_KEY_BYTES + 1)

/**
 * Formats a pagination marker. A key that XML cannot represent is base64-encoded: the client echoes the marker, and a
 * lossy one would skip or repeat objects.
 */
export function formatMarker(req: S3Request, name: string): string {
  const marker = keyFormatter(req)(name)
  return isWritable(marker) ? marker : ENCODED + toBase64(fromLatin1(name))
}

/** Parses a pagination marker; the inverse of `formatMarker`. */
export function parseMarker({ parameters }: S3Request, parameter: string): string {
  const marker = parameters.get(parameter) ?? ''
  const encoded = marker.startsWith(ENCODED) ? fromBase64(marker.slice(ENCODED.length)) : undefined
  return latin1(encoded ?? utf8(marker))
}

/** Returns the formatter for object keys. Clients request URL encoding because XML cannot hold every character. */
export function keyFormatter({ parameters }: S3Request): (key: string) => string {
  return parameters.get('encoding-type')?.toLowerCase() === 'url'
    ? (key) => percentEncoded(fromLatin1(key), true)
    : decodeKey
}

function entriesOf(entries: readonly Entry[], req: S3Request, isV2: boolean): Tree {
  const written = keyFormatter(req)
  const hasOwner = !isV2 || isTrue(req.parameters.get('fetch-owner'))
  const hasMetadata = isTrue(req.parameters.get('metadata'))
  return entries.map((entry) =>
    'group' in entry
      ? ['CommonPrefixes', [['Prefix', written(entry.group)]]]
      : [
          'Contents',
          [
            ['Key', written(entry.key)],
            ['LastModified', isoDate(entry.head.modifiedMs)],
            ['ETag', `"${entry.head.etag}"`],
            ['Size', entry.head.sizeBytes],
            ['StorageClass', 'STANDARD'],
            ['Owner', hasOwner ? OWNER : undefined],
            ['UserMetadata', hasMetadata ? metadataOf(entry.head) : undefined],
          ],
        ],
  )
}

/**
 * Formats `UserMetadata` for MinIO's client, which compares it between source and target: `x-amz-meta-*` names are
 * capitalized. Names that are invalid in XML are omitted.
 */
function metadataOf({ fields }: ObjectHead): Tree {
  return fields.flatMap(({ name, value }) => {
    if (name.startsWith(CHECKSUM_PREFIX) || !/^[a-z][\w.-]*$/.test(name)) return []
    const isUserMetadata = name.startsWith('x-amz-meta-')
      ? name.replaceAll(/(?<=^|-)[a-z]/g, (first) => first.toUpperCase())
      : name
    return [[isUserMetadata, headerText(value)] as const]
  })
}

/** The owner of every bucket and object is the cluster. */
export const OWNER: Readonly<Tree> = [
  ['ID', 'skein'],
  ['DisplayName', 'skein'],
]

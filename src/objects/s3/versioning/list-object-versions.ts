/** ListObjectVersions. Clients also use it to empty unversioned buckets. */
import { latin1, ok, utf8, type Result } from '../../../platform/base/index.ts'
import { MAX_VERSION_ID, FIRST_VERSION_ID, isVersionId, versionSortKey } from '../../metadata/index.ts'
import { xmlResponse } from '../response.ts'
import type { S3Request } from '../request.ts'
import { parseMarker, formatMarker, parseMaxKeys, OWNER, keyFormatter } from '../list-objects.ts'
import { s3Error, type S3Error } from '../errors.ts'
import type { Operation } from '../context.ts'
import { isoDate } from '../../../protocol/http/index.ts'
import type { Tree } from '../xml.ts'
import { listVersions, type VersionEntry, type VersionListingRequest } from './listing.ts'
import { idOf, NULL_VERSION } from './version-ids.ts'

export const listAllVersions: Operation = (context, req, reply) => {
  const parsed = parseListing(req)
  if (!parsed.ok) return reply(parsed)
  const listing = parsed.value
  return listVersions(context, req, listing, (page) => {
    if (!page.ok) return reply(page)
    const { entries } = page.value
    const last = entries.at(-1)
    // With `max-keys=0` the response is never truncated.
    const isTruncated = page.value.isTruncated && last !== undefined
    const written = keyFormatter(req)
    const tree: Tree = [
      ['Name', req.bucket],
      ['Prefix', written(listing.prefix)],
      ['KeyMarker', written(listing.after)],
      ['VersionIdMarker', req.parameters.get('version-id-marker') ?? ''],
      ['Delimiter', listing.delimiter === '' ? undefined : written(listing.delimiter)],
      ['MaxKeys', listing.limit],
      ['EncodingType', req.parameters.get('encoding-type')],
      ['IsTruncated', isTruncated],
      ...(isTruncated ? nextOf(req, last) : []),
      ...entries.map((entry) => elementOf(entry, written)),
    ]
    return reply(ok(xmlResponse('ListVersionsResult', tree)))
  })
}

function parseListing(req: S3Request): Result<VersionListingRequest, S3Error> {
  const { parameters } = req
  const find = (name: string): string => latin1(utf8(parameters.get(name) ?? ''))
  const maxKeys = parseMaxKeys(req)
  if (!maxKeys.ok) return maxKeys
  const [after, version] = [parseMarker(req, 'key-marker'), find('version-id-marker')]
  if (after === '' && version !== '')
    return s3Error('InvalidArgument', 'A version-id-marker needs the key-marker that came with it.')
  // Older releases returned `null` as the version id marker, because an object had only one version.
  const id = version === '' || version === NULL_VERSION ? MAX_VERSION_ID : version
  if (!isVersionId(id)) return s3Error('InvalidArgument', 'The version-id-marker was not issued by this server.')
  const afterVersion = after === '' ? '' : versionSortKey(after, id)
  return ok({ prefix: find('prefix'), delimiter: find('delimiter'), after, afterVersion, limit: maxKeys.value })
}

/**
 * `NextVersionIdMarker` is an internal id, never `null`: clients delete a page's versions before requesting the next,
 * and a deleted null version could not be located.
 */
const nextOf = (req: S3Request, last: VersionEntry): Tree => [
  ['NextKeyMarker', formatMarker(req, 'group' in last ? last.group : last.key)],
  ['NextVersionIdMarker', 'group' in last ? MAX_VERSION_ID : last.head.version || FIRST_VERSION_ID],
]

function elementOf(entry: VersionEntry, written: (key: string) => string): Tree[number] {
  if ('group' in entry) return ['CommonPrefixes', [['Prefix', written(entry.group)]]]
  const { key, head, isLatest } = entry
  const common: Tree = [
    ['Key', written(key)],
    ['VersionId', idOf(head)],
    ['IsLatest', isLatest],
    ['LastModified', isoDate(head.modifiedMs)],
  ]
  if (head.isMarker) return ['DeleteMarker', [...common, ['Owner', OWNER]]]
  const content: Tree = [
    ['ETag', `"${head.etag}"`],
    ['Size', head.sizeBytes],
    ['StorageClass', 'STANDARD'],
    ['Owner', OWNER],
  ]
  return ['Version', [...common, ...content]]
}

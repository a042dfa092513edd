/** ListMultipartUploads: a bucket's incomplete uploads, ordered by object key. */
import { fromLatin1, latin1, ok, utf8, type Result } from '../../../platform/base/index.ts'
import type { KeyValue } from '../../../protocol/etcd/index.ts'
import { xmlResponse } from '../response.ts'
import type { S3Request } from '../request.ts'
import { guardRanges, checkGuards } from '../guard.ts'
import { parseMarker, formatMarker, OWNER, keyFormatter } from '../list-objects.ts'
import { type S3Error, s3Error } from '../errors.ts'
import type { OperationContext, Operation } from '../context.ts'
import { isoDate } from '../../../protocol/http/index.ts'
import type { Tree } from '../xml.ts'
import { decodeUpload, uploadIn, uploadPrefix } from './records.ts'
import { latin1PrefixEnd, range } from '../../metadata/index.ts'
import { parseCount } from '../scalars.ts'

const MAX_UPLOADS = 1000

export type OpenUpload = { readonly key: string; readonly id: string; readonly createdMs: number }

/** Scans incomplete uploads in a key range until `take` returns false. */
export function eachUpload(
  { store }: Pick<OperationContext, 'store'>,
  req: S3Request,
  { from, end }: { readonly from: string; readonly end: string },
  take: (upload: OpenUpload) => boolean,
  done: (result: Result<void, S3Error>) => void,
): void {
  const ranges = [...guardRanges(req), range(fromLatin1(from), fromLatin1(end), MAX_UPLOADS)]
  store.read(ranges, req.untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!rest.ok) return done(rest)
    const kvs = rest.value[0]?.kvs ?? []
    for (const stored of kvs) {
      const upload = openIn(req.bucket, stored)
      if (upload !== undefined && !take(upload)) return done(ok())
    }
    const last = kvs.at(-1)
    if (last === undefined || rest.value[0]?.more !== true) return done(ok())
    return eachUpload({ store }, req, { from: `${latin1(last.key)}\0`, end }, take, done)
  })
}

function openIn(bucket: string, { key, value }: KeyValue): OpenUpload | undefined {
  const upload = decodeUpload(value)
  if (!upload.ok || upload.value.etag !== '') return undefined
  return { ...uploadIn(bucket, key), createdMs: upload.value.createdMs }
}

export const listUploads: Operation = (context, req, reply) => {
  const { parameters, bucket } = req
  const find = (name: string): string => latin1(utf8(parameters.get(name) ?? ''))
  const requested = parseCount(parameters.get('max-uploads'), MAX_UPLOADS)
  if (requested === undefined) return reply(s3Error('InvalidArgument', 'max-uploads must be a number.'))
  const maxUploads = Math.min(MAX_UPLOADS, requested)
  const [prefix, delimiter, marker, idMarker] = [
    find('prefix'),
    find('delimiter'),
    parseMarker(req, 'key-marker'),
    find('upload-id-marker'),
  ]
  const base = uploadPrefix(bucket)
  // Without `upload-id-marker`, skip all uploads of the `key-marker` object.
  const after = marker === '' ? '' : `${base}${marker}\0${idMarker === '' ? 'g' : `${idMarker}\0`}`
  const start = `${base}${prefix}`
  const [uploads, groups] = [[] as OpenUpload[], new Set<string>()]
  let isTruncated = false
  const take = (upload: OpenUpload): boolean => {
    const at = delimiter === '' ? -1 : upload.key.indexOf(delimiter, prefix.length)
    const group = at === -1 ? undefined : upload.key.slice(0, at + delimiter.length)
    if (group !== undefined && (groups.has(group) || group === marker)) return true
    isTruncated = uploads.length + groups.size >= maxUploads
    if (isTruncated) return false
    if (group === undefined) uploads.push(upload)
    else groups.add(group)
    return true
  }
  return eachUpload(
    context,
    req,
    { from: after > start ? after : start, end: latin1PrefixEnd(start) },
    take,
    (read) => {
      if (!read.ok) return reply(read)
      const written = keyFormatter(req)
      const [last, lastGroup] = [uploads.at(-1), Array.from(groups).at(-1)]
      const isGroup = lastGroup !== undefined && (last === undefined || lastGroup > last.key)
      const next: Tree = isTruncated
        ? [
            ['NextKeyMarker', formatMarker(req, isGroup ? lastGroup : (last?.key ?? ''))],
            ['NextUploadIdMarker', isGroup ? '' : (last?.id ?? '')],
          ]
        : []
      const tree: Tree = [
        ['Bucket', bucket],
        ['KeyMarker', written(marker)],
        ['UploadIdMarker', idMarker],
        ...next,
        ['Prefix', written(prefix)],
        ['Delimiter', delimiter === '' ? undefined : written(delimiter)],
        ['EncodingType', parameters.get('encoding-type')],
        ['MaxUploads', maxUploads],
        ['IsTruncated', isTruncated && maxUploads > 0],
        ...uploads.map((upload): Tree[number] => ['Upload', describe(upload, written)]),
        ...Array.from(groups, (group): Tree[number] => ['CommonPrefixes', [['Prefix', written(group)]]]),
      ]
      return reply(ok(xmlResponse('ListMultipartUploadsResult', tree)))
    },
  )
}

function describe({ key, id, createdMs }: OpenUpload, written: (key: string) => string): Tree {
  return [
    ['Key', written(key)],
    ['UploadId', id],
    ['Initiator', OWNER],
    ['Owner', OWNER],
    ['StorageClass', 'STANDARD'],
    ['Initiated', isoDate(createdMs)],
  ]
}

/** CopyObject, and the source lookup that it shares with UploadPartCopy. */
import { excerpt, ok, toBase64, toHex, type Result } from '../../platform/base/index.ts'
import { headersToStore, xmlResponse, type S3Response, type HeaderList } from './response.ts'
import { withFreshDeadline, type S3Request } from './request.ts'
import { writeObject } from './write-object.ts'
import { checksumHeaders, CHECKSUMS, CHECKSUM_PREFIX, CHECKSUM_TYPE, type ChecksumName } from './checksum-headers.ts'
import { checkReadPreconditions } from './preconditions.ts'
import { parseCopySource, type CopySource } from './copy-source.ts'
import type { Digests } from './digests.ts'
import { contentOf, findObject, type FoundObject } from './find-object.ts'
import { copyContent, readAll, UNREADABLE } from './object-reader.ts'
import { s3Error, type S3Error } from './errors.ts'
import type { OperationContext, Operation } from './context.ts'
import { isoDate } from '../../protocol/http/index.ts'
import { checksumElements, parseDeclaredChecksum } from './multipart/checksums.ts'
import { newVersionHeaders } from './versioning/version-ids.ts'
import { CHANGED } from './commit-loop.ts'
import { invocationOf, isOwnWrite, type ObjectWrite, type WriteResult } from './write-unversioned.ts'
import type { ObjectHead, StoredHeader } from '../metadata/index.ts'

export type Source = FoundObject & {
  readonly from: Pick<S3Request, 'bucket' | 'key'>
  /** Whether `x-amz-copy-source` has a `versionId`. */
  readonly isNamed: boolean
}

/** Reads the object named by `x-amz-copy-source`, and checks the source preconditions. */
export function readSource(
  { store }: Pick<OperationContext, 'store'>,
  req: S3Request,
  done: (source: Result<Source, S3Error>) => void,
): void {
  const named = parseCopySource(req.fields.get('x-amz-copy-source') ?? '')
  if (!named.ok) return done(named)
  const { version } = named.value
  const find = ([place, ...others]: CopySource['places']): void => {
    if (place === undefined) return done(NO_SOURCE)
    const from = { ...req, ...place, right: 'read' } as const
    return findObject({ store }, from, { version, withBytes: true }, (found) => {
      if (!found.ok) {
        const { code } = found.error
        return code === 'NoSuchKey' || (code === 'NoSuchVersion' && others.length > 0) ? find(others) : done(found)
      }
      const checked = checkReadPreconditions(req, found.value.head, 'x-amz-copy-source-')
      if (!checked.ok || checked.value === 'not changed')
        return done(s3Error('PreconditionFailed', 'The source of the copy does not meet the conditions.'))
      return done(ok({ ...found.value, from, isNamed: version !== undefined }))
    })
  }
  return find(named.value.places)
}

const NO_SOURCE = s3Error('NoSuchKey', 'The source of the copy does not exist.')

export const copySourceHeaders = ({ version }: Pick<Source, 'version'>): HeaderList =>
  version === undefined ? [] : [['x-amz-copy-source-version-id', version]]

export const copyObject: Operation = (context, req, reply) =>
  readSource(context, req, (source) => {
    if (!source.ok) return reply(source)
    const { from, head: old, seen, version, isNamed } = source.value
    const directive = req.fields.get('x-amz-metadata-directive')?.toUpperCase() || 'COPY'
    if (directive !== 'COPY' && directive !== 'REPLACE')
      return reply(
        s3Error('InvalidArgument', `x-amz-metadata-directive must be COPY or REPLACE, not ${excerpt(directive)}.`),
      )
    const replaces = directive === 'REPLACE'
    const declared = parseDeclaredChecksum(req)
    if (!declared.ok) return reply(declared)
    const algorithm = CHECKSUMS.find((name) => name === declared.value.algorithm)
    const isSelf = from.bucket === req.bucket && from.key === req.key
    // A self-copy with a version id is allowed: that is how S3 users restore a noncurrent version.
    if (isSelf && !replaces && !isNamed && algorithm === undefined)
      return reply(s3Error('InvalidRequest', 'A copy of an object onto itself must replace its metadata or checksum.'))
    const headers = headersToStore(req)
    if (headers === undefined)
      return reply(s3Error('MetadataTooLarge', 'The metadata of the object exceeds the limit of 8 KiB.'))
    const metadata = replaces ? headers : old.fields.filter(({ name }) => !name.startsWith(CHECKSUM_PREFIX))
    // Only an unversioned self-copy reuses the stored content. Versions never share content, because each can be
    // deleted independently.
    const keepsContent = isSelf && version === undefined && algorithm === undefined
    const copying = keepsContent ? inheritedChecksums(old) : createCopyHasher(context.digests, old, algorithm)
    // A copy of the current version onto itself is atomic: it must not undo a concurrent write or deletion.
    const basis = isSelf && old.replacedMs === 0 ? { basis: seen } : {}
    const finish = (copied: Result<Partial<ObjectWrite>, S3Error>): void => {
      if (!copied.ok) return reply(copied)
      const { etag, checksums } = copying.end()
      const modifiedMs = Math.floor(context.clock.wallMs())
      const fields = [...metadata, ...checksums]
      const head = { sizeBytes: old.sizeBytes, etag, fields, modifiedMs, invocation: invocationOf(req) }
      const responseFor = (written: WriteResult): S3Response => ({
        ...xmlResponse('CopyObjectResult', [
          ['LastModified', isoDate(written.modifiedMs ?? modifiedMs)],
          ['ETag', `"${etag}"`],
          ...checksumElements(checksumHeaders(checksums)),
        ]),
        fields: [
          ...copySourceHeaders(source.value),
          ...newVersionHeaders(written),
          ...context.rules.expirationHeaders(req, { ...head, ...written }),
        ],
      })
      // Renew the request's deadline: copying a large object may have used it up.
      const now = withFreshDeadline(context, req)
      return writeObject(
        context,
        { request: now, head, isDone: isOwnWrite(head), ...basis, ...copied.value },
        (done) => {
          // Do not retry after the client has disconnected: the copy could overwrite a newer write.
          if (done === CHANGED && req.isCancelled?.() !== true) copyObject(context, now, reply)
          else reply(done.ok ? ok(responseFor(done.value)) : done)
        },
      )
    }
    if (keepsContent) return finish(ok({}))
    // A packed source is read too: a copy of its pointer could outlive the pack, which a sweep may have sealed.
    if (seen.blobs.length === 0 && old.sizeBytes <= context.quota.inlineBytes())
      return readAll(contentOf(context, source.value), (read) => {
        if (!read.ok || read.value.length !== old.sizeBytes) return finish(UNREADABLE)
        copying.update(read.value)
        return finish(ok({ content: { bytes: read.value } }))
      })
    return copyContent(
      context,
      contentOf(context, source.value),
      (copy) => finish(copy.ok ? ok({ content: { written: copy.value } }) : copy),
      copying.update,
    )
  })

type CopyChecksums = { readonly etag: string; readonly checksums: readonly StoredHeader[] }
/** Hashes content while it is copied, to produce the copy's ETag and checksums. */
type CopyHasher = { readonly update: (bytes: Uint8Array) => void; readonly end: () => CopyChecksums }

const inheritedChecksums = ({ etag, fields }: ObjectHead): CopyHasher => ({
  update() {},
  end: () => ({ etag, checksums: fields.filter(({ name }) => name.startsWith(CHECKSUM_PREFIX)) }),
})

/**
 * The ETag and a composite checksum of a multipart object derive from its parts. Its copy has one part, so both are
 * computed again. A requested `algorithm` replaces the checksums of the source.
 */
function createCopyHasher(digests: Digests, head: ObjectHead, algorithm: ChecksumName | undefined): CopyHasher {
  const md5 = head.etag.includes('-') ? digests.md5() : undefined
  if (md5 === undefined && algorithm === undefined) return inheritedChecksums(head)
  const storedChecksums = checksumHeaders(head.fields)
  const isComposite = storedChecksums.some(({ name, value }) => name === CHECKSUM_TYPE && value === 'COMPOSITE')
  const inherited = CHECKSUMS.filter(
    (name) => isComposite && storedChecksums.some((header) => header.name === CHECKSUM_PREFIX + name),
  )
  const computed = (algorithm === undefined ? inherited : [algorithm]).map((name) => ({
    name: CHECKSUM_PREFIX + name,
    hasher: digests[name](),
  }))
  return {
    update(bytes) {
      md5?.update(bytes)
      for (const { hasher } of computed) hasher.update(bytes)
    },
    end: () => ({
      etag: md5 === undefined ? head.etag : toHex(md5.digest()),
      checksums:
        computed.length === 0
          ? storedChecksums
          : computed.map(({ name, hasher }) => ({ name, value: toBase64(hasher.digest()) })),
    }),
  }
}

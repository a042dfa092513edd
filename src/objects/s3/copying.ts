/** CopyObject, and the source lookup that it shares with UploadPartCopy. */
import type { Result } from '../../platform/base/index.ts'
import { ok, toBase64, toHex } from '../../platform/base/index.ts'
import type { Answer, Fields } from './answer.ts'
import { storedFields, xmlAnswer } from './answer.ts'
import type { Ask } from './ask.ts'
import { renewed } from './ask.ts'
import { changeObject } from './changing.ts'
import type { ChecksumName } from './checksum-names.ts'
import { checksumFields, CHECKSUMS, PREFIX, TYPE } from './checksum-names.ts'
import { judgeRead } from './conditions.ts'
import type { CopySource } from './copy-source.ts'
import { parseCopySource } from './copy-source.ts'
import type { Digests } from './digests.ts'
import type { FoundObject } from './found-object.ts'
import { contentOf, findObject } from './found-object.ts'
import { copyContent } from './object-reading.ts'
import type { Problem } from './problem.ts'
import { problem } from './problem.ts'
import type { Context, Operation } from './service-types.ts'
import { isoDate } from './times.ts'
import { checksumElements, declaredIn } from './uploads/checksums.ts'
import { newVersionFields } from './versions/names.ts'
import type { Change, Written } from './writing.ts'
import { CHANGED, invocationOf, isOwn } from './writing.ts'
import type { ObjectHead, StoredField } from '../metadata/index.ts'

export type Source = FoundObject & {
  readonly from: Pick<Ask, 'bucket' | 'key'>
  /** Whether `x-amz-copy-source` has a `versionId`. */
  readonly isNamed: boolean
}

/** Reads the object named by `x-amz-copy-source`, and checks the source preconditions. */
export function readSource(
  { store }: Pick<Context, 'store'>,
  ask: Ask,
  done: (source: Result<Source, Problem>) => void,
): void {
  const named = parseCopySource(ask.fields.get('x-amz-copy-source') ?? '')
  if (!named.ok) return done(named)
  const { version } = named.value
  const find = ([place, ...others]: CopySource['places']): void => {
    if (place === undefined) return done(NO_SOURCE)
    const from = { ...ask, ...place, right: 'read' } as const
    return findObject({ store }, from, { version, withBytes: true }, (found) => {
      if (!found.ok) {
        const { code } = found.error
        return code === 'NoSuchKey' || (code === 'NoSuchVersion' && others.length > 0) ? find(others) : done(found)
      }
      const judged = judgeRead(ask, found.value.head, 'x-amz-copy-source-')
      if (!judged.ok || judged.value === 'not changed')
        return done(problem('PreconditionFailed', 'The source of the copy does not meet the conditions.'))
      return done(ok({ ...found.value, from, isNamed: version !== undefined }))
    })
  }
  return find(named.value.places)
}

const NO_SOURCE = problem('NoSuchKey', 'The source of the copy does not exist.')

export const sourceFields = ({ version }: Pick<Source, 'version'>): Fields =>
  version === undefined ? [] : [['x-amz-copy-source-version-id', version]]

export const copyObject: Operation = (context, ask, reply) =>
  readSource(context, ask, (source) => {
    if (!source.ok) return reply(source)
    const { from, head: old, seen, bytes, version, isNamed } = source.value
    const directive = ask.fields.get('x-amz-metadata-directive')?.toUpperCase() || 'COPY'
    if (directive !== 'COPY' && directive !== 'REPLACE')
      return reply(problem('InvalidArgument', 'x-amz-metadata-directive must be COPY or REPLACE.'))
    const replaces = directive === 'REPLACE'
    const declared = declaredIn(ask)
    if (!declared.ok) return reply(declared)
    const algorithm = CHECKSUMS.find((name) => name === declared.value.algorithm)
    const isSelf = from.bucket === ask.bucket && from.key === ask.key
    // A self-copy with a version id is allowed: that is how S3 users restore a noncurrent version.
    if (isSelf && !replaces && !isNamed && algorithm === undefined)
      return reply(problem('InvalidRequest', 'A copy of an object onto itself must replace its metadata or checksum.'))
    const own = storedFields(ask)
    if (own === undefined) return reply(problem('MetadataTooLarge', 'The metadata of an object has at most 8 KiB.'))
    const metadata = replaces ? own : old.fields.filter(({ name }) => !name.startsWith(PREFIX))
    // Versions never share content, because each can be deleted independently.
    const keepsContent = isSelf && version === undefined && algorithm === undefined
    const copying = keepsContent ? describedAs(old) : describing(context.digests, old, algorithm)
    // A copy of the current version onto itself is atomic: it must not undo a concurrent write or deletion.
    const basis = isSelf && old.replacedMs === 0 ? { basis: seen } : {}
    const finish = (copied: Result<Partial<Change>, Problem>): void => {
      if (!copied.ok) return reply(copied)
      const { etag, checksums } = copying.end()
      const modifiedMs = Math.floor(context.clock.wallMs())
      const fields = [...metadata, ...checksums]
      const head = { sizeBytes: old.sizeBytes, etag, fields, modifiedMs, invocation: invocationOf(ask) }
      const answerFor = (written: Written): Answer => ({
        ...xmlAnswer('CopyObjectResult', [
          ['LastModified', isoDate(written.modifiedMs ?? modifiedMs)],
          ['ETag', `"${etag}"`],
          ...checksumElements(checksumFields(checksums)),
        ]),
        fields: [
          ...sourceFields(source.value),
          ...newVersionFields(written),
          ...context.rules.fieldsFor(ask, { ...head, ...written }),
        ],
      })
      // Copying large content may have used up the timeout.
      const now = renewed(context, ask)
      return changeObject(context, { ask: now, head, isDone: isOwn(head), ...basis, ...copied.value }, (done) => {
        // Do not retry after the client has disconnected: the copy could overwrite a newer write.
        if (done === CHANGED && ask.isGone?.() !== true) copyObject(context, now, reply)
        else reply(done.ok ? ok(answerFor(done.value)) : done)
      })
    }
    if (keepsContent) return finish(ok({}))
    if (seen.blobs.length === 0) {
      copying.update(bytes)
      return finish(ok({ content: { bytes } }))
    }
    return copyContent(
      context,
      contentOf(context, source.value),
      (copy) => finish(copy.ok ? ok({ content: { written: copy.value } }) : copy),
      copying.update,
    )
  })

type CopyChecksums = { readonly etag: string; readonly checksums: readonly StoredField[] }
/** Hashes content while it is copied, to produce the copy's ETag and checksums. */
type CopyHasher = { readonly update: (bytes: Uint8Array) => void; readonly end: () => CopyChecksums }

const describedAs = ({ etag, fields }: ObjectHead): CopyHasher => ({
  update() {},
  end: () => ({ etag, checksums: fields.filter(({ name }) => name.startsWith(PREFIX)) }),
})

/**
 * The ETag and a composite checksum of a multipart object derive from its parts. Its copy has one part, so both are
 * computed again. A requested `algorithm` replaces the checksums of the source.
 */
function describing(digests: Digests, head: ObjectHead, algorithm: ChecksumName | undefined): CopyHasher {
  const md5 = head.etag.includes('-') ? digests.md5() : undefined
  if (md5 === undefined && algorithm === undefined) return describedAs(head)
  const known = checksumFields(head.fields)
  const isComposite = known.some(({ name, value }) => name === TYPE && value === 'COMPOSITE')
  const inherited = CHECKSUMS.filter((name) => isComposite && known.some((one) => one.name === PREFIX + name))
  const computed = (algorithm === undefined ? inherited : [algorithm]).map((name) => ({
    name: PREFIX + name,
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
          ? known
          : computed.map(({ name, hasher }) => ({ name, value: toBase64(hasher.digest()) })),
    }),
  }
}

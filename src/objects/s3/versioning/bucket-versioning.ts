/** GetBucketVersioning and PutBucketVersioning. */
import { err, ok, type Done } from '../../../platform/base/index.ts'
import {
  bucketKey,
  bucketRange,
  decodeBucket,
  deleteOp,
  encodeBucket,
  VERSIONING,
  parseVersioning,
  versionedBucketKey,
  putOp,
  unchanged,
} from '../../metadata/index.ts'
import { emptyResponse, xmlResponse } from '../response.ts'
import type { S3Request } from '../request.ts'
import { NO_BUCKET } from '../grants.ts'
import { guardRanges, checkGuards, versioningOf } from '../guard.ts'
import { s3Error, type S3Error } from '../errors.ts'
import type { BodyOperation, Operation } from '../context.ts'
import type { Store } from '../store.ts'
import { schemaViolation, type XmlSchema } from '../xml-schema.ts'
import { readXml } from '../xml.ts'

/** In S3, a response without `Status` means that versioning was never enabled. */
export const getVersioning: Operation = ({ store }, req, reply) =>
  store.read(guardRanges(req), req.untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!responses.ok || !rest.ok) return reply(rest.ok ? NO_BUCKET : rest)
    const versioning = versioningOf(responses.value)
    const status = versioning === undefined ? undefined : versioning.isOn ? 'Enabled' : 'Suspended'
    return reply(ok(xmlResponse('VersioningConfiguration', [['Status', status]])))
  })

const ONLY_ROOT = s3Error('AccessDenied', 'Only root may change the versioning of a bucket.')

/** The S3 API reference uses both `MfaDelete` and `MFADelete`. */
const SHAPE: XmlSchema = { children: { VersioningConfiguration: ['Status', 'MfaDelete', 'MFADelete'] }, repeated: [] }

export const putVersioning: BodyOperation = (context, req, { bytes }, reply) => {
  const xml = readXml(bytes)
  if (!xml.ok) return reply(xml)
  const find = (name: string): string => xml.value.children.find((child) => child.name === name)?.text.trim() ?? ''
  const status = find('Status')
  if (xml.value.name !== 'VersioningConfiguration' || (status !== 'Enabled' && status !== 'Suspended'))
    return reply(
      s3Error('MalformedXML', 'The body must be a VersioningConfiguration with the status Enabled or Suspended.'),
    )
  const violation = schemaViolation(xml.value, SHAPE)
  if (violation !== undefined) return reply(err(violation))
  if (find('MfaDelete') === 'Enabled' || find('MFADelete') === 'Enabled')
    return reply(s3Error('NotImplemented', 'MFA delete is not supported, so MfaDelete must be left out.'))
  return context.store.read(guardRanges(req), req.untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!rest.ok) return reply(rest)
    if (req.user !== undefined) return reply(ONLY_ROOT)
    return setVersioning(context, req, status === 'Enabled', (done) => reply(done.ok ? ok(emptyResponse(200)) : done))
  })
}

type Switching = { readonly store: Store }

/**
 * Enables or suspends versioning. Suspending keeps existing versions, and the bucket's record stays under its versioned
 * key.
 */
export function setVersioning(
  context: Switching,
  { bucket, untilMs }: Pick<S3Request, 'bucket' | 'untilMs'>,
  isOn: boolean,
  done: Done<void, S3Error>,
): void {
  const { store } = context
  const write = (): void =>
    store.read([bucketRange(bucket)], untilMs, (responses) => {
      if (!responses.ok) return done(responses)
      const [found] = responses.value
      const [plain] = found?.kvs ?? []
      if (plain === undefined) return done(NO_BUCKET)
      const versioning = parseVersioning(found)
      if (versioning?.isOn === isOn) return done(ok())
      const record = decodeBucket(plain.value)
      const createdMs = record.ok ? record.value.createdMs : 0
      const request = {
        compare: [
          unchanged(plain.key, plain.modRevision),
          unchanged(versionedBucketKey(bucket), versioning?.revision ?? 0),
        ],
        success: [
          putOp(
            versionedBucketKey(bucket),
            encodeBucket({ createdMs, versions: isOn ? VERSIONING.on : VERSIONING.off }),
          ),
          deleteOp(bucketKey(bucket)),
        ],
        failure: [],
      }
      return store.commit(request, { untilMs, frees: true }, (result) => {
        if (!result.ok) return done(result)
        return result.value.succeeded ? done(ok()) : write()
      })
    })
  write()
}

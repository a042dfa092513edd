/** GetBucketVersioning and PutBucketVersioning. */
import type { Done, Failure, Result } from '../../../platform/base/index.ts'
import { err, ok } from '../../../platform/base/index.ts'
import {
  bucketKey,
  bucketRange,
  decodeBucket,
  deleting,
  encodeBucket,
  KEEPING,
  keepingIn,
  keptBucketKey,
  putting,
  unchanged,
} from '../../metadata/index.ts'
import { emptyAnswer, xmlAnswer } from '../answer.ts'
import type { Ask } from '../ask.ts'
import { NO_BUCKET } from '../grants.ts'
import { guardRanges, judgeGuards, keepingOf } from '../guard.ts'
import type { Problem } from '../problem.ts'
import { problem } from '../problem.ts'
import type { BodyOperation, Context, Operation } from '../service-types.ts'
import type { Store } from '../store.ts'
import type { Shape } from '../xml-shape.ts'
import { shapeProblem } from '../xml-shape.ts'
import { readXml } from '../xml.ts'

/** In S3, a response without `Status` means that versioning was never enabled. */
export const getVersioning: Operation = ({ store }, ask, reply) =>
  store.read(guardRanges(ask), ask.untilMs, (answers) => {
    const rest = answers.ok ? judgeGuards(ask, answers.value) : answers
    if (!answers.ok || !rest.ok) return reply(rest.ok ? NO_BUCKET : rest)
    const keeping = keepingOf(answers.value)
    const status = keeping === undefined ? undefined : keeping.isOn ? 'Enabled' : 'Suspended'
    return reply(ok(xmlAnswer('VersioningConfiguration', [['Status', status]])))
  })

const ONLY_ROOT = problem('AccessDenied', 'Only root may say whether a bucket keeps versions.')

/** The S3 API reference uses both `MfaDelete` and `MFADelete`. */
const SHAPE: Shape = { children: { VersioningConfiguration: ['Status', 'MfaDelete', 'MFADelete'] }, repeated: [] }

export const putVersioning: BodyOperation = (context, ask, { bytes }, reply) => {
  const xml = readXml(bytes)
  if (!xml.ok) return reply(xml)
  const find = (name: string): string => xml.value.children.find((one) => one.name === name)?.text.trim() ?? ''
  const status = find('Status')
  if (xml.value.name !== 'VersioningConfiguration' || (status !== 'Enabled' && status !== 'Suspended'))
    return reply(
      problem('MalformedXML', 'The body must be a VersioningConfiguration with the status Enabled or Suspended.'),
    )
  const misshapen = shapeProblem(xml.value, SHAPE)
  if (misshapen !== undefined) return reply(err(misshapen))
  if (find('MfaDelete') === 'Enabled' || find('MFADelete') === 'Enabled')
    return reply(problem('NotImplemented', 'Deletions cannot ask for a second factor, so MfaDelete must be left out.'))
  return context.store.read(guardRanges(ask), ask.untilMs, (answers) => {
    const rest = answers.ok ? judgeGuards(ask, answers.value) : answers
    if (!rest.ok) return reply(rest)
    if (ask.user !== undefined) return reply(ONLY_ROOT)
    return switchVersions(context, ask, status === 'Enabled', (done) => reply(done.ok ? ok(emptyAnswer(200)) : done))
  })
}

type Switching = Pick<Context, 'needVersions'> & { readonly store: Store }

/** Enables or suspends versioning. Suspending keeps existing versions, and the versioned bucket key. */
export function switchVersions(
  context: Switching,
  { bucket, untilMs }: Pick<Ask, 'bucket' | 'untilMs'>,
  isOn: boolean,
  done: Done<void, Problem>,
): void {
  const { store, needVersions } = context
  const write = (): void =>
    store.read([bucketRange(bucket)], untilMs, (answers) => {
      if (!answers.ok) return done(answers)
      const [found] = answers.value
      const [plain] = found?.kvs ?? []
      if (plain === undefined) return done(NO_BUCKET)
      const keeping = keepingIn(found)
      if (keeping?.isOn === isOn) return done(ok())
      const record = decodeBucket(plain.value)
      const createdMs = record.ok ? record.value.createdMs : 0
      const request = {
        compare: [unchanged(plain.key, plain.modRevision), unchanged(keptBucketKey(bucket), keeping?.revision ?? 0)],
        success: [
          putting(keptBucketKey(bucket), encodeBucket({ createdMs, versions: isOn ? KEEPING.on : KEEPING.off })),
          deleting(bucketKey(bucket)),
        ],
        failure: [],
      }
      return store.commit(request, { untilMs, frees: true }, (result) => {
        if (!result.ok) return done(result)
        return result.value.succeeded ? done(ok()) : write()
      })
    })
  // Older servers would not see a versioned bucket, so require the feature level first.
  needVersions(untilMs, (known) => (known.ok ? write() : done(known)))
}

/** Converts a failed feature level check for versioning into an S3 error. */
export function problemFrom({ code, message }: Failure): Result<never, Problem> {
  if (code === 'unimplemented') return problem('NotImplemented', message)
  return problem('ServiceUnavailable', `The cluster cannot say now whether all servers know versions: ${message}`)
}

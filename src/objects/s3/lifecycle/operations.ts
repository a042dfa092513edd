/** Get, Put and Delete of a bucket's lifecycle configuration. */
import { ok, toHex, type Result } from '../../../platform/base/index.ts'
import { deleteOp, putOp, range } from '../../metadata/index.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { emptyResponse } from '../response.ts'
import type { S3Request } from '../request.ts'
import { guardCompares, guardRanges, checkGuards } from '../guard.ts'
import { s3Error, type S3Error } from '../errors.ts'
import type { BodyOperation, OperationContext, Operation } from '../context.ts'
import { readRules } from './configuration.ts'
import { recordRunDayOp } from './daily-task.ts'
import { rulesKey } from './keys.ts'

const RANDOM_BYTES = 12
/** Without this response header, Terraform waits for minutes and then fails. */
const SIZES = [['x-amz-transition-default-minimum-object-size', 'all_storage_classes_128K']] as const
const NO_RULES = s3Error('NoSuchLifecycleConfiguration', 'The bucket has no lifecycle configuration.')
const ONLY_ROOT: Result<never, S3Error> = s3Error(
  'AccessDenied',
  'Only root may change the lifecycle rules of a bucket.',
)

export const getLifecycle: Operation = ({ store }, req, reply) =>
  store.read([...guardRanges(req), range(rulesKey(req.bucket))], req.untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!rest.ok) return reply(rest)
    const body = rest.value[0]?.kvs[0]?.value
    return reply(
      body === undefined ? NO_RULES : ok({ status: 200, contentType: 'application/xml', body, fields: SIZES }),
    )
  })

export const putLifecycle: BodyOperation = (context, req, { bytes }, reply) => {
  const rules = readRules(bytes, () => toHex(context.random.bytes(RANDOM_BYTES)))
  if (!rules.ok) return reply(rules)
  const time = { nowMs: context.clock.wallMs(), dayMs: context.dayMs }
  const success = [putOp(rulesKey(req.bucket), rules.value), recordRunDayOp(req.bucket, time)]
  return write(context, req, success, (response) => {
    if (!response.ok) return reply(response)
    context.rules.note(req.bucket, rules.value)
    return reply(ok(emptyResponse(200, SIZES)))
  })
}

export const deleteLifecycle: Operation = (context, req, reply) =>
  write(context, req, [deleteOp(rulesKey(req.bucket))], (response) => {
    if (!response.ok) return reply(response)
    context.rules.note(req.bucket, undefined)
    return reply(ok(emptyResponse(204)))
  })

function write(
  { store }: OperationContext,
  req: S3Request,
  success: readonly RequestOp[],
  done: (written: Result<void, S3Error>) => void,
): void {
  store.read(guardRanges(req), req.untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!rest.ok) return done(rest)
    if (req.user !== undefined) return done(ONLY_ROOT)
    return store.commit({ compare: guardCompares(req), success, failure: [] }, { ...req, frees: true }, (result) => {
      if (!result.ok) return done(result)
      return done(result.value.succeeded ? ok() : s3Error('SlowDown', 'The bucket has changed meanwhile: try again.'))
    })
  })
}

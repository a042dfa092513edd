/** Reads and changes which prefixes of a bucket are public: the S3 operations on bucket policies, and Skein's calls. */
import { EMPTY, ok, type Done, type Result } from '../../../platform/base/index.ts'
import type { BucketPolicy } from '../../metadata/index.ts'
import {
  decodeBucketPolicy,
  deleteOp,
  encodeBucketPolicy,
  policyKey,
  publicPrefixesIn,
  putOp,
  range,
  unchanged,
} from '../../metadata/index.ts'
import type { BodyOperation, Operation, OperationContext } from '../context.ts'
import { s3Error, type S3Error } from '../errors.ts'
import { checkGuards, guardCompares, guardRanges } from '../guard.ts'
import type { S3Request } from '../request.ts'
import { emptyResponse } from '../response.ts'
import { checkPrefix, parsePolicy, policyFor } from './policy-document.ts'

/** Path segments under which the server has routes of its own, which would hide the bucket's objects. */
const OWN_ROUTES: ReadonlySet<string> = new Set([
  'console',
  'health',
  'livez',
  'metrics',
  'readyz',
  'v3alpha',
  'v3beta',
])

const PRIVATE: BucketPolicy = { prefixes: [], document: EMPTY }
const NO_POLICY = s3Error('NoSuchBucketPolicy', 'The bucket has no policy.')
const ONLY_ROOT = s3Error('AccessDenied', 'Only root may change the policy of a bucket.')

/** Computes a bucket's new policy from its current public prefixes. */
export type PolicyChange = (bucket: string, current: readonly string[]) => Result<BucketPolicy, S3Error>

export const addPublicPrefix =
  (prefix: string): PolicyChange =>
  (bucket, current) => {
    const valid = checkPrefix(prefix)
    return valid.ok ? policyFor(bucket, [...current, prefix]) : valid
  }

/** Makes every key with the prefix private, or fails. */
export const removePublicPrefix =
  (prefix: string): PolicyChange =>
  (bucket, current) => {
    // A wildcard would match no public prefix, and the call would succeed with everything still public.
    const valid = checkPrefix(prefix)
    if (!valid.ok) return valid
    const rest = current.filter((existing) => !existing.startsWith(prefix))
    const wider = rest.find((existing) => prefix.startsWith(existing))
    if (wider === undefined) return policyFor(bucket, rest)
    return s3Error(
      'InvalidRequest',
      `${bucket}/${prefix} is part of ${bucket}/${wider}, which is public as a whole: make that private first.`,
    )
  }

/** Applies a change atomically, and calls back with the public prefixes after it. */
export function changePolicy(
  context: Pick<OperationContext, 'store'>,
  req: S3Request,
  change: PolicyChange,
  done: Done<readonly string[], S3Error>,
): void {
  const { store } = context
  const { bucket, untilMs } = req
  const key = policyKey(bucket)
  const write = (policy: BucketPolicy, modRevision: number): void => {
    const request = {
      compare: [...guardCompares(req), unchanged(key, modRevision)],
      success: [policy.prefixes.length === 0 ? deleteOp(key) : putOp(key, encodeBucketPolicy(policy))],
      failure: [],
    }
    // A full quota must not keep a prefix public.
    store.commit(request, { ...req, frees: true }, (result) => {
      if (!result.ok) return done(result)
      return result.value.succeeded ? done(ok(policy.prefixes)) : changePolicy(context, req, change, done)
    })
  }
  store.read([...guardRanges(req), range(key)], untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!rest.ok) return done(rest)
    if (req.user !== undefined) return done(ONLY_ROOT)
    const stored = rest.value[0]?.kvs[0]
    const modRevision = stored?.modRevision ?? 0
    const policy = change(bucket, publicPrefixesIn(stored?.value))
    if (!policy.ok) return done(policy)
    if (policy.value.prefixes.length === 0) return write(policy.value, modRevision)
    if (OWN_ROUTES.has(bucket))
      return done(
        s3Error('InvalidRequest', `The bucket ${bucket} cannot be public: /${bucket} is the server's own path.`),
      )
    return write(policy.value, modRevision)
  })
}

export const getBucketPolicy: Operation = ({ store }, req, reply) =>
  store.read([...guardRanges(req), range(policyKey(req.bucket))], req.untilMs, (responses) => {
    const rest = responses.ok ? checkGuards(req, responses.value) : responses
    if (!rest.ok) return reply(rest)
    const stored = rest.value[0]?.kvs[0]
    if (stored === undefined) return reply(NO_POLICY)
    const policy = decodeBucketPolicy(stored.value)
    if (!policy.ok) return reply(s3Error('InternalError', `The policy cannot be read: ${policy.error.message}`))
    return reply(ok({ status: 200, contentType: 'application/json', body: policy.value.document }))
  })

export const putBucketPolicy: BodyOperation = (context, req, { bytes }, reply) =>
  changePolicy(
    context,
    req,
    (bucket) => parsePolicy(bucket, bytes),
    (changed) => reply(changed.ok ? ok(emptyResponse(204)) : changed),
  )

export const deleteBucketPolicy: Operation = (context, req, reply) =>
  changePolicy(
    context,
    req,
    () => ok(PRIVATE),
    (changed) => reply(changed.ok ? ok(emptyResponse(204)) : changed),
  )

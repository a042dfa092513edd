/** The RPCs behind `skein bucket public` and `skein bucket private`. Only root reaches them. */
import { failure, type Done } from '../../../platform/base/index.ts'
import { toStatus } from '../../../api/etcd/index.ts'
import type { UnaryHandler } from '../../../api/listener/index.ts'
import { OBJECT_PATHS, PUBLIC_ACCESS_REQUEST, PUBLIC_ACCESS_RESPONSE } from '../../../protocol/wire/index.ts'
import { failureOf, type HandlersContext } from '../admin-handlers.ts'
import type { OperationContext } from '../context.ts'
import type { S3Error } from '../errors.ts'
import { internalRequest, isBucketName } from '../request.ts'
import { addPublicPrefix, changePolicy, removePublicPrefix, type PolicyChange } from './bucket-policy.ts'

const TIMEOUT_MS = 10_000
const NO_BUCKET = failure('invalid-request', 'cannot manage public access: there is no such bucket')

export function publicAccessHandlers(
  context: OperationContext,
  hasStorage: HandlersContext['hasStorage'],
): ReadonlyMap<string, UnaryHandler> {
  const handler =
    (changeFor: (prefix: string) => PolicyChange): UnaryHandler =>
    (message, call) => {
      const request = PUBLIC_ACCESS_REQUEST.decode(message)
      if (!request.ok) return call.fail(toStatus(request.error))
      const { bucket, prefix } = request.value
      // Metadata keys are Latin-1, in which other text could alias a real bucket's name.
      if (!isBucketName(bucket)) return call.fail(toStatus(NO_BUCKET))
      const untilMs = Math.min(call.deadlineMs, context.clock.monotonicMs() + TIMEOUT_MS)
      const req = internalRequest({ bucket, key: '', user: undefined, untilMs })
      const respond: Done<readonly string[], S3Error> = (changed) => {
        if (changed.ok) return call.respond([PUBLIC_ACCESS_RESPONSE.encode({ prefixes: changed.value })])
        const { code, message: reason } = changed.error
        if (code === 'NoSuchBucket') return call.fail(toStatus(NO_BUCKET))
        return call.fail(
          toStatus(code === 'NotImplemented' ? failure('unimplemented', reason) : failureOf(changed.error)),
        )
      }
      return hasStorage(untilMs, (exists) => {
        if (!exists.ok) return respond(exists)
        return exists.value ? changePolicy(context, req, changeFor(prefix), respond) : call.fail(toStatus(NO_BUCKET))
      })
    }
  return new Map([
    [OBJECT_PATHS.makePublic, handler(addPublicPrefix)],
    [OBJECT_PATHS.makePrivate, handler(removePublicPrefix)],
  ])
}

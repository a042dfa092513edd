/**
 * Serves unsigned GET and HEAD requests for public objects. Such a request is never routed: it can reach GetObject of a
 * current version and nothing else. Whatever is not public gets the port's own 404, so that an anonymous client cannot
 * tell private from missing.
 */
import { err } from '../../../platform/base/index.ts'
import type { HttpExchange, HttpReply, HttpRequest } from '../../../protocol/http/index.ts'
import type { HttpOutput } from '../../../api/listener/index.ts'
import type { World } from '../../../platform/world/index.ts'
import type { Operation, OperationContext } from '../context.ts'
import { s3Error, STATUS_OF, type S3Error } from '../errors.ts'
import { checkGuards, guardRanges } from '../guard.ts'
import { getObject } from '../objects.ts'
import type { S3Request } from '../request.ts'
import { ANONYMOUS_ACCESS_KEY, isBucketName, parseRequest, withBucket, withFreshDeadline } from '../request.ts'
import type { RequestCounts } from '../request-metrics.ts'
import { createResponder, whenWritable } from '../responder.ts'
import { CLIENT_READ_TIMEOUT_MS } from '../send-content.ts'
import { targetOf } from '../sigv4.ts'
import { bucketInHost } from '../virtual-host.ts'
import { isPlainRead } from './plain-read.ts'

export type AnonymousContext = {
  readonly world: World
  readonly operating: OperationContext
  readonly counts: RequestCounts
  readonly hosts: () => readonly string[]
  readonly hasTls: boolean
}

const NOT_FOUND = s3Error('NoSuchKey', 'The object does not exist, or is not public.')
/** The cause is left out, because it may name servers. */
const UNAVAILABLE = 'The object cannot be read now: try again.'

/**
 * Parses an unsigned read, or returns undefined if no policy could allow it. A bucket in the host name always counts,
 * unlike in a signed request: a fallback to path style would reveal which buckets exist.
 */
function parseAnonymousRead(
  { hosts, hasTls }: Pick<AnonymousContext, 'hosts' | 'hasTls'>,
  request: HttpRequest,
): S3Request | undefined {
  const caller = { accessKey: ANONYMOUS_ACCESS_KEY, user: undefined, untilMs: 0 }
  const inPath = parseRequest(request, targetOf(request), hasTls, caller)
  const named = bucketInHost(request.fields.get('host'), hosts)
  const req = inPath.ok && named !== undefined ? withBucket(inPath.value, named) : inPath
  return req.ok && isBucketName(req.value.bucket) && req.value.key !== '' && isPlainRead(req.value)
    ? req.value
    : undefined
}

/**
 * Reads the policy alone first, so that the response time does not reveal private objects. GetObject checks it again at
 * the object's revision.
 */
const getPublicObject: Operation = (context, req, reply) =>
  context.store.read(guardRanges(req), req.untilMs, (responses) => {
    const allowed = responses.ok ? checkGuards(req, responses.value) : responses
    return allowed.ok ? getObject(context, req, reply) : reply(allowed)
  })

const isHidden = ({ code }: S3Error): boolean => STATUS_OF[code] === 403 || STATUS_OF[code] === 404

export function openAnonymousRead(
  context: AnonymousContext,
  request: HttpRequest,
  output: HttpOutput,
  notFound: () => HttpReply,
): HttpExchange | undefined {
  const req = parseAnonymousRead(context, request)
  if (req === undefined) return undefined
  const { world, operating } = context
  const counted = context.counts.begin(output)
  const { out } = counted
  counted.named(req.method === 'HEAD' ? 'HeadObject' : 'GetObject')
  const responder = createResponder(world, request, out)
  const sending = counted.answering({
    ...responder,
    reply: (response) => (response === NOT_FOUND ? out.reply(notFound()) : responder.reply(response)),
  })
  const read = (): void =>
    getPublicObject(operating, withFreshDeadline(world, req), (response) => {
      if (response.ok) return sending.reply(response)
      if (isHidden(response.error)) return sending.reply(NOT_FOUND)
      const { code } = response.error
      return sending.reply(STATUS_OF[code] >= 500 ? err({ code, message: UNAVAILABLE }) : response)
    })
  return counted.exchange({
    isOpenEnded: false,
    readTimeoutMs: CLIENT_READ_TIMEOUT_MS,
    onBody() {},
    onBodyEnd: () => whenWritable(out, read),
    onWritable: sending.onWritable,
    onCancel: sending.stop,
  })
}

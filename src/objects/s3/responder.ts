/** Sends an S3 response: adds the common headers, and streams content with backpressure. */
import { toHex } from '../../platform/base/index.ts'
import { httpDate, type HttpExchange, type HttpReply, type HttpRequest } from '../../protocol/http/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import type { World } from '../../platform/world/index.ts'
import { errorResponse, type S3Response, type Reply } from './response.ts'
import { corsHeaders } from './cors.ts'
import { blobReadError } from './errors.ts'
import { sendContent, type ContentSender } from './send-content.ts'

export type Responder = ContentSender & { readonly reply: Reply }

/**
 * Prevents stored XSS: HTML opened through a presigned URL would share the console's origin. The CSP sandbox gives it
 * an opaque origin. Scripts, forms, popups (also sandboxed), dialogs, printing and downloads still work.
 */
const SANDBOX_CSP = [
  'content-security-policy',
  'sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads',
] as const

/**
 * Whether a response needs the CSP sandbox. PDFs are exempt: browsers do not render them in a sandbox, and their
 * scripts cannot reach the server. So is a 304, which would add the policy to a cached PDF; other cached responses
 * already have it.
 */
const needsSandbox = ({ status, contentType }: Pick<S3Response, 'status' | 'contentType'>): boolean =>
  status !== 304 && contentType !== 'application/pdf'

export function createResponder(world: World, { method, path }: HttpRequest, out: HttpOutput): Responder {
  const requestId = toHex(world.random.bytes(8)).toUpperCase()
  let sending: ContentSender | undefined
  let isStopped = false
  const responder: Responder = {
    reply(response) {
      const reply: S3Response = response.ok
        ? response.value
        : errorResponse(response.error, path.replace(/\?.*$/, ''), requestId)
      const headers = [
        ...(reply.fields ?? []),
        ...(needsSandbox(reply) ? [SANDBOX_CSP] : []),
        // AWS SDKs use the `Date` header to correct clock skew.
        ['date', httpDate(world.clock.wallMs())],
        ['x-amz-request-id', requestId],
      ] as const
      const fields = method === 'OPTIONS' ? headers : [...headers, ...corsHeaders(headers)]
      if (reply.content !== undefined) {
        // The client disconnected before the response: do not read the content.
        if (isStopped) return reply.content.close()
        sending = sendContent(world, reply.content, {
          ...out,
          begin: () => out.begin({ ...reply, fields }),
          refuse: (reason) => responder.reply(blobReadError(reason)),
        })
        return
      }
      out.reply({
        ...reply,
        fields,
        ...(method === 'HEAD' && { body: reply.body.subarray(0, 0), lengthBytes: lengthOf(reply) }),
      })
    },
    onWritable: () => sending?.onWritable(),
    stop() {
      isStopped = true
      sending?.stop()
    },
  }
  return responder
}

const lengthOf = ({ lengthBytes, body }: HttpReply): number => lengthBytes ?? body.length

/**
 * Responds without reading the request body. Deferred to the end of the turn, so that the HTTP server has registered
 * the request first.
 */
export function respondEarly(world: World, reply: Reply, response: Parameters<Reply>[0]): HttpExchange {
  let isDisconnected = false
  world.endOfTurn(() => {
    if (!isDisconnected) reply(response)
  })
  return {
    isOpenEnded: true,
    expectsContinue: true,
    onBody() {},
    onBodyEnd() {},
    onWritable() {},
    onCancel: () => void (isDisconnected = true),
  }
}

/** Backpressure: waits until the client has read most of its earlier responses. */
export function whenWritable(out: HttpOutput, run: () => void): void {
  if (out.hasRoom(() => whenWritable(out, run))) run()
}

/** Answers one request: with what all answers have in common, and with content as fast as the client reads it. */
import { toHex } from '../base/index.ts'
import type { HttpExchange, HttpReply, HttpRequest } from '../http/index.ts'
import type { HttpOutput } from '../port/index.ts'
import type { World } from '../world/index.ts'
import type { Answer, Reply } from './answer.ts'
import { errorAnswer } from './answer.ts'
import { forPages } from './cors.ts'
import type { Sending } from './sending.ts'
import { sendContent } from './sending.ts'
import { httpDate } from './times.ts'

export type Answering = Sending & { readonly reply: Reply }

/**
 * If a browser opened a stored page by a presigned URL, it would treat it as a page of this server, like the
 * console, and its scripts could do whatever the visitor may. This header puts the page into a sandbox, where it
 * belongs to no server. Its scripts, forms, links, downloads, questions and its printing work there. What it opens
 * is in a sandbox too.
 */
const APART = [
  'content-security-policy',
  'sandbox allow-scripts allow-forms allow-popups allow-modals allow-downloads',
] as const

/**
 * Browsers show no PDF in a sandbox, but scripts in a PDF cannot reach the server, so PDF files are exempt. An answer
 * that nothing has changed may be about a PDF. The browser would add the policy to its copy, which has its own already
 * if it needs one.
 */
const isApart = ({ status, contentType }: Pick<Answer, 'status' | 'contentType'>): boolean =>
  status !== 304 && contentType !== 'application/pdf'

/** Adds to every answer what all of them have. */
export function replying(world: World, { method, path }: HttpRequest, out: HttpOutput): Answering {
  const requestId = toHex(world.random.bytes(8)).toUpperCase()
  let sending: Sending | undefined
  let isStopped = false
  return {
    reply(answer) {
      const reply: Answer = answer.ok ? answer.value : errorAnswer(answer.error, path.replace(/\?.*$/, ''), requestId)
      const own = [
        ...(reply.fields ?? []),
        ...(isApart(reply) ? [APART] : []),
        // AWS' SDKs correct their clocks by this.
        ['date', httpDate(world.clock.wallMs())],
        ['x-amz-request-id', requestId],
      ] as const
      const fields = method === 'OPTIONS' ? own : [...own, ...forPages(own)]
      if (reply.content !== undefined) {
        // If the client has gone before its answer, the content would be read for nobody.
        if (isStopped) return reply.content.close()
        out.begin({ ...reply, fields })
        sending = sendContent(world, reply.content, out)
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
}

const lengthOf = ({ lengthBytes, body }: HttpReply): number => lengthBytes ?? body.length

/** Sends an answer that is known before the body has come. It must not be sent before the request was accepted. */
export function answered(world: World, reply: Reply, answer: Parameters<Reply>[0]): HttpExchange {
  let isGone = false
  world.endOfTurn(() => {
    if (!isGone) reply(answer)
  })
  return {
    isOpenEnded: true,
    asksForBody: true,
    onBody() {},
    onBodyEnd() {},
    onWritable() {},
    onCancel: () => void (isGone = true),
  }
}

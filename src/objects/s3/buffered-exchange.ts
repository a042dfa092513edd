/** Buffers a request body until the request has been routed to an operation. */
import type { HttpExchange } from '../../protocol/http/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import { CLIENT_READ_TIMEOUT_MS } from './send-content.ts'

export type BufferedExchange = HttpExchange & {
  /** Replays the buffered body to `handler`, and forwards everything after it. */
  readonly attach: (handler: HttpExchange) => void
}

export function bufferExchange(out: Pick<HttpOutput, 'pause' | 'resume'>): BufferedExchange {
  let handler: HttpExchange | undefined
  const held: Uint8Array[] = []
  let isComplete = false
  let isDisconnected = false
  return {
    isOpenEnded: true,
    expectsContinue: true,
    readTimeoutMs: CLIENT_READ_TIMEOUT_MS,
    attach(next) {
      handler = next
      if (isDisconnected) return next.onCancel()
      // Resume reading before replaying the buffered body, because the handler may pause it again.
      if (held.length > 0) out.resume()
      for (const bytes of held.splice(0)) next.onBody(bytes)
      return isComplete ? next.onBodyEnd() : undefined
    },
    onBody(bytes) {
      if (handler !== undefined) return handler.onBody(bytes)
      // Body data in flight still arrives after reading is paused, at most one flow-control window.
      if (held.length === 0) out.pause()
      held.push(bytes)
      return undefined
    },
    onBodyEnd() {
      isComplete = true
      handler?.onBodyEnd()
    },
    onWritable: () => handler?.onWritable(),
    onCancel() {
      isDisconnected = true
      held.length = 0
      handler?.onCancel()
    },
  }
}

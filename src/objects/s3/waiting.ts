/** Buffers a request body until the request has been routed to an operation. */
import type { HttpExchange } from '../../protocol/http/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import { READING_MS } from './sending.ts'

export type Waiting = HttpExchange & {
  /** Replays the buffered body to `taker`, and forwards everything after it. */
  readonly go: (taker: HttpExchange) => void
}

export function waitingFor(out: Pick<HttpOutput, 'pause' | 'resume'>): Waiting {
  let taker: HttpExchange | undefined
  const held: Uint8Array[] = []
  let isWhole = false
  let isGone = false
  return {
    isOpenEnded: true,
    asksForBody: true,
    readingMs: READING_MS,
    go(next) {
      taker = next
      if (isGone) return next.onCancel()
      // Resume before replaying, because the handler may pause the client again.
      if (held.length > 0) out.resume()
      for (const bytes of held.splice(0)) next.onBody(bytes)
      return isWhole ? next.onBodyEnd() : undefined
    },
    onBody(bytes) {
      if (taker !== undefined) return taker.onBody(bytes)
      // Data in flight still arrives after the pause, at most one flow-control window.
      if (held.length === 0) out.pause()
      held.push(bytes)
      return undefined
    },
    onBodyEnd() {
      isWhole = true
      taker?.onBodyEnd()
    },
    onWritable: () => taker?.onWritable(),
    onCancel() {
      isGone = true
      held.length = 0
      taker?.onCancel()
    },
  }
}

/** Keeps what a client sends until it is known which operation takes it. */
import type { HttpExchange } from '../../protocol/http/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import { READING_MS } from './sending.ts'

export type Waiting = HttpExchange & {
  /** From now on `taker` gets everything, at first what has come until now. */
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
      // The taker may stop the client again, so this comes first.
      if (held.length > 0) out.resume()
      for (const bytes of held.splice(0)) next.onBody(bytes)
      return isWhole ? next.onBodyEnd() : undefined
    },
    onBody(bytes) {
      if (taker !== undefined) return taker.onBody(bytes)
      // What is on its way still comes, which is at most one window.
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

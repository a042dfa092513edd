/** Long-polls a server until a queue may have a job. The server wakes one client per job. */
import { SkeinError } from '../../../platform/base/index.ts'
import { AWAIT_JOB_PATH, AWAIT_JOB_REQUEST } from '../../../protocol/wire/index.ts'
import { CLOSED, createFailoverStream, RENEW_AFTER_MS, type StreamServers, type Signals } from '../../rpc/index.ts'

const OPEN_TIMEOUT_MS = 2_000

/** Resolves when there may be a job or the signal aborts. Rejects if the servers reject it or the client closes. */
export type AwaitJob = (queue: Uint8Array, signal: AbortSignal, spare?: number) => Promise<void>

/** Creates the long poll for jobs. `closed` aborts when the client closes, which stops the reconnect attempts. */
export function createJobWaits(servers: StreamServers, signals: Signals, closed: AbortSignal): AwaitJob {
  return async (queue, signal, spare = 0) =>
    new Promise((resolve, reject) => {
      let isOver = signal.aborted
      const end = (settle: () => void): void => {
        if (isOver) return
        isOver = true
        for (const off of unsubscribes) off()
        stream.close()
        settle()
      }
      const stream = createFailoverStream(servers, {
        path: AWAIT_JOB_PATH,
        openTimeoutMs: () => OPEN_TIMEOUT_MS,
        isWanted: () => !isOver,
        onOpen() {
          stream.send(AWAIT_JOB_REQUEST.encode({ queue, spare }))
          stream.renewAfter(RENEW_AFTER_MS)
        },
        onMessage: () => end(resolve),
        onLost(refusal) {
          if (refusal !== undefined) end(() => reject(new SkeinError(refusal)))
        },
      })
      const refuse = (): void => end(() => reject(new SkeinError(CLOSED)))
      const unsubscribes = [signals.on(signal, () => end(resolve)), signals.on(closed, refuse)]
      if (isOver) resolve()
      else if (closed.aborted) refuse()
      else stream.open()
    })
}

/**
 * S3 request metrics, by operation and result. Latency runs from the end of the request body to the start of the
 * response, so that slow clients do not inflate it.
 */
import { ok } from '../../platform/base/index.ts'
import type { BlobReader } from '../../storage/blobs/index.ts'
import { blobReadError } from './errors.ts'
import { exponentialBounds, Histogram } from '../../platform/base/index.ts'
import type { HttpExchange } from '../../protocol/http/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import type { Clock } from '../../platform/world/index.ts'
import type { Responder } from './responder.ts'

/** Latency histogram buckets, the same as for gRPC calls: 0.25 ms to 8 s. */
const BOUNDS = exponentialBounds(0.00025, 2, 16)
/** The operation label for requests rejected before routing, and for unsupported operations. */
export const OTHER = 'other'
const SERVED = 'OK'

export type OperationMetrics = {
  /** Completed requests by S3 error code, or `OK`. */
  readonly ended: ReadonlyMap<string, number>
  readonly seconds: Histogram
}

export type RequestMetrics = {
  readonly operations: ReadonlyMap<string, OperationMetrics>
  readonly open: number
  readonly receivedBytes: number
  readonly sentBytes: number
}

/** Hooks that record the metrics of one request. */
export type CountedRequest = {
  readonly out: HttpOutput
  /** Sets the operation label, an AWS operation name. */
  readonly named: (operation: string) => void
  readonly answering: (responder: Responder) => Responder
  readonly exchange: (exchange: HttpExchange) => HttpExchange
}

export type RequestCounts = {
  readonly metrics: () => RequestMetrics
  readonly begin: (out: HttpOutput) => CountedRequest
}

export function createRequestCounts(clock: Clock): RequestCounts {
  const operations = new Map<string, { readonly ended: Map<string, number>; readonly seconds: Histogram }>()
  const metricsOf = (name: string): { readonly ended: Map<string, number>; readonly seconds: Histogram } => {
    const metrics = operations.get(name) ?? { ended: new Map<string, number>(), seconds: new Histogram(BOUNDS) }
    operations.set(name, metrics)
    return metrics
  }
  // Export the GetObject and PutObject series from startup, so that alerts have a zero baseline.
  for (const name of ['GetObject', 'PutObject']) metricsOf(name).ended.set(SERVED, 0)
  let open = 0
  let receivedBytes = 0
  let sentBytes = 0

  const begin = (out: HttpOutput): CountedRequest => {
    let operation = OTHER
    let sinceMs = clock.monotonicMs()
    let isOpen = true
    open++
    const end = (code: string | undefined): void => {
      if (!isOpen) return
      isOpen = false
      open--
      if (code === undefined) return
      const { ended, seconds } = metricsOf(operation)
      ended.set(code, (ended.get(code) ?? 0) + 1)
      seconds.observe((clock.monotonicMs() - sinceMs) / 1000)
    }
    return {
      out: {
        ...out,
        reply(reply) {
          sentBytes += reply.body.length
          out.reply(reply)
        },
        write(bytes) {
          sentBytes += bytes.length
          return out.write(bytes)
        },
      },
      named: (name) => void (operation = name),
      answering: ({ reply, ...rest }) => ({
        ...rest,
        reply(response) {
          if (response.ok && response.value.content !== undefined)
            return reply(ok({ ...response.value, content: reportingCode(response.value.content, end) }))
          end(response.ok ? SERVED : response.error.code)
          return reply(response)
        },
      }),
      exchange: (taker) => ({
        ...taker,
        onBody(bytes) {
          receivedBytes += bytes.length
          taker.onBody(bytes)
        },
        onBodyEnd() {
          sinceMs = clock.monotonicMs()
          taker.onBodyEnd()
        },
        onCancel() {
          end(undefined)
          taker.onCancel()
        },
      }),
    }
  }
  return { metrics: () => ({ operations, open, receivedBytes, sentBytes }), begin }
}

/** The first read of the content decides the response's status. */
function reportingCode(content: BlobReader, report: (code: string) => void): BlobReader {
  return {
    next: (done) =>
      content.next((read) => {
        report(read.ok ? SERVED : blobReadError(read.error).error.code)
        done(read)
      }),
    close: () => content.close(),
  }
}

/** A watch's buffer of unread events, with backpressure: the watch pauses when it is full and resumes at half. */
import type { SkeinError } from '../../platform/base/index.ts'
import type { WatchBatch } from '../base/types.ts'

const MAX_EVENTS = 1_000
const MAX_BYTES = 1024 * 1024

type ReadStep = IteratorResult<WatchBatch, undefined>
type BatchWaiter = { readonly resolve: (step: ReadStep) => void; readonly reject: (error: SkeinError) => void }

export interface ReadAhead {
  /** The first revision that the application has not consumed. Undefined until the watch is established. */
  nextRevision: number | undefined
  put(batch: WatchBatch): void
  take(): Promise<ReadStep>
  /** Discards the buffered watch events that the application has not read. */
  clear(): void
  /** Closes the buffer; readers drain it and then finish or get `error`. Call it once. */
  end(error: SkeinError | undefined): void
}

export function createReadAhead(server: { readonly park: () => void; readonly resume: () => void }): ReadAhead {
  let buffered: { readonly batch: WatchBatch; readonly bytes: number }[] = []
  let bufferedEvents = 0
  let bufferedBytes = 0
  let isPaused = false
  let isEnded = false
  let failed: SkeinError | undefined
  const waiters: BatchWaiter[] = []

  const ahead: ReadAhead = {
    nextRevision: undefined,
    put(batch) {
      const waiter = waiters.shift()
      if (waiter !== undefined) {
        ahead.nextRevision = batch.revision + 1
        return waiter.resolve({ done: false, value: batch })
      }
      const bytes = bytesOf(batch)
      buffered.push({ batch, bytes })
      bufferedEvents += batch.events.length
      bufferedBytes += bytes
      if (isPaused || (bufferedEvents < MAX_EVENTS && bufferedBytes < MAX_BYTES)) return
      isPaused = true
      server.park()
    },
    take() {
      const first = buffered.shift()
      if (first === undefined) {
        if (failed !== undefined) return Promise.reject(failed)
        if (isEnded) return Promise.resolve({ done: true, value: undefined })
        return new Promise((resolve, reject) => waiters.push({ resolve, reject }))
      }
      bufferedEvents -= first.batch.events.length
      bufferedBytes -= first.bytes
      ahead.nextRevision = first.batch.revision + 1
      if (isPaused && bufferedEvents < MAX_EVENTS / 2 && bufferedBytes < MAX_BYTES / 2) {
        isPaused = false
        if (!isEnded) server.resume()
      }
      return Promise.resolve({ done: false, value: first.batch })
    },
    clear: () => void (buffered = []),
    end(error) {
      isEnded = true
      failed = error
      for (const waiter of waiters.splice(0)) {
        if (error === undefined) waiter.resolve({ done: true, value: undefined })
        else waiter.reject(error)
      }
    },
  }
  return ahead
}

function bytesOf({ events }: WatchBatch): number {
  let bytes = 0
  for (const { kv, prevKv } of events) bytes += kv.key.length + kv.value.length + (prevKv?.value.length ?? 0)
  return bytes
}

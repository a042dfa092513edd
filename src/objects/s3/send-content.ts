/**
 * Streams object content with backpressure. The status waits for the first bytes, so that unreadable content gets an
 * error response. After a later read error the connection is reset short of `Content-Length`, so that the client notices.
 */
import type { BlobReader } from '../../storage/blobs/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import type { Failure } from '../../platform/base/index.ts'
import type { World } from '../../platform/world/index.ts'

/** A client that does not drain one buffer within this time is disconnected. */
export const CLIENT_READ_TIMEOUT_MS = 60_000

export type ContentSender = {
  readonly onWritable: () => void
  readonly stop: () => void
}

/** Either `begin` or `refuse` is called first. */
type ContentOutput = Pick<HttpOutput, 'write' | 'end' | 'abort'> & {
  readonly begin: () => void
  readonly refuse: (reason: Failure) => void
}

export function sendContent(world: World, reading: BlobReader, out: ContentOutput): ContentSender {
  let hasBegun = false
  let isFinished = false
  /** Whether sending is paused until the client drains the output buffer. */
  let isFull = false
  let timeout = world.clock.setTimer(CLIENT_READ_TIMEOUT_MS, () => {})
  const end = (how: () => void): void => {
    if (isFinished) return
    isFinished = true
    timeout.cancel()
    reading.close()
    how()
  }
  const next = (): void => {
    timeout.cancel()
    reading.next((read) => {
      if (isFinished) return undefined
      if (!read.ok) {
        world.diagnostics.log('warn', 'content-unreadable', { reason: read.error.message })
        return end(hasBegun ? out.abort : () => out.refuse(read.error))
      }
      if (!hasBegun) out.begin()
      hasBegun = true
      if (read.value.length === 0) return end(out.end)
      if (out.write(read.value)) return next()
      isFull = true
      timeout = world.clock.setTimer(CLIENT_READ_TIMEOUT_MS, () => end(out.abort))
      return undefined
    })
  }
  next()
  return {
    onWritable() {
      // `onWritable` also fires while a blob read is pending. Starting a second read would send the same bytes twice.
      if (isFinished || !isFull) return
      isFull = false
      next()
    },
    stop: () => end(() => {}),
  }
}

/**
 * Sends the content of an object as fast as its client reads. If it cannot be read to its end, the connection is reset
 * before the announced length is reached, so that the client notices.
 */
import type { BlobReading } from '../../storage/blobs/index.ts'
import type { HttpOutput } from '../../api/listener/index.ts'
import type { World } from '../../platform/world/index.ts'

/** A client that reads less than one piece in this time is given up. */
export const READING_MS = 60_000

export type Sending = {
  readonly onWritable: () => void
  readonly stop: () => void
}

export function sendContent(
  world: World,
  reading: BlobReading,
  out: Pick<HttpOutput, 'write' | 'end' | 'abort'>,
): Sending {
  let isOver = false
  /** The client has to read before more is sent. */
  let isFull = false
  let patience = world.clock.setTimer(READING_MS, () => {})
  const end = (how: () => void): void => {
    if (isOver) return
    isOver = true
    patience.cancel()
    reading.close()
    how()
  }
  const next = (): void => {
    patience.cancel()
    reading.next((read) => {
      if (isOver) return undefined
      if (!read.ok) {
        world.diagnostics.log('warn', 'content-unreadable', { reason: read.error.message })
        return end(out.abort)
      }
      if (read.value.length === 0) return end(out.end)
      if (out.write(read.value)) return next()
      isFull = true
      patience = world.clock.setTimer(READING_MS, () => end(out.abort))
      return undefined
    })
  }
  next()
  return {
    onWritable() {
      // This is also called while a piece is still being read. Asking for it again would send it twice, in the place of
      // another one.
      if (isOver || !isFull) return
      isFull = false
      next()
    },
    stop: () => end(() => {}),
  }
}

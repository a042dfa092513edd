/**
 * Parses a queue's settings, which clients store as JSON in `NAME/settings` (client/queue/settings.ts). Servers use
 * only `paused` and `batched`, and forward the rest to workers. A value that is not valid settings is ignored: it may be older
 * application data.
 */
import { documentText, EMPTY } from '../../platform/base/index.ts'

export type QueueSettings = {
  readonly isPaused: boolean
  readonly isBatched: boolean
  /** The queue's settings as the JSON that a client stored. Empty if there are none. */
  readonly written: Uint8Array
}

export const NO_SETTINGS: QueueSettings = { isPaused: false, isBatched: false, written: EMPTY }
/** Size limit for queue settings, which are sent with every dequeue (`take`) response. */
const MAX_BYTES = 1_024

export function readSettings(written: Uint8Array): QueueSettings {
  if (written.length > MAX_BYTES) return NO_SETTINGS
  try {
    const parsed: unknown = JSON.parse(documentText(written))
    if (typeof parsed !== 'object' || parsed === null) return NO_SETTINGS
    return {
      isPaused: 'paused' in parsed && parsed.paused === true,
      isBatched: 'batched' in parsed && parsed.batched === true,
      written,
    }
  } catch {
    return NO_SETTINGS
  }
}

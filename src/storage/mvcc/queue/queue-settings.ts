/**
 * Parses a queue's settings, which clients store as JSON in `NAME/settings` (client/queue/settings.ts). Servers use
 * `paused`, `batched`, `keepDead` and `flow`, and forward all of it to workers. A value that is not valid settings is ignored: it may
 * be older application data.
 */
import { documentText, EMPTY } from '../../../platform/base/index.ts'
import {
  flowIn,
  isAutoBatched,
  keepSecondsOf,
  MAX_SETTINGS_BYTES,
  type FlowSettings,
} from '../../../protocol/wire/index.ts'

export type QueueSettings = {
  readonly isPaused: boolean
  readonly isPausedByRestore?: true
  readonly isBatched: boolean
  /** Who has set `batched`, to either value. */
  readonly batchedBy?: 'user' | 'servers'
  /** Default options and limits. They apply only to a queue that `isControlled`. */
  readonly flow: FlowSettings | undefined
  /** How long dead jobs are kept. It applies only to a queue that `isOrdered`. */
  readonly keepDeadMs?: number
  /** The queue's settings as the JSON that a client stored. Empty if there are none. */
  readonly written: Uint8Array
}

export const NO_SETTINGS: QueueSettings = { isPaused: false, isBatched: false, flow: undefined, written: EMPTY }

export function readSettings(written: Uint8Array): QueueSettings {
  if (written.length > MAX_SETTINGS_BYTES) return NO_SETTINGS
  try {
    const parsed: unknown = JSON.parse(documentText(written))
    if (typeof parsed !== 'object' || parsed === null) return NO_SETTINGS
    const keepDeadSeconds = 'keepDead' in parsed ? keepSecondsOf(parsed.keepDead) : undefined
    const isPaused = 'paused' in parsed && parsed.paused === true
    return {
      ...(keepDeadSeconds !== undefined && { keepDeadMs: keepDeadSeconds * 1_000 }),
      isPaused,
      ...(isPaused && 'pausedByRestore' in parsed && parsed.pausedByRestore === true && { isPausedByRestore: true }),
      isBatched: 'batched' in parsed && parsed.batched === true,
      ...('batched' in parsed &&
        typeof parsed.batched === 'boolean' && { batchedBy: isAutoBatched(parsed) ? 'servers' : 'user' }),
      flow: 'flow' in parsed ? flowIn(parsed.flow) : undefined,
      written,
    }
  } catch {
    return NO_SETTINGS
  }
}

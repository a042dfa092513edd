/**
 * Queue-wide settings, stored as JSON under `QUEUE/settings`. With server-side dispatch they arrive in `take`
 * responses; otherwise clients read them with the free jobs.
 */
import { documentText, failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import type { CallOptions } from '../types.ts'
import type { Records } from './key-layout.ts'
import { SETTINGS } from './key-layout.ts'

/** A whole number of seconds, minutes, hours or days. */
export type KeepTime = `${number}${'s' | 'm' | 'h' | 'd'}`

export type QueueSettings = {
  /** Whether the queue is paused, so that no worker gets a job. */
  readonly paused: boolean
  /** How long completed jobs are retained; undefined if they are not. */
  readonly keepDone: KeepTime | undefined
  /** Whether plain jobs share keys, which is several times faster. Absent if the queue was never batched. */
  readonly batched?: boolean
}

const UNIT_SECONDS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3_600, d: 86_400 }
const MAX_SECONDS = 315_360_000

/** Parses a duration such as `30m` to seconds; undefined if invalid. */
export function secondsOf(time: unknown): number | undefined {
  const [, count, unit] = (typeof time === 'string' && /^(\d{1,9})([smhd])$/.exec(time)) || []
  const seconds = Number(count) * (UNIT_SECONDS[unit ?? ''] ?? Number.NaN)
  return seconds > 0 && seconds <= MAX_SECONDS ? seconds : undefined
}

/**
 * Parses a queue's `settings` key. Other content is ignored: an application may have used the key before settings
 * existed.
 */
export function settingsOf(written: Uint8Array | undefined): QueueSettings {
  // Fast path for missing or empty settings, the common case, on which `JSON.parse` would throw.
  const said = written === undefined || written.length === 0 ? {} : (objectIn(written) ?? {})
  const { paused, keepDone, batched } = said
  return {
    paused: paused === true,
    keepDone: secondsOf(keepDone) === undefined ? undefined : (keepDone as KeepTime),
    ...(typeof batched === 'boolean' && { batched }),
  }
}

function objectIn(written: Uint8Array): Readonly<Record<string, unknown>> | undefined {
  try {
    const said: unknown = JSON.parse(documentText(written))
    return typeof said === 'object' && said !== null && !Array.isArray(said) ? { ...said } : undefined
  } catch {
    return undefined
  }
}

/** Updates the given queue settings and preserves the rest, including fields written by newer clients. */
export async function changeSettings(
  { all, name }: Records,
  change: Partial<QueueSettings>,
  options?: CallOptions,
): Promise<void> {
  if (change.keepDone !== undefined && secondsOf(change.keepDone) === undefined) {
    const message = `keepDone is a time such as 30m, 12h or 1d, up to ten years, not ${change.keepDone as string}`
    throw new SkeinError(failure('invalid-request', message))
  }
  await all.update(
    SETTINGS,
    (written) => {
      const before = written === undefined || written.length === 0 ? {} : objectIn(written)
      if (before === undefined) {
        const message = `the key ${name}/${SETTINGS} has a value that is not the settings of a queue`
        throw new SkeinError({ ...failure('invalid-request', message), hint: 'Move that value to another key.' })
      }
      const after = JSON.stringify({ ...before, ...change })
      return after === JSON.stringify(before) ? undefined : utf8(after)
    },
    options,
  )
}

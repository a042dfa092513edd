/** Queue-wide settings, stored as JSON under `QUEUE/settings`. Workers get them in `take` responses. */
import { withMinutesSpelt } from '../base/durations.ts'
import { failure, SkeinError, utf8 } from '../../platform/base/index.ts'
import {
  flowIn,
  isAutoBatched,
  jsonObjectIn,
  keepSecondsOf,
  MAX_SETTINGS_BYTES,
  type FlowSettings,
  type JobDefaults,
} from '../../protocol/wire/index.ts'
import type { CallOptions } from '../rpc/index.ts'
import { changedFlow } from './flow-settings.ts'
import { SETTINGS, type Records } from './key-layout.ts'
import type { Batching } from './packed.ts'
import { NOT_BY_RESTORE } from './restore-pause.ts'

/** A time of whole seconds, such as `'14d'` or `'1h30m'`. It is stored in one unit, as `'90m'`. */
export type KeepTime = `${number}${'s' | 'm' | 'h' | 'd'}${string}`

/** A queue's settings, shared by all clients. */
export type QueueSettings = FlowSettings & {
  /** The options of each job whose push did not give them. */
  readonly defaults?: (JobDefaults & { readonly jitter?: number | undefined }) | undefined
  /** Whether the queue is paused, so that no worker gets a job. */
  readonly paused: boolean
  /** How long completed jobs are retained; undefined if they are not. */
  readonly keepDone: KeepTime | undefined
  /** How long dead jobs are retained after their last failure, such as `'14d'` or `'30min'`. Absent if they stay until they are deleted. */
  readonly keepDead?: KeepTime | undefined
  /**
   * With true, workers hold more jobs at once, which is faster. With false, every job has keys of its own. Absent if
   * neither was chosen.
   */
  readonly batched?: boolean
}

/** Parses a retention time as it is stored, or as `settingsOf` returns it. */
export const secondsOf = (time: unknown): number | undefined =>
  keepSecondsOf(typeof time === 'string' ? time.replace(/min$/, 'm') : time)

/**
 * Parses a queue's `settings` key. Other content is ignored: an application may have used the key before settings
 * existed.
 */
export function settingsOf(written: Uint8Array | undefined): QueueSettings {
  // Fast path for missing or empty settings, the common case, on which `JSON.parse` would throw.
  const stored = written === undefined || written.length === 0 ? {} : (jsonObjectIn(written) ?? {})
  const { paused, keepDone, keepDead, batched, flow, jitter } = stored
  const flowSettings = flowIn(flow)
  return {
    paused: paused === true,
    keepDone: keepSecondsOf(keepDone) === undefined ? undefined : (withMinutesSpelt(keepDone) as KeepTime),
    ...(keepSecondsOf(keepDead) !== undefined && { keepDead: withMinutesSpelt(keepDead) as KeepTime }),
    ...(typeof batched === 'boolean' && !isAutoBatched(stored) && { batched }),
    ...flowSettings,
    // Workers apply it, so it is stored outside `flow`, which servers of every version must read alike.
    ...(isJitter(jitter) && { defaults: { ...flowSettings?.defaults, jitter } }),
  }
}

export const isJitter = (value: unknown): value is number => typeof value === 'number' && value >= 0 && value <= 1

/** What a queue's `settings` key says about packed jobs. */
export function batchingIn(written: Uint8Array | undefined): Pick<Batching, 'stored' | 'isAutomatic'> {
  const fields = written === undefined || written.length === 0 ? {} : (jsonObjectIn(written) ?? {})
  const { batched } = fields
  return { stored: typeof batched === 'boolean' ? batched : undefined, isAutomatic: isAutoBatched(fields) }
}

/** Updates the given queue settings and preserves the rest, including fields written by newer clients. */
export async function changeSettings(
  { all, name }: Records,
  {
    flow,
    ...change
  }: Partial<Pick<QueueSettings, 'paused' | 'keepDone' | 'keepDead'>> & {
    readonly batched?: boolean | undefined
    readonly flow?: FlowSettings
    readonly jitter?: number | undefined
  },
  options?: CallOptions,
): Promise<void> {
  if (change.keepDone !== undefined && keepSecondsOf(change.keepDone) === undefined) {
    const message = `keepDone is a time such as 30min, 12h or 1d, up to ten years, not ${change.keepDone as string}`
    throw new SkeinError(failure('invalid-request', message))
  }
  await all.update(
    SETTINGS,
    (written) => {
      const before = written === undefined || written.length === 0 ? {} : jsonObjectIn(written)
      if (before === undefined) {
        const message = `the key ${name}/${SETTINGS} has a value that is not the settings of a queue`
        throw new SkeinError({ ...failure('invalid-request', message), hint: 'Move that value to another key.' })
      }
      const merged = flow && { flow: changedFlow(before['flow'], flow) }
      const after = JSON.stringify({
        ...before,
        ...change,
        ...merged,
        ...('paused' in change && NOT_BY_RESTORE),
        ...('batched' in change && { autoBatched: undefined }),
      })
      const hasOwnFlow = before['flow'] !== undefined && flowIn(before['flow']) === undefined
      // Servers ignore larger settings, and with them the limits.
      if (
        merged !== undefined &&
        (hasOwnFlow || (merged.flow !== undefined && utf8(after).length > MAX_SETTINGS_BYTES))
      ) {
        const message = `the key ${name}/${SETTINGS} has other data, which leaves no room for the queue's defaults and limits`
        throw new SkeinError({ ...failure('invalid-request', message), hint: 'Move that data to another key.' })
      }
      return after === JSON.stringify(before) ? undefined : utf8(after)
    },
    options,
  )
}

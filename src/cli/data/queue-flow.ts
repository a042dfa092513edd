/** The options of `skein queue configure` for a queue's limits, default options and retention. */
import type { FlowSettings, QueueSettings, StartRate } from '../../client/index.ts'
import { durationMs } from '../duration.ts'
import { usage } from '../exit.ts'
import { duration, option, type OptionSpecs, type Parsed } from '../options.ts'

export const FLOW_OPTIONS: OptionSpecs = {
  concurrency: option('N', 'the largest number of active jobs of all workers together, or none (default: unchanged)'),
  rate: option('N/DURATION', 'the most starts in a time, such as 50/1s, or none (default: unchanged)'),
  'group-concurrency': option(
    'N',
    'the largest number of started jobs in each group, or none; 1 keeps a group in order (default: unchanged)',
  ),
  'group-rate': option('N/DURATION', 'the most starts of each group in a time, or none (default: unchanged)'),
  attempts: option('N', 'the number of attempts of a job whose push gives none, or none (default: unchanged)'),
  backoff: duration('the same for the backoff after its first failure (default: unchanged)'),
  'backoff-factor': option('FACTOR', 'the same for the backoff multiplier (default: unchanged)'),
  'time-limit': duration('the same for the time limit per attempt (default: unchanged)'),
}

export const RETENTION_OPTIONS: OptionSpecs = {
  'keep-dead': duration('delete dead-lettered jobs after this time, or none to keep them (default: unchanged)'),
  'keep-done': duration('retain completed jobs for this time, or none (default: unchanged)'),
}

function numberOf(name: string, given: string): number {
  return /^\d+(\.\d+)?$/.test(given) ? Number(given) : usage(`--${name} takes a number or none, not ${given}`)
}

function msOf(name: string, given: string): number {
  const ms = given === '0' ? 0 : durationMs(given)
  return ms ?? usage(`--${name} takes a duration such as 500ms or 30s, or none, not ${given}`)
}

function rateOf(name: string, given: string): StartRate {
  const [, limit, window = ''] = /^(\d+)\/(.+)$/.exec(given) ?? []
  const windowMs = durationMs(window) ?? (/^[a-z]/.test(window) ? durationMs(`1${window}`) : undefined)
  if (windowMs === undefined) usage(`--${name} takes starts per time, such as 50/1s or 100/5m, or none, not ${given}`)
  return { limit: Number(limit), windowMs }
}

/** The argument for `configure`, which checks the ranges. Undefined if none of these options is given. */
export function flowChangeOf(parsed: Parsed): FlowSettings | undefined {
  const read = (options: Readonly<Record<string, string>>): object | undefined => {
    const entries = Object.entries(options).flatMap(([setting, name]) => {
      const given = parsed.text(name)
      const parse = setting === 'rate' ? rateOf : setting.endsWith('Ms') ? msOf : numberOf
      return given === undefined ? [] : [[setting, given === 'none' ? undefined : parse(name, given)] as const]
    })
    return entries.length === 0 ? undefined : Object.fromEntries(entries)
  }
  const own = read({ concurrency: 'concurrency', rate: 'rate' })
  const groups = read({ concurrency: 'group-concurrency', rate: 'group-rate' })
  const defaults = read({
    attempts: 'attempts',
    backoffMs: 'backoff',
    backoffFactor: 'backoff-factor',
    timeLimitMs: 'time-limit',
  })
  return (own ?? groups ?? defaults) && { ...own, ...(groups && { groups }), ...(defaults && { defaults }) }
}

type RetentionChange = Partial<Pick<QueueSettings, 'keepDead' | 'keepDone'>>

/** The same for the retention of finished jobs. */
export function retentionChangeOf(parsed: Parsed): RetentionChange | undefined {
  const entries = Object.entries({ keepDead: 'keep-dead', keepDone: 'keep-done' }).flatMap(([setting, name]) => {
    const given = parsed.text(name)
    return given === undefined ? [] : [[setting, given === 'none' ? undefined : keepTimeOf(name, given)] as const]
  })
  return entries.length === 0 ? undefined : Object.fromEntries(entries)
}

function keepTimeOf(name: string, given: string): string {
  const ms = durationMs(given) ?? 0
  if (ms === 0 || ms % 1_000 !== 0) usage(`--${name} takes whole seconds, such as 12h or 14d, or none, not ${given}`)
  return given
}

/** The options of `skein queue` that change a queue's limits and default options. */
import type { FlowSettings, StartRate } from '../../client/index.ts'
import { usage } from '../exit.ts'
import { option, type OptionSpecs, type Parsed } from '../options.ts'

export const FLOW_OPTIONS: OptionSpecs = {
  concurrency: option('N', 'the largest number of active jobs of all workers together, or none (default: unchanged)'),
  rate: option('N/TIME', 'the most starts in a time, such as 50/1s, or none (default: unchanged)'),
  'group-concurrency': option(
    'N',
    'the largest number of started jobs in each group, or none; 1 keeps a group in order (default: unchanged)',
  ),
  'group-rate': option('N/TIME', 'the most starts of each group in a time, or none (default: unchanged)'),
  attempts: option('N', 'the number of attempts of a job whose push gives none, or none (default: unchanged)'),
  'backoff-ms': option('MS', 'the same for the backoff after its first failure (default: unchanged)'),
  'backoff-factor': option('FACTOR', 'the same for the backoff multiplier (default: unchanged)'),
  'time-limit-ms': option('MS', 'the same for the time limit per attempt (default: unchanged)'),
}

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1_000, m: 60_000, h: 3_600_000, d: 86_400_000 }

function numberOf(name: string, given: string): number {
  return /^\d+(\.\d+)?$/.test(given) ? Number(given) : usage(`--${name} takes a number or none, not ${given}`)
}

function rateOf(name: string, given: string): StartRate {
  const [, limit, count = '', unit = ''] = /^(\d+)\/(\d*)(ms|s|m|h|d)$/.exec(given) ?? []
  if (limit === undefined) usage(`--${name} takes starts per time, such as 50/1s or 100/5m, or none, not ${given}`)
  return { limit: Number(limit), windowMs: (count === '' ? 1 : Number(count)) * (UNIT_MS[unit] as number) }
}

/** The argument for `configure`, which checks the ranges. Undefined if none of these options is given. */
export function flowChangeOf(parsed: Parsed): FlowSettings | undefined {
  const read = (options: Readonly<Record<string, string>>): object | undefined => {
    const entries = Object.entries(options).flatMap(([setting, name]) => {
      const given = parsed.text(name)
      const parse = setting === 'rate' ? rateOf : numberOf
      return given === undefined ? [] : [[setting, given === 'none' ? undefined : parse(name, given)] as const]
    })
    return entries.length === 0 ? undefined : Object.fromEntries(entries)
  }
  const own = read({ concurrency: 'concurrency', rate: 'rate' })
  const groups = read({ concurrency: 'group-concurrency', rate: 'group-rate' })
  const defaults = read({
    attempts: 'attempts',
    backoffMs: 'backoff-ms',
    backoffFactor: 'backoff-factor',
    timeLimitMs: 'time-limit-ms',
  })
  return (own ?? groups ?? defaults) && { ...own, ...(groups && { groups }), ...(defaults && { defaults }) }
}

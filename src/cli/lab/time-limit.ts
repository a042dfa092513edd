/** The option `--duration` of the `skein lab` commands. */
import { duration, option, type OptionSpecs, type Parsed } from '../options.ts'

export function limitOptions(help: string): OptionSpecs {
  return {
    duration: duration(help, { oldName: 'minutes', unitMs: 60_000 }),
    seconds: { ...option('SECONDS', 'another former name of --duration'), hidden: true },
  }
}

/** The largest time limit, about three weeks: a Node.js timer's delay is limited to 2^31 ms. */
const MAX_LIMIT_MS = 1_800_000_000

/** Returns the time limit in milliseconds, or undefined if none is given. */
export function limitOf(parsed: Parsed): number | undefined {
  const seconds = parsed.number('seconds', 1, MAX_LIMIT_MS / 1_000)
  return parsed.durationMs('duration', 1_000, MAX_LIMIT_MS) ?? (seconds && seconds * 1_000)
}

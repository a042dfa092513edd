/** The options `--minutes` and `--seconds` of the `skein lab` commands. */
import { option, type OptionSpecs, type Parsed } from '../options.ts'

/** `help` is the help text of `--minutes`. */
export function limitOptions(help: string): OptionSpecs {
  return {
    minutes: option('MINUTES', help),
    seconds: option('SECONDS', 'the same limit in seconds (default: see --minutes)'),
  }
}

/** The largest time limit, about three weeks: a Node.js timer's delay is limited to 2^31 ms. */
const MAX_MINUTES = 30_000

/** Returns `--minutes` or `--seconds` in milliseconds, or undefined if neither is given. */
export function limitOf(parsed: Parsed): number | undefined {
  const minutes = parsed.number('minutes', 1, MAX_MINUTES)
  const seconds = parsed.number('seconds', 1, MAX_MINUTES * 60)
  return minutes === undefined ? seconds && seconds * 1_000 : minutes * 60_000
}

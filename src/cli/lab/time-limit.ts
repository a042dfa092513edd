/** The option `--duration` of the `skein lab` commands. */
import { duration, type OptionSpecs, type Parsed } from '../options.ts'

export const limitOptions = (help: string): OptionSpecs => ({ duration: duration(help) })

/** The largest time limit, about three weeks: a Node.js timer's delay is limited to 2^31 ms. */
const MAX_LIMIT_MS = 1_800_000_000

/** Returns the time limit in milliseconds, or undefined if none is given. */
export const limitOf = (parsed: Parsed): number | undefined => parsed.durationMs('duration', 1_000, MAX_LIMIT_MS)

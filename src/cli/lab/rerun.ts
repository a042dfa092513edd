/** Reruns a recorded simulation in a worker thread, so that an infinite loop can be terminated. */
import type { Reproducer } from '../../lab/index.ts'
import { limitOf } from './time-limit.ts'
import type { TraceFormat } from './render-trace.ts'
import { openLabThread, type Result, RUN_LIMIT_MS } from './lab-thread.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

/** After this long, print a notice with the time limit. */
const NOTICE_AFTER_MS = 10_000

export type RerunOptions = {
  /** Runs the case twice and reports where the runs diverge. */
  readonly verify?: boolean
  readonly shown?: TraceFormat
  /** The recorded violation. Violations of the same invariant are listed first. */
  readonly about?: string
}

/** If the run exceeds `--minutes`, the result contains only the problem `hangs`. */
export async function rerun(
  { scenario, given }: Pick<Reproducer, 'scenario' | 'given'>,
  { verify = false, shown, about }: RerunOptions,
  parsed: Parsed,
  output: Output,
): Promise<Result> {
  const limitMs = limitOf(parsed) ?? RUN_LIMIT_MS
  const thread = openLabThread()
  const timer = setTimeout(() => {
    output.progress(`still running; the run is ended after ${limitMs / 60_000} minutes, or after --minutes M`)
  }, NOTICE_AFTER_MS)
  try {
    const more = { ...(shown && { shown }), ...(about !== undefined && { about }) }
    return await thread.run({ id: 0, scenario, seed: given.seed, verify, given, ...more }, limitMs)
  } finally {
    clearTimeout(timer)
    thread.close()
  }
}

/** Reruns a recorded simulation in a worker thread, so that an infinite loop can be terminated. */
import type { Reproducer } from '../../lab/index.ts'
import { limitOf } from './time-limit.ts'
import type { TraceFormat } from './render-trace.ts'
import { openLabThread, type Result, RUN_LIMIT_MS } from './lab-thread.ts'
import type { Parsed } from '../options.ts'
import type { Output } from '../output.ts'

/** If a simulation is still running after this long, tell the user when it will be aborted. */
const NOTICE_AFTER_MS = 10_000

export type RerunOptions = {
  /** Checks determinism: runs the simulation twice and reports where the two traces diverge. */
  readonly verify?: boolean
  readonly traceFormat?: TraceFormat
  /** The invariant violation in the reproducer file. The rerun's violations of that invariant are listed first. */
  readonly about?: string
}

/** A simulation that exceeds `--duration` is aborted, and its result has only a `hangs` entry in `problems`. */
export async function rerun(
  { scenario, given }: Pick<Reproducer, 'scenario' | 'given'>,
  { verify = false, traceFormat, about }: RerunOptions,
  parsed: Parsed,
  output: Output,
): Promise<Result> {
  const limitMs = limitOf(parsed) ?? RUN_LIMIT_MS
  const thread = openLabThread()
  const timer = setTimeout(() => {
    output.progress(`still running; the run is stopped after ${limitMs / 60_000} minutes, or after --duration DURATION`)
  }, NOTICE_AFTER_MS)
  try {
    const traceOptions = { ...(traceFormat && { traceFormat }), ...(about !== undefined && { about }) }
    return await thread.run({ id: 0, scenario, seed: given.seed, verify, given, ...traceOptions }, limitMs)
  } finally {
    clearTimeout(timer)
    thread.close()
  }
}

/**
 * Diagnoses a failed simulation by rerunning its seed: shrinks the faults, and finds pending awaits if it hangs. Both
 * are bounded in real time.
 */
import process from 'node:process'
import type { Faults } from './fault-injection.ts'
import { SimulationFailed } from './failure.ts'
import { shrinkFaults } from './shrink-faults.ts'
import type { Redirect } from './redirect.ts'
import type { Run } from './run.ts'
import { progressFileFor } from './shrink-progress.ts'
import { watchWaits } from './pending-awaits.ts'

const SHRINKING_MS = 30_000
const WAITING_MS = 10_000

/** Reruns the failed simulation's seed with the given faults. */
export type Rerun = (faults: Faults, isLate: () => boolean) => Promise<Run>

type Failure = {
  readonly seed: number
  /** The test file that called `lab.simulate`. */
  readonly file: string | undefined
  readonly run: Run
  readonly faults: Faults
  readonly again: Rerun
  readonly shrink: boolean
}

export async function diagnoseFailure(redirect: Redirect, failure: Failure): Promise<SimulationFailed> {
  const { seed, file, run, faults, again, shrink } = failure
  const { problem: found = { check: 'throws', why: '' } } = run
  let least = run
  if (shrink && run.came.length > 0) {
    // Print the failure first, since a test timeout may interrupt the shrinking. Only the final error lists the faults.
    const { again: command } = new SimulationFailed(seed, found, file, run)
    const few = `  now with fewer faults (it had ${run.came.length}), for ${SHRINKING_MS / 1_000} s at most …`
    process.stderr.write(`seed ${seed} fails by ${found.check}: ${found.why}\n  again, alone: ${command}\n${few}\n`)
    const notebook = progressFileFor([file, seed, found.check, run.traceHash])
    const isLate = deadline(redirect, SHRINKING_MS)
    least = await shrinkFaults({ run, again, isLate, seconds: SHRINKING_MS / 1_000, notebook })
  }
  const { problem = found } = least
  if (problem.check !== 'ends') return new SimulationFailed(seed, problem, file, least)
  const came = faults === false ? false : least.came
  const waits = await waitsOf(redirect, async () => again(came, deadline(redirect, WAITING_MS)))
  return new SimulationFailed(seed, { ...problem, why: [problem.why, ...waits].join('\n    ') }, file, least)
}

/** Returns a function that says whether this much real time has passed. */
function deadline(redirect: Redirect, ms: number): () => boolean {
  const now = (): number => redirect.leave(() => performance.now())
  const end = now() + ms
  return () => now() > end
}

/** Reruns a hung simulation, and returns one line per pending await: the process and what it waits for. */
async function waitsOf(redirect: Redirect, run: () => Promise<Run>): Promise<readonly string[]> {
  const waits = watchWaits(() => redirect.guest()?.name)
  try {
    const { problem } = await run()
    return problem?.check === 'ends' ? waits.report() : []
  } finally {
    waits.stop()
  }
}

/** Runs the shrinker's candidates and checks whether each still violates the same invariant. */
import { type Case, checkOf, type Reproducer } from '../../lab/index.ts'
import type { LabThread } from './lab-thread.ts'

type FailedRun = {
  readonly problem: string
  readonly traceHash: string | undefined
  readonly operations: readonly string[]
}

export type Trial = {
  /** The number of runs so far, including earlier searches. */
  runs: number
  /** How long the last run took. */
  readonly lastMs: number
  readonly best: FailedRun
  readonly isOver: () => boolean
  /** Returns the run's operations if it violates the invariant. A run cut short by the time budget does not count. */
  run(smaller: Case, limitMs: number): Promise<readonly string[] | undefined>
}

/** Runs candidates for at most `totalMs`, and keeps the last failing one, which is the smallest. */
export function createTrial(
  thread: LabThread,
  { scenario, given, problem }: Reproducer,
  check: string,
  totalMs: number,
): Trial {
  const endMs = performance.now() + totalMs
  let isCutShort = false
  const trial = {
    runs: 0,
    lastMs: 0,
    best: { problem, traceHash: undefined, operations: [] } as FailedRun,
    isOver: (): boolean => isCutShort || performance.now() >= endMs,
    async run(smaller: Case, limitMs: number): Promise<readonly string[] | undefined> {
      const began = performance.now()
      const job = { id: ++trial.runs, scenario, seed: given.seed, verify: check === 'deterministic', given: smaller }
      const leftMs = Math.max(1, endMs - began)
      const { problems, traceHash, run } = await thread.run(job, Math.min(limitMs, leftMs))
      trial.lastMs = performance.now() - began
      isCutShort = run === undefined && leftMs <= limitMs
      const found = problems.find((one) => checkOf(one) === check)
      if (found === undefined || isCutShort) return undefined
      const operations = run?.operations ?? []
      trial.best = { problem: found, traceHash, operations }
      return operations
    },
  }
  return trial
}

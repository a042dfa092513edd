/** Runs the reduced test cases of `skein lab shrink`, and checks whether each still violates the same invariant. */
import { type Case, causeOf, checkOf, type Reproducer } from '../../lab/index.ts'
import type { LabThread } from './lab-thread.ts'

type FailedRun = {
  readonly problem: string
  readonly traceHash: string | undefined
  readonly operations: readonly string[]
}

export type Trial = {
  /** The number of simulations run so far, including those before shrinking was resumed. */
  runs: number
  readonly lastMs: number
  readonly best: FailedRun
  readonly isOver: () => boolean
  /**
   * Simulates a reduced case, and returns its client operations if it still fails. Undefined if it passes or time runs
   * out.
   */
  run(smaller: Case, limitMs: number): Promise<readonly string[] | undefined>
}

/** Creates a runner of reduced test cases, with a budget of `totalMs`. It keeps the last failing one, the smallest. */
export function createTrial(
  thread: LabThread,
  { scenario, given, problem }: Reproducer,
  check: string,
  totalMs: number,
): Trial {
  const endMs = performance.now() + totalMs
  let isInterrupted = false
  /** What the original case fails by. A smaller case that fails by anything else has found a different bug. */
  let original: { readonly cause: string; readonly all: ReadonlySet<string> } | undefined
  const trial = {
    runs: 0,
    lastMs: 0,
    best: { problem, traceHash: undefined, operations: [] } as FailedRun,
    isOver: (): boolean => isInterrupted || performance.now() >= endMs,
    async run(smaller: Case, limitMs: number): Promise<readonly string[] | undefined> {
      const startedMs = performance.now()
      const job = { id: ++trial.runs, scenario, seed: given.seed, verify: check === 'deterministic', given: smaller }
      const leftMs = Math.max(1, endMs - startedMs)
      const { problems, traceHash, run } = await thread.run(job, Math.min(limitMs, leftMs))
      trial.lastMs = performance.now() - startedMs
      isInterrupted = run === undefined && leftMs <= limitMs
      const isSameFailure = (problem: string): boolean =>
        original ? causeOf(problem) === original.cause : checkOf(problem) === check
      const found = problems.find(isSameFailure)
      if (found === undefined || isInterrupted) return undefined
      const { all } = (original ??= { cause: causeOf(found), all: new Set(problems.map(causeOf)) })
      if (!problems.every((problem) => all.has(causeOf(problem)))) return undefined
      const operations = run?.operations ?? []
      trial.best = { problem: found, traceHash, operations }
      return operations
    },
  }
  return trial
}

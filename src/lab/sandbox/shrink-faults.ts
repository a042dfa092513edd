/** Shrinks a failure's fault list by rerunning its seed with subsets. */
import { type FaultPlan, reduce } from '../index.ts'
import type { Faults } from './fault-injection.ts'
import type { Run } from './run.ts'
import { hashOf, type ProgressFile } from './shrink-progress.ts'

export type Search = {
  readonly run: Run
  /** Reruns the failed simulation's seed with the given faults. */
  readonly again: (faults: Faults, isLate: () => boolean) => Promise<Run>
  /** Returns true once the real-time limit for shrinking has passed. */
  readonly isLate: () => boolean
  readonly seconds: number
  readonly notebook: ProgressFile
}

/**
 * Returns the run with the fewest faults that fails the same check, found before the deadline. Resumes from saved
 * progress; `search` summarizes the attempt.
 */
export async function shrinkFaults({ run, again, isLate, seconds, notebook }: Search): Promise<Run> {
  let notes = notebook.read() ?? { least: run.came, passed: [], runs: 0 }
  const passed = new Set(notes.passed)
  let least = run
  let ended = 0
  let isKept = false
  /** Whether the seed fails with these faults, or undefined if the deadline interrupted the run. */
  const hasFailed = async (faults: FaultPlan): Promise<boolean | undefined> => {
    if (isLate()) return undefined
    const tried = await again(faults, isLate)
    if (isLate()) return undefined
    ended++
    const isSame = tried.problem?.check === run.problem?.check
    if (isSame) least = tried
    else passed.add(hashOf(faults))
    notes = { least: least.came, passed: [...passed], runs: notes.runs + 1 }
    return isSame
  }
  const fails = async (faults: FaultPlan): Promise<boolean> => {
    if (passed.has(hashOf(faults))) return false
    const found = await hasFailed(faults)
    if (found !== undefined) isKept = notebook.write(notes)
    return found === true
  }
  const describe = (): string => {
    const left = `${least.came.length} of ${run.came.length} faults left after ${notes.runs} runs with fewer`
    if (!isLate()) return `${left}; each of them is needed`
    if (ended === 0) return `${left}; none completed in the ${seconds} s of this search`
    return `${left}, and ${seconds} s were over${isKept ? '; the next search resumes from there' : ''}`
  }

  // Saved progress has only the faults, so rerun them. If they now pass, the code has changed: start over.
  if (notes.least.length < run.came.length && (await hasFailed(notes.least)) === false) {
    passed.clear()
    notes = { least: run.came, passed: [], runs: 0 }
  }
  for (let count = Infinity; least.came.length < count && !isLate();) {
    count = least.came.length
    await reduce(least.came, fails, () => {})
  }
  return { ...least, search: describe() }
}

/** The transitions of a job's steps (`../steps/format.ts`). */
import type { Records } from '../key-layout.ts'
import { isRunName, stepKey } from '../steps/format.ts'
import type { Writes } from './transition.ts'

/** Deletes a run's steps and header. A job without a run needs no writes. */
export function removeRun({ steps, workflows }: Records, run: string | undefined): Writes {
  return isRunName(run) ? [steps.op.deleteRange({ prefix: stepKey(run) }), workflows.op.delete(run)] : []
}

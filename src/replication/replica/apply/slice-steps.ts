/** The work budget of one time slice of applying log entries. */
import { BYTES_PER_STEP } from '../../../storage/mvcc/index.ts'
import type { ReplicaOptions } from '../types.ts'

const STEPS_PER_SLICE = 5_000

export function sliceSteps({
  stepsPerSlice = STEPS_PER_SLICE,
  maxSliceBytes,
}: Pick<ReplicaOptions, 'stepsPerSlice' | 'maxSliceBytes'>): number {
  return Math.min(stepsPerSlice, Math.ceil((maxSliceBytes?.() ?? Number.POSITIVE_INFINITY) / BYTES_PER_STEP))
}

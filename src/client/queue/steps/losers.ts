/** Keeps a branch that has lost, and a body that has timed out, from changing their job. */
import { handleRejection } from '../../../platform/base/index.ts'

/** Why the calling code no longer acts for its job: its body was aborted, or its branch has this status. */
export type Loss = { readonly type: 'aborted'; readonly reason: unknown } | { readonly type: 'ended' | 'replaying' }

/** A shared promise would keep every suspended handler in memory. */
export const never = async (): Promise<never> => new Promise(() => undefined)

/** What a loser gets instead of its call. A body unwinds, and a branch stops as at a step. Undefined for other callers. */
export function stopLoser(loss: Loss | undefined): Promise<never> | undefined {
  if (loss === undefined) return undefined
  if (loss.type !== 'aborted') return never()
  const rejected = Promise.reject(loss.reason)
  handleRejection(rejected)
  return rejected
}

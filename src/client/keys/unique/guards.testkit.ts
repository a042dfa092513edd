/** Makes clients check unique fields with guards, as those of a user who may not change the index do. */
import { refuse } from '../../../platform/base/index.ts'
import { IndexRequests } from '../indexes/index-requests.ts'

export async function withoutConstraints(work: () => Promise<void>): Promise<void> {
  const { prototype } = IndexRequests
  const original = Object.getOwnPropertyDescriptors(prototype).constrain
  prototype.constrain = async () => refuse('permission-denied', 'this user may not change the index')
  try {
    await work()
  } finally {
    Object.defineProperty(prototype, 'constrain', original)
  }
}

/** The invariant `tokens-after-restore`: a restored space issues no fencing token that its source has issued. */
import type { Client } from '../../../client/index.ts'
import type { OperatorStage } from './operator.ts'

const LOCK_TTL_SECONDS = 5

/** A lock of its own each time, because an attempt with an unknown outcome may still hold the last. */
export async function takeToken({ insist, draw }: OperatorStage, space: Client): Promise<number> {
  return insist(async () => {
    const lock = await space.lock(`fence-${draw('lock name')}`, { ttlSeconds: LOCK_TTL_SECONDS })
    await lock.release()
    return lock.token
  })
}

/** Call it before the restore. It resolves with the check for the restored space. */
export async function expectNewTokens(
  operator: OperatorStage,
  source: Client,
): Promise<(restored: Client, title: string) => Promise<void>> {
  // A token is a revision, so this bounds those of every workload.
  const { header } = await operator.insist(async () => source.range({ key: 'fence', countOnly: true }))
  const highest = header?.revision ?? 0
  return async (restored, title) => {
    const token = await takeToken(operator, restored)
    operator.count('tokensAfterRestore')
    if (token <= highest)
      operator.report(`tokens-after-restore: ${title}: a lock has the token ${token}, and the source was at ${highest}`)
  }
}

/** The range of revisions that a space retains. */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'

/** Returns a space's oldest uncompacted revision. A new Merkle tree starts there, and has that revision in its name. */
export async function oldestRevision(client: Client): Promise<number> {
  // A new space is at revision 1 and has no changes, so probing it with a watch would wait forever.
  if ((await revisionNow(client)) <= 1) return 1
  const watched = client.watch({ prefix: '', startRevision: 1 })
  try {
    await watched[Symbol.asyncIterator]().next()
    return 1
  } catch (error) {
    const oldest =
      error instanceof SkeinError && error.code === 'compacted' ? error.details['compactRevision'] : undefined
    if (typeof oldest === 'number') return oldest
    throw error
  } finally {
    watched.close()
  }
}

export async function revisionNow(client: Client): Promise<number> {
  const { header } = await client.range({ key: '/', countOnly: true })
  return header?.revision ?? 0
}

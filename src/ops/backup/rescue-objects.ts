/** Reads the object metadata and the blobs of a rescue backup from the survivors. */
import { mayRetry, type ObjectBackupCalls } from '../../client/index.ts'
import { latin1, SkeinError } from '../../platform/base/index.ts'
import { createBackupDecoder } from '../../protocol/wire/index.ts'
import type { BackupPair, BlobRange, HashFunctions } from '../../protocol/wire/index.ts'
import { isDataLoss } from '../../storage/blobs/index.ts'
import { liveRecordOf } from '../../storage/mvcc/index.ts'
import { isSaved } from './saved-objects.ts'
import { newestFirst, type Survivors } from './survivors.ts'

type ObjectMetadata = {
  readonly calls: ObjectBackupCalls
  /** Its revision, or 0 if the cluster has never had object storage. */
  readonly position: number
  readonly isEmpty: boolean
}

/** Finds the newest replica of the object metadata. Rejects if no survivor has one. */
export async function findObjectMetadata(survivors: Survivors, checksums: HashFunctions): Promise<ObjectMetadata> {
  const probe = async (calls: ObjectBackupCalls): Promise<ObjectMetadata> => {
    const found = { calls, position: 0, isEmpty: true }
    const decoder = createBackupDecoder(checksums, {
      onHeader: ({ revision }) => void (found.position = revision),
      onPairs: (pairs) => void (found.isEmpty &&= !pairs.some(isSavedRecord)),
    })
    try {
      for await (const { bytes } of calls.snapshot()) {
        const problem = decoder.push(bytes)
        if (problem !== undefined) throw new SkeinError(problem)
        if (!found.isEmpty) break
      }
    } catch (error) {
      // Only the newest catalogue shows that there is no such space.
      const isAbsent = error instanceof SkeinError && error.code === 'not-found' && calls === survivors[0].objects
      if (!isAbsent) throw error
    }
    return found
  }
  return (await newestFirst(survivors, async ({ objects }) => probe(objects)))[0]
}

function isSavedRecord({ key, value }: BackupPair): boolean {
  const record = liveRecordOf(key, value)
  return record?.type === 'pair' && isSaved(latin1(record.pair.key))
}

const isLoss = (error: unknown): boolean => error instanceof SkeinError && isDataLoss(error)

/**
 * Without a quorum nothing can be pinned, so the backup proceeds without a pin. Garbage collection needs a quorum too,
 * and a blob that disappears anyway is reported as lost.
 */
export function rescueObjectCalls(survivors: Survivors, checksums: HashFunctions): ObjectBackupCalls {
  const [{ objects: first }] = survivors
  let unpinned: ObjectMetadata | undefined
  return {
    ...first,
    async hold(id, act) {
      if (unpinned !== undefined) return unpinned.position
      try {
        return await first.hold(id, act)
      } catch (error) {
        if (act !== 'begin' || !mayRetry('idempotent', error)) throw error
      }
      const metadata = await findObjectMetadata(survivors, checksums)
      unpinned = metadata
      return metadata.position
    },
    snapshot: (server) => (unpinned?.calls ?? first).snapshot(server),
    readBlob: async (range) => readFromAny(survivors, range),
  }
}

/** Content counts as lost only if every survivor says so. */
async function readFromAny(survivors: Survivors, range: BlobRange): Promise<Uint8Array> {
  const errors: unknown[] = []
  for (const { objects } of survivors) {
    try {
      return await objects.readBlob(range)
    } catch (error) {
      errors.push(error)
    }
  }
  throw errors.find((error) => !isLoss(error)) ?? errors[0]
}

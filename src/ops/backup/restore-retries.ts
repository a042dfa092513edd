/**
 * Retries the RPCs that restore objects, buckets and access keys, so that a restore survives a server failure. The
 * client itself never retries them, because no session deduplicates them. Here it is safe: servers recognise an object
 * already restored, and create only missing buckets and keys.
 */
import type { ObjectBackupCalls } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import { isTransient, sleep, type BackupContext } from './context.ts'

const ATTEMPTS = 10
const PAUSE_MS = 500

export function withRestoreRetries({ world }: BackupContext, calls: ObjectBackupCalls): ObjectBackupCalls {
  const retrying = async <T>(send: (isRetry: boolean) => Promise<T>): Promise<T> => {
    for (let attempt = 1; ; attempt++) {
      try {
        return await send(attempt > 1)
      } catch (error) {
        // Start retrying only after an unknown outcome. From then on retry any transient error: the failure may cause
        // an election.
        const mayRetry =
          attempt === 1 ? error instanceof SkeinError && error.code === 'outcome-unknown' : isTransient(error)
        if (!mayRetry || attempt === ATTEMPTS) throw error
        await sleep(world, PAUSE_MS)
      }
    }
  }
  return {
    ...calls,
    restoreFile: (request) => retrying(() => calls.restoreFile(request)),
    restoreBucket: (request) => retrying(() => calls.restoreBucket(request)),
    restoreKey: (request) =>
      retrying(async (isRetry) => {
        const response = await calls.restoreKey(request)
        // On a retry, report the access key as new even if it exists: the first attempt may have created it.
        return isRetry && response.missingUsers.length === 0 ? { ...response, isNew: true } : response
      }),
  }
}

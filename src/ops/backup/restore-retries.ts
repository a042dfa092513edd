/**
 * Lets a restore survive the failure of a server. The client sends these calls at most once, because no session
 * deduplicates them. A restore may retry them: the servers recognise an object that it has already written, and create
 * buckets and access keys only if they are missing.
 */
import type { ObjectBackupCalls } from '../../client/index.ts'
import { SkeinError } from '../../platform/base/index.ts'
import type { BackupContext } from './context.ts'
import { isTransient, sleep } from './context.ts'

const ATTEMPTS = 10
const PAUSE_MS = 500

export function withRestoreRetries({ world }: BackupContext, calls: ObjectBackupCalls): ObjectBackupCalls {
  const retrying = async <T>(send: (isRetry: boolean) => Promise<T>): Promise<T> => {
    for (let attempt = 1; ; attempt++) {
      try {
        return await send(attempt > 1)
      } catch (error) {
        // A retry may meet the election that the same failure has caused.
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
        // The retry finds the key that the first attempt has created.
        return isRetry && response.missingUsers.length === 0 ? { ...response, isNew: true } : response
      }),
  }
}

/**
 * Retries the RPCs that restore objects, buckets and access keys, so that a restore survives a server failure. The
 * client itself never retries them, because no session deduplicates them. Here it is safe: servers recognise an object
 * already restored, and create only missing buckets and keys.
 */
import { retry, type ObjectBackupCalls } from '../../client/index.ts'
import { sleep, type BackupContext } from './context.ts'

const ATTEMPTS = 10
const PAUSE_MS = 500

export function withRestoreRetries({ world }: BackupContext, calls: ObjectBackupCalls): ObjectBackupCalls {
  const retrying = async <T>(send: (isRetry: boolean) => Promise<T>): Promise<T> =>
    retry(async (attempt) => send(attempt > 1), {
      policy: 'idempotent',
      // Start only after an unknown outcome. From then on retry any transient error: the failure may cause an election.
      givesUp: (failures, { code }) => (failures === 1 ? code !== 'outcome-unknown' : failures === ATTEMPTS),
      pause: async () => sleep(world, PAUSE_MS),
    })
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

/** Records and releases restore intents (`protocol/wire/restore-intents.ts`). */
import type { Client } from '../../client/index.ts'
import { isStoreFull, SkeinError } from '../../platform/base/index.ts'
import { intentLeaseId, intentName, type RestoreIntent } from '../../protocol/wire/index.ts'
import { MAX_LEASE_TTL } from '../../storage/mvcc/index.ts'
import { mayRetry } from '../../client/index.ts'
import type { Reporter } from './settings.ts'

export interface Intent {
  /** Resolves with whether this call has recorded it. */
  record(): Promise<boolean>
  isRecorded(): Promise<boolean>
  release(): Promise<void>
}

/** Whether a request has certainly had no effect, and a prompt retry would have none either. */
export const isRejection = (error: unknown): error is SkeinError =>
  error instanceof SkeinError &&
  (isStoreFull(error) || (error.code !== 'connection-lost' && !mayRetry('idempotent', error)))

/** A `default` that is full, or rejects this user, does not prevent the restore of something else. */
export function intentOf(
  { client, output }: { readonly client: Client; readonly output: Reporter },
  intent: RestoreIntent,
  selection: string = '',
): Intent {
  const id = intentLeaseId(intent, selection)
  const holder = intentName(intent)
  return {
    async record() {
      try {
        await client.grantLease(MAX_LEASE_TTL, { id, holder, keepAlive: false })
        return true
      } catch (error) {
        if (!isRejection(error)) throw error
        if (error.code !== 'lease-exists')
          output.progress(`warning: backups may not notice if the ${holder} is interrupted: ${error.message}`)
        return false
      }
    },
    isRecorded: async () => (await client.leaseTimeToLive(id)) !== undefined,
    async release() {
      await client.revokeLease(id).catch((error: unknown) => {
        if (!isRejection(error)) throw error
      })
    },
  }
}

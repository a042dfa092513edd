/** A presigned link from between a backup and its restore. The check `old-credential` demands that it gains no rights. */
import { connectClient, httpGetText, type Client } from '../../../client/index.ts'
import type { OperatorStage } from './operator.ts'
import { unlessDone } from './users.ts'

const INTERN = { username: 'intern', password: 'of the intern' } as const
const VALID_SECONDS = 7 * 86_400
const GET = { timeoutMs: 5_000, maxBytes: 1_000_000 } as const

/**
 * Lets a new user without permissions presign a link to an object. The result, called on the restored cluster, gives
 * another new user the same number and the bucket, and follows the link.
 */
export async function presignAfterBackup(
  { stage: { simulation, cluster }, client, insist, report, count }: OperatorStage,
  { bucket, key, address }: { readonly bucket: string; readonly key: string; readonly address: string },
): Promise<(restored: Client) => Promise<void>> {
  const { world } = simulation.process('model')
  await insist(async () => unlessDone(client.users.add(INTERN.username, INTERN.password)))
  const intern = connectClient(world, { endpoints: cluster.endpoints, auth: INTERN })
  const path = await insist(async () => intern.buckets.presign(bucket, key, address, { validSeconds: VALID_SECONDS }))
  intern.close()
  return async (restored) => {
    await insist(async () => unlessDone(restored.users.add('accountant', 'of the accountant')))
    await insist(async () => restored.buckets.allow(bucket, 'accountant', 'read'))
    if ((await httpGetText(world, { ...GET, address, path })) !== undefined)
      report(`old-credential: a link that was refused before the restore reads ${bucket}/${key} after it`)
    count('old links')
  }
}

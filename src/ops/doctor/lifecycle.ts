/**
 * The `skein doctor` check for S3 lifecycle rules that an older Skein version accepted but that do not work as written.
 */
import { SkeinError } from '../../platform/base/index.ts'
import type { Client } from '../../client/index.ts'
import type { Finding } from '../health/index.ts'
import type { Skip } from './skipped-checks.ts'

const TIMEOUT_MS = 2_000
const CONCURRENCY = 16

export async function examineLifecycle(
  { buckets }: Pick<Client, 'buckets'>,
  skipping: Skip,
): Promise<readonly Finding[]> {
  const options = { timeoutMs: TIMEOUT_MS }
  const examine = async (bucket: string): Promise<readonly Finding[]> => {
    const versions = await buckets.versions(bucket, options).catch(skipping(`the lifecycle rules of ${bucket}`))
    return (versions?.flaws ?? []).map(({ id, flaw }) => ({
      code: 'lifecycle-rule',
      severity: 'warning',
      what: `Lifecycle rule ${JSON.stringify(id)} of bucket ${bucket} does not work as written`,
      evidence: [flaw],
      fix: `Correct the rule, and store the configuration of ${bucket} again with PutBucketLifecycleConfiguration.`,
    }))
  }
  const allBuckets = (await buckets.list(options).catch(skipping('the buckets'))) ?? []
  const findings: Finding[] = []
  for (let offset = 0; offset < allBuckets.length; offset += CONCURRENCY) {
    const batch = await Promise.all(allBuckets.slice(offset, offset + CONCURRENCY).map(({ name }) => examine(name)))
    findings.push(...batch.flat())
  }
  return findings
}

/**
 * Ignores a failed bucket request: etcd has no buckets, only root may read lifecycle rules, and other checks report
 * outages.
 */
export function skip(error: unknown): undefined {
  if (error instanceof SkeinError) return undefined
  throw error
}

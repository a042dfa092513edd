/** Lists the public buckets and prefixes for `skein doctor`. */
import { skip } from '../../ops/doctor/index.ts'
import type { ClusterState } from '../../ops/health/index.ts'
import type { CommandSession } from '../client-session.ts'
import { publicPatterns } from '../data/bucket-public.ts'

const TIMEOUT_MS = 2_000

export async function publicPatternsOf(
  { connect, options }: CommandSession,
  { probes, leader }: ClusterState,
): Promise<readonly string[]> {
  const endpoints = probes.flatMap(({ address, status }) => (status === undefined ? [] : [address]))
  if (endpoints.length === 0 || leader === undefined) return []
  const client = connect({ ...options, endpoints })
  const buckets = await client.buckets.list({ timeoutMs: TIMEOUT_MS }).catch(skip)
  return buckets?.flatMap(publicPatterns) ?? []
}

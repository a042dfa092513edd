/** Fetches the replication lag of available spaces, for `skein status` and `skein space list`. */
import type { Client, ReplicaLag, SpaceInfo } from '../../client/index.ts'
import { spanText } from '../duration.ts'
import { fanOut } from '../../ops/doctor/index.ts'

export type LagBySpace = ReadonlyMap<string, readonly ReplicaLag[]>

const REQUEST_TIMEOUT_MS = 2_000
const CONCURRENCY = 16

/** Returns the lag of each replica of each available space. Omits spaces with no reachable replica. */
export async function fetchLag(client: Client, spaces: readonly SpaceInfo[]): Promise<LagBySpace> {
  const lagBySpace = new Map<string, readonly ReplicaLag[]>()
  const names = spaces.flatMap(({ name, kind }) => (kind === 'available' ? [name] : []))
  const fetchSpaceLag = async (name: string): Promise<void> => {
    const space = client.space(name, { kind: 'available' })
    const replicas = await space.replicationLag({ timeoutMs: REQUEST_TIMEOUT_MS }).catch((): undefined => undefined)
    if (replicas !== undefined) lagBySpace.set(name, replicas)
  }
  await fanOut(names, fetchSpaceLag, CONCURRENCY)
  return lagBySpace
}

/** Formats lag, as in `S3 lacks 12 changes, the oldest for 340 ms`. Empty if all replicas have converged. */
export function describeLag(replicas: readonly ReplicaLag[]): string {
  return replicas.flatMap((replica) => describeReplicaLag(replica) ?? []).join('; ')
}

function describeReplicaLag({ name, lacks, behindMs, awayMs }: ReplicaLag): string | undefined {
  const awayText = awayMs > 0 ? `is away for ${spanText(awayMs)}` : undefined
  if (lacks === undefined || lacks === 0) return awayText === undefined ? undefined : `${name} ${awayText}`
  const changes = lacks === 1 ? 'lacks 1 change' : `lacks ${lacks} changes`
  const since = behindMs > 0 ? `, the oldest for ${spanText(behindMs)}` : ''
  return `${name} ${awayText === undefined ? '' : `${awayText} and `}${changes}${since}`
}

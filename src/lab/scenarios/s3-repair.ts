/** Checks that after healing, servers repair all under-replicated blobs and garbage-collect unreferenced ones. */
import { equalBytes } from '../../platform/base/index.ts'
import type { Client, BucketCheck } from '../../client/index.ts'
import type { SimServer } from '../cluster.ts'
import { deadlineAfter } from './deadline.ts'

const POLL_MS = 1_000
/**
 * Time limit for blob repair. A failed replica fetch is retried after 30 s, and records of aborted uploads stay for a
 * minute.
 */
const MAX_DURATION_MS = 200_000
const REPLICATION_FACTOR = 3
/** Waiting for garbage collection doubles a run's length, so only one in this many runs does. */
const RUNS = 8

type Bounds = { readonly min: number; readonly max: number }

export type RepairContext = { readonly seed: number; readonly sleep: (ms: number) => Promise<void> }

/** Waits until all blobs are fully replicated, and returns the problems that remain on timeout. */
export async function checkBlobRepair(
  client: Client,
  servers: readonly SimServer[],
  { seed, sleep }: RepairContext,
): Promise<readonly string[]> {
  const isPatient = seed % RUNS === 0
  const isLate = deadlineAfter(MAX_DURATION_MS, sleep)
  for (;;) {
    const found = [
      ...underReplicated(await client.buckets.check(), servers),
      ...differing(servers, isPatient ? await expectedReplicas(client, servers) : undefined),
    ]
    if (found.length === 0 || isLate()) return found
    await sleep(POLL_MS)
  }
}

/** With two lost disks, a blob may have lost all its replicas. */
export const mayHaveLostBlobs = (servers: readonly SimServer[]): boolean =>
  servers.filter(({ process }) => process.disk.losses > 0).length > 1

function underReplicated({ files, servers }: BucketCheck, all: readonly SimServer[]): readonly string[] {
  const mayLose = mayHaveLostBlobs(all)
  const lost = mayLose ? files.filter(({ lostBytes }) => lostBytes === 0) : files
  const late = servers.filter((one) => one.isAway || one.late + one.unchecked > 0)
  return [
    ...lost.map(
      ({ key, lostBytes }) => `replicas: ${key} cannot be read completely, and ${lostBytes} bytes of it are lost`,
    ),
    ...(mayLose ? [] : late.map((one) => `repairs: the server ${one.memberId.toString(16)} lacks ${one.late} blobs`)),
  ]
}

/**
 * Returns the allowed numbers of replicas per chunk. A server may still be drained, if the request to undo that failed.
 * One whose replacement never started keeps its replicas, as `failure-margin` checks, but is no target of repairs.
 */
async function expectedReplicas(client: Client, servers: readonly SimServer[]): Promise<Bounds> {
  const drained = (await client.spaces.drain()).drained.map(({ memberId }) => memberId)
  const replaced = (await client.memberList({ linearizable: true })).members.flatMap((one) => one.replaces ?? [])
  const without = (barred: readonly bigint[]): number =>
    Math.min(REPLICATION_FACTOR, servers.filter(({ running }) => !barred.includes(running?.memberId ?? 0n)).length)
  return { min: without([...drained, ...replaced]), max: without(drained) }
}

/** Reports chunks whose replicas differ, or whose replica count is not `wanted` (if given). */
function differing(servers: readonly SimServer[], wanted: Bounds | undefined): readonly string[] {
  const replicas = new Map<string, Uint8Array[]>()
  for (const { process } of servers)
    for (const { path } of process.disk.files()) {
      const name = /\/files\/.*\/([0-9a-f]{32}-\d+)$/.exec(path)?.[1]
      const bytes = name === undefined ? undefined : process.disk.peek(path)
      if (name !== undefined && bytes !== undefined) replicas.set(name, [...(replicas.get(name) ?? []), bytes])
    }
  return Array.from(replicas).flatMap(([name, [first, ...others]]) => {
    if (wanted !== undefined && (others.length + 1 < wanted.min || others.length + 1 > wanted.max))
      return [`replicas: the chunk ${name} is on ${others.length + 1} disks instead of ${wanted.max}`]
    return others.every((bytes) => first !== undefined && equalBytes(first, bytes))
      ? []
      : [`replicas: the chunk ${name} differs between servers`]
  })
}

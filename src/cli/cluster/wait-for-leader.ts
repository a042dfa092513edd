/** Polls the servers' status to find the leader and count the servers that have persisted the latest entry. */
import type { Client } from '../../client/index.ts'
import type { StatusResponse } from '../../protocol/etcd/index.ts'
import { leaderAmong, majorityOf } from '../../ops/health/index.ts'

const STATUS_TIMEOUT_MS = 1_000
const POLL_MS = 15

/** Returns one status per address, or undefined for a server that did not answer. */
export async function fetchStatuses(
  client: Client,
  addresses: readonly string[],
): Promise<(StatusResponse | undefined)[]> {
  return Promise.all(
    addresses.map((address) =>
      client.status(address, { timeoutMs: STATUS_TIMEOUT_MS }).catch((): undefined => undefined),
    ),
  )
}

/** Polls until a quorum reports the same leader, and returns its index, or undefined once `givenUp` is true. */
export async function waitForLeader(
  client: Client,
  addresses: readonly string[],
  isCancelled: () => boolean,
  majority: number = majorityOf(addresses.length),
): Promise<number | undefined> {
  while (!isCancelled()) {
    const statuses = await fetchStatuses(client, addresses)
    const leaderIndex = leaderAmong(statuses)
    const leader = leaderIndex === undefined ? undefined : statuses[leaderIndex]?.leader
    const agreeing = statuses.filter((status) => leader !== undefined && status?.leader === leader).length
    if (leaderIndex !== undefined && agreeing >= majority) return leaderIndex
    await pause(POLL_MS)
  }
  return undefined
}

/** Counts the servers that have persisted the highest applied index. Waits up to `limitMs` for lagging ones. */
export async function countCaughtUp(client: Client, addresses: readonly string[], limitMs: number): Promise<number> {
  const deadlineMs = performance.now() + limitMs
  const effective = (await fetchStatuses(client, addresses)).map((status) => status?.raftAppliedIndex ?? 0)
  const target = Math.max(...effective)
  for (;;) {
    // A Skein server's `raftIndex` is its last durable log index.
    const statuses = await fetchStatuses(client, addresses)
    const agreed = statuses.filter((status) => status !== undefined && status.raftIndex >= target).length
    if (agreed === addresses.length || performance.now() >= deadlineMs) return agreed
    await pause(POLL_MS)
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => {
    setTimeout(resolve, ms)
  })
}

/** Fills a simulated server's quota, and frees it again. */
import { isStoreFull } from '../platform/base/index.ts'
import type { Client } from './index.ts'
import { CLAIMED, type CallOptions } from './rpc/index.ts'

export const SMALL_QUOTA = { quotaBytes: 1_000_000 } as const

async function writeUntilFull(client: Client, sizeBytes: number, atOnce: number, options?: CallOptions): Promise<void> {
  const prefix = `ballast/${(await client.range({ key: 'ballast' })).header?.revision}/`
  for (let round = 0; ; round++) {
    const put = async (_: unknown, i: number): Promise<unknown> =>
      client.put(`${prefix}${round}/${i}`, new Uint8Array(sizeBytes), options)
    const results = await Promise.allSettled(Array.from({ length: atOnce }, put))
    const rejection = results.find((result) => result.status === 'rejected')
    if (rejection === undefined) continue
    if (isStoreFull(rejection.reason)) return
    throw rejection.reason
  }
}

/** Writes until the quota's alarm is raised. */
export const fillStore = async (client: Client): Promise<void> => writeUntilFull(client, 20_000, 1)

/** Also takes the room that a full store keeps for claimed jobs. Bursts overshoot it, so that none is left. */
export async function exhaustStore(client: Client): Promise<void> {
  for (const sizeBytes of [50_000, 2_000, 0]) await writeUntilFull(client, sizeBytes, 10, CLAIMED)
}

export async function freeStore(client: Client): Promise<void> {
  await client.compact((await client.deleteRange({ prefix: 'ballast/' })).revision, { physical: true })
  await client.maintenance.defragment('S1:2379')
  await client.maintenance.disarm()
}

/** Measures the duration and network traffic of splitting a large shard. */
import { othersShare } from '../cpu-usage.ts'
import { inParallel, pause } from '../operations/row.ts'
import { costsOf, sum } from '../scaling.ts'
import { connectOurs, cut } from './skein-side.ts'

const MIB = 1024 ** 2
const VALUE = 'v'.repeat(10_240)
const PER_TXN = 20
const WIDTH = 8
/** Time for all writes to reach the disks of all replicas. */
const REST_MS = 5_000

/** The shard holds two partitions of `mib` each, and the child shard takes one. */
export async function benchLargeSplit(mib: number): Promise<void> {
  const { client, cluster, stop } = await connectOurs(3)
  try {
    await client.spaces.createWide('large')
    const space = client.space('large', { kind: 'wide' })
    const txns = Math.ceil((mib * MIB) / (VALUE.length * PER_TXN))
    await inParallel(txns * 2, WIDTH, async (n) => {
      const folder = n % 2 === 0 ? 'a/' : 'b/'
      const puts = Array.from({ length: PER_TXN }, (_, i) => space.op.put(`${folder}${n}/${i}`, VALUE))
      await space
        .txn()
        .do(...puts)
        .commit()
    })
    await pause(REST_MS)
    const share = othersShare()
    const before = await costsOf(cluster)
    const beganMs = performance.now()
    await cut(client, 'large', 'b/')
    const seconds = (performance.now() - beganMs) / 1_000
    const after = await costsOf(cluster)
    const more = (of: keyof typeof after): number => sum(after[of]) - sum(before[of])
    const received = more('receivedBytes') / MIB
    const values = [
      `${seconds.toFixed(1)} s`,
      `${received.toFixed(0)} MiB received by all servers`,
      `${(more('processorMs') / 1_000).toFixed(1)} s of CPU time`,
    ]
    console.log(`Skein, three servers, a split of ${mib} MiB: ${values.join(', ')}`)
    console.log(`other programs took ${(share() * 100).toFixed(0)} %`)
  } finally {
    await stop()
  }
}

/** Measures write latency in another space while objects are put and read at full speed. */
import { fileURLToPath } from 'node:url'
import { Skein } from '../../src/index.ts'
import { killProcess, startProcess } from '../cleanup.ts'
import { putsDuring } from '../operations/latency.ts'
import { inParallel, pause, quantile } from '../operations/row.ts'
import { MIB, TRAFFIC_BYTES } from './content.ts'
import type { Figure } from './loads.ts'
import type { S3Target } from './s3.ts'

const TRAFFIC = fileURLToPath(new URL('traffic.js', import.meta.url))
/** Unmeasured puts that warm up the JIT. */
const WARM_UP_PUTS = 5_000

export async function measureOthers(target: S3Target, isSmoke: boolean): Promise<readonly Figure[]> {
  const windowMs = isSmoke ? 2_000 : 15_000
  const client = Skein.connect({ endpoints: target.endpoints, timeoutMs: 60_000 })
  let bytes = 0
  try {
    await inParallel(isSmoke ? WARM_UP_PUTS / 20 : WARM_UP_PUTS, 50, async (i) =>
      client.put(`timed/${i % 1_000}`, 'warm'),
    )
    const quiet = await putsDuring(client, pause(windowMs))
    const { endpoints, signer } = target
    const traffic = startProcess(
      process.execPath,
      [TRAFFIC, JSON.stringify({ endpoints, signer })],
      ['ignore', 'pipe', 'inherit'],
    )
    traffic.stdout?.on('data', (objects: Buffer) => void (bytes += objects.length * TRAFFIC_BYTES))
    await pause(windowMs / 5)
    bytes = 0
    const busy = await putsDuring(client, pause(windowMs))
    const rate = bytes / MIB / (windowMs / 1_000)
    await killProcess(traffic)
    return [
      { what: 'put of another space, median, ms', value: quantile(quiet, 0.5), digits: 1 },
      { what: 'put of another space, p99, ms', value: quantile(quiet, 0.99), digits: 1 },
      { what: 'the same beside objects at full speed, median, ms', value: quantile(busy, 0.5), digits: 1 },
      { what: 'the same beside objects at full speed, p99, ms', value: quantile(busy, 0.99), digits: 1 },
      { what: 'objects put and read meanwhile, MiB/s', value: rate, digits: 0 },
    ]
  } finally {
    client.close()
  }
}

/** The process of the feature `deploys`. It deploys until its parent sends a message, and then counts the lost writes. */
import { setTimeout as pause } from 'node:timers/promises'
import { startBucket, startService } from '../../../../bench/archive/service.ts'

export type PlatformReport = {
  readonly acknowledged: number
  readonly lost: number
  readonly starts: { readonly ready: number; readonly failed: number }
  readonly outages: number
}

const WRITE_PAUSE_MS = 250
const REST_MS = 20_000
const OUTAGE_MS = 15_000

const ending = new AbortController()
process.once('message', () => ending.abort()).once('disconnect', () => process.exit(1))
const { bucket, stop } = await startBucket()
const service = await startService(bucket, 'soak', WRITE_PAUSE_MS)
let turn = 0
for (; !ending.signal.aborted; turn++) {
  await service.deployInTurn(turn)
  // The next deploy begins while the instance still recovers.
  await bucket.fail(turn % 2 === 0 ? 'refuses' : 'hangs', REST_MS, OUTAGE_MS)
  await pause((turn % 4) * 5_000)
}
const { starts, acknowledged } = service
const report: PlatformReport = {
  acknowledged: acknowledged.length,
  lost: await service.finish(),
  starts,
  outages: turn,
}
await stop()
process.send?.(report, () => process.exit(0))

/** `npm run bench -- deploys`: what deploys without a volume lose and cost, with a bucket that answers in 20 ms. */
import { medianOf } from '../operations/row.ts'
import { tableOf } from '../performance/page.ts'
import type { MeteredBucket } from './bucket.ts'
import { startBucket, startService } from './service.ts'

const RECORDS = 100_000
const TIMED_MS = 3_000
const WRITERS = 50
const MAX_RUN_MS = 30 * 60_000

const seconds = (times: readonly number[]): string => times.map((ms) => (ms / 1_000).toFixed(1)).join(', ')

async function timeLargeStore(bucket: MeteredBucket, records: number): Promise<readonly string[][]> {
  const service = await startService(bucket, 'large')
  await service.ask({ type: 'load', records })
  const good = [await service.deploy(), await service.deploy(), await service.deploy()]
  const failed = [await service.deploy('throws'), await service.deploy('dies')]
  bucket.uploadTimesMs.length = 0
  const lone = await service.ask({ type: 'time', writers: 1, forMs: TIMED_MS })
  const putMs = medianOf(bucket.uploadTimesMs)
  const many = await service.ask({ type: 'time', writers: WRITERS, forMs: TIMED_MS })
  return [
    ['no writes in three good deploys, s', seconds(good)],
    ['after a release that throws, and one that dies, s', seconds(failed)],
    [`a lone write, in PUTs of ${putMs.toFixed(1)} ms`, (TIMED_MS / lone / putMs).toFixed(2)],
    [`${WRITERS} writers, in rates of a lone one`, (many / lone).toFixed(1)],
    [`lost with ${records} indexed records`, String(await service.finish())],
  ]
}

async function countLosses(bucket: MeteredBucket, deploys: number): Promise<readonly string[]> {
  const service = await startService(bucket, 'small')
  let made = 0
  for (const endMs = Date.now() + MAX_RUN_MS; made < deploys && Date.now() < endMs; made++)
    await service.deployInTurn(made)
  return [`lost of ${service.acknowledged.length} writes in ${made} deploys`, String(await service.finish())]
}

export async function benchDeploys(deploys: number, isSmoke: boolean): Promise<void> {
  const { bucket, stop } = await startBucket()
  const rows = await timeLargeStore(bucket, isSmoke ? 1_000 : RECORDS)
  console.log(tableOf([['deploys without a volume', 'Skein'], ...rows, await countLosses(bucket, deploys)]))
  await stop()
}

/** What `skein doctor` says about jobs with durable steps in a full space. */
import assert from 'node:assert/strict'
import { Shop } from '../../client/queue/steps/orders.testkit.ts'
import { clusterTest } from '../../client/simulated.testkit.ts'
import { ALARM_TYPE } from '../../protocol/etcd/index.ts'
import { SkippedChecks } from './skipped-checks.ts'
import { examineStalledRuns } from './stalled-runs.ts'

clusterTest('a full space names the queues whose steps take up room', async ({ clients: [ann], simulation }) => {
  const evidence = async (): Promise<readonly string[]> => {
    const findings = await examineStalledRuns(ann, ['default'], { line: (words) => words }, new SkippedChecks().skip)
    return findings.flatMap((finding) => finding.evidence)
  }
  const shop = new Shop(ann, simulation)
  await shop.begin('a', { pause: 'sleep', steps: 3 })
  await ann.queue('plain').push(1)
  await ann.put('plain/workflows/billing', '{}')
  assert.deepEqual(await evidence(), [])
  await ann.maintenance.raise({ memberId: 1n, alarm: ALARM_TYPE.nospace })
  assert.deepEqual(await evidence(), ['shop/orders: 1 job with 4 stored steps'])
  await shop.orders.purge({ force: true })
  assert.deepEqual(await evidence(), [])
})

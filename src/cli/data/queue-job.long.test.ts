/** `skein queue show NAME ID` and `cancel --active` on a real server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { padOrder, startOrder } from '../../../test/support/runs.testkit.ts'
import { Skein } from '../../client.ts'
import { runHere } from '../cli.testkit.ts'

test('an operator sees a run’s timeline, and cancels the run while it is active', async (t) => {
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
  t.after(async () => {
    client.close()
    await cluster.close()
  })
  const skein = async (line: string, code = 0): Promise<string> => {
    const ran = await runHere([...line.split(' '), '--endpoints', cluster.endpoints.join(), '--timeout', '2m'])
    assert.equal(ran.code, code, `${line}: ${ran.stderr}`)
    return ran.stdout + ran.stderr
  }
  const stop = await startOrder(client, setTimeout)
  await stop()

  const shown = await skein('queue show orders order/1')
  assert.match(shown, /^charge +step +completed +3 .*█.*\n +last error: throttled \(code RATE_LIMIT, status 429\)$/m)
  assert.match(shown, /^<img src=x>\\u001b\[2J\\n\\u202e +step +failed/m)
  assert.match(shown, /^ +1 of 3 jobs in parcels failed\npaid +waitFor +waiting .*\n +waits for its event until/m)
  assert.doesNotMatch(shown, /(?!\n)[\p{Cc}\p{Cf}]|secret/u)
  const [, child] = /(\S+) is dead: no such address/.exec(shown) ?? []
  assert.match(await skein(`queue show parcels ${child}`), /its parent is order\/1 in orders/)

  for (const verb of ['jobs', 'show']) assert.match(await skein(`queue ${verb} orders`), /order\/1 .*waits for “paid”/)

  await padOrder(client)
  assert.match(await skein('queue show orders order/1'), /^charge [^]*^paid [^]*^50 of 10000 steps/m)
  assert.equal((await skein('queue show orders order/1 --all-steps')).match(/█+/g)?.length, 10_000)
  assert.equal(
    (JSON.parse(await skein('queue show orders order/1 --json')) as { steps: unknown[] }).steps.length,
    10_000,
  )

  await skein('queue promote orders order/1')
  await client.queue('orders').take()
  assert.match(await skein('queue cancel orders order/1', 1), /add --active/)
  await skein('queue cancel orders order/1 --active')
  await skein('queue cancel orders order/1 --force')
  await skein('queue cancel orders order/1 --active', 1)
  assert.equal((await client.range({ prefix: 'orders/steps/', countOnly: true })).count, 0)

  const quotes = client.queue<number>('quotes')
  quotes.work(async (job) => (await job.step('price', () => 5 * job.value)) || assert.fail('free'), { onError() {} })
  await assert.rejects(quotes.result(await quotes.push(0, { id: 'a', attempts: 1, keepResult: '1h' })), /free/)
  assert.match(await skein('queue retry quotes a --from prize', 1), /no step prize/)
  await skein('queue retry quotes --all-dead --from price', 3)
  assert.match(await skein('queue retry quotes a --from price --dry-run'), /^repeats +price\n.*\nNothing was changed/)
  assert.match(await skein('queue retry quotes a --value 2 --from price'), /^repeats +price\n.*\n1 job retried/)
  assert.equal(await quotes.result('a'), 10)
})

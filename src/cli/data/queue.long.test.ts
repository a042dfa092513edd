/** `skein queue` and `put --ttl` on a real server. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { Skein } from '../../client.ts'
import { runHere } from '../cli.testkit.ts'

test('an operator lists, promotes, cancels and retries jobs', async (t) => {
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
  t.after(async () => {
    client.close()
    await cluster.close()
  })
  const skein = async (line: string, code = 0): Promise<string> => {
    const ran = await runHere([...line.split(' '), '--endpoints', cluster.endpoints.join(), '--timeout', '2m'])
    assert.equal(ran.code, code, `${line}: ${ran.stderr}`)
    return ran.stdout
  }
  const mails = client.queue<string>('mails')
  await mails.push('to nobody', { id: 'all', attempts: 1 })
  await (await mails.take()).fail(new Error('no such address'))
  for (const id of ['a', 'b']) await mails.push(`to ${id}`, { id, delayMs: 86_400_000 })
  await mails.schedules.set('digest', { everyMs: 86_400_000 }, 'weekly')

  assert.match(await skein('queue list'), /^mails +0 +0 +2 +1/m)
  assert.match(await skein('queue jobs mails --state dead'), /^all +dead +1 .*"to nobody" +no such address$/m)
  assert.match(await skein('queue schedules mails'), /^digest +every 1d +never/m)
  assert.match(await skein('queue schedules mails --json'), /"value":"\\"weekly/)
  await skein('queue promote mails a')
  await skein('queue promote mails a', 1)
  await skein('queue cancel mails b')
  await skein('queue delete mails', 3)
  await skein('queue retry mails --all-dead')
  assert.deepEqual(await mails.counts(), { waiting: 2, active: 0, delayed: 0, dead: 0 })
  await skein('queue configure mails --backoff 30s --batched')
  await skein('queue configure mails --time-limit 1500ms')
  assert.deepEqual((await mails.settings()).defaults, { backoffMs: 30_000, timeLimitMs: 1_500 })
  await skein('queue configure --rate 5/1s', 3)
  assert.match(
    await skein('queue configure mails --keep-dead 1d12h --keep-done 30min'),
    /deleted after 36h\n.* for 30m/,
  )
  for (const bad of ['14', '0s', '1500ms']) await skein(`queue configure mails --keep-dead ${bad}`, 3)
  assert.match(await skein('queue show mails --json'), /"keepDead":"36h"/)
  await skein('queue configure mails --keep-dead none')
  const { keepDead, keepDone, batched } = await mails.settings()
  assert.deepEqual([keepDead, keepDone, batched], [undefined, '30min', true])

  const failing = client.queue('failing')
  for (const error of [...Array.from({ length: 25 }, () => 'an old failure'), 'the newest failure']) {
    await failing.push(1, { attempts: 1 })
    await (await failing.take()).fail(new Error(error))
  }
  assert.match(await skein('queue show failing'), /failed in attempt 1.*\n +Error: the newest failure/)

  await skein('put session on --ttl 5min')
  const { kvs } = await client.range({ key: 'session' })
  assert.ok(((await client.leaseTimeToLive(kvs[0]?.lease ?? 0n))?.grantedSeconds ?? 0) >= 300)
})

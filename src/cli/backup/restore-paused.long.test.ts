/** The pauses of `skein restore` into data directories and spaces, and `skein queue resume --restored`. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { freePortRange, skein, startSkein, temporaryDirectory } from '../cli.testkit.ts'
import { withWorld } from '../client-session.ts'

async function run(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await skein(args)
  assert.equal(code, 0, stderr)
  return stdout
}

test('a new cluster starts with its queues paused, and one command resumes them in all spaces', async (t) => {
  const cluster = await startCluster(1)
  const directory = temporaryDirectory()
  let stop = async (): Promise<unknown> => undefined
  t.after(async () => {
    await stop()
    await cluster.close()
    await directory.remove()
  })
  const [backup, data] = [join(directory.path, 'backup'), join(directory.path, 'data')]
  await withWorld(async (connect) => {
    const old = connect({ endpoints: cluster.endpoints })
    await old.maintenance.finishUpgrade()
    await old.spaces.create('app')
    await old.queue('mails').pushMany([1, 2])
    await old.queue('limited').configure({ concurrency: 1 })
    await old.queue('held').push(1)
    await old.queue('held').pause()
    await old.space('app').queue('orders').push(1)
    await old.put('z', 'last')
    const { header, count } = await old.range({ prefix: '' })
    await run('backup', 'create', backup, '--endpoints', cluster.endpoints.join(','))

    const port = await freePortRange(1)
    const restore = ['restore', backup, '--up-data', data, '--servers', '1', '--port', String(port), '--keep-revisions']
    const plan = await run(...restore, '--dry-run', '--no-pause-queues')
    assert.match(plan, /^default has 3 queues: 3 due jobs, 0 passed deadlines$/m)
    assert.doesNotMatch(plan, /would pause/)
    const { queues } = JSON.parse(await run(...restore, '--dry-run', '--json'))
    assert.deepEqual(queues[2], {
      queue: 'mails',
      dueJobs: 2,
      passedDeadlines: 0,
      dueSchedules: 0,
      pausedBy: 'restore',
    })
    const { code, stdout: printed } = await skein(restore)
    assert.equal(code, 8)
    assert.match(printed, /has paused 2 queues\. To resume: .* queue resume --restored --data /)
    assert.match(printed, /restore the rest: .* --all-spaces .*--keep-revisions /)

    const up = startSkein(['up', '--data', data, '--json'])
    stop = async () => (up.child.kill('SIGTERM'), up.ended())
    await up.line(/"ready"/)
    const at = ['--data', data]
    const client = connect({ endpoints: [`127.0.0.1:${port}`] })
    assert.equal(await client.queue('mails').tryTake(), undefined)
    const restored = await client.range({ prefix: '' })
    assert.deepEqual([restored.header?.revision, restored.count], [(header?.revision ?? 0) + 1, count + 1])
    const metrics = await (await fetch(`http://127.0.0.1:${port}/metrics`)).text()
    assert.match(metrics, new RegExp(`^etcd_debugging_mvcc_keys_total ${count + 1}$`, 'm'))
    const rest = ['restore', backup, '--all-spaces', '--pause-queues', ...at]
    assert.match(await run(...rest, '--dry-run'), /app has 1 queue: 1 due job[^]*would pause 1 queue/)
    await run(...rest)
    assert.equal(await client.space('app').queue('orders').tryTake(), undefined)

    assert.equal((await skein(['queue', 'resume', 'mails', '--restored', ...at])).code, 3)
    assert.deepEqual(JSON.parse(await run('queue', 'resume', '--restored', '--json', ...at)).resumed, [
      { space: 'default', queue: 'limited' },
      { space: 'default', queue: 'mails' },
      { space: 'app', queue: 'orders' },
    ])
    assert.equal((await client.queue('mails').tryTake())?.value, 1)
    assert.equal(await client.queue('held').tryTake(), undefined)
    assert.equal(await run('queue', 'resume', '--restored', ...at), '0 queues resumed\n')
    await client.compact(restored.header?.revision ?? 0)
    assert.equal((await client.queue('limited').settings()).concurrency, 1)
  })
})

/** A queue that was packed automatically reaches etcd as jobs with keys of their own, which workers of any release run. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { freePortRange, temporaryDirectory } from '../../../src/cli/cli.testkit.ts'
import { codecs, Skein } from '../../../src/index.ts'
import { startCluster } from '../../support/cluster.testkit.ts'
import { pause } from '../../support/processes.testkit.ts'
import { missing, startEtcd } from './etcd.testkit.ts'
import { etcdctl } from './etcdctl.testkit.ts'

async function ctl(endpoint: string, line: string): Promise<void> {
  const { status, stderr } = await etcdctl([endpoint], line)
  assert.equal(status, 0, `${line}: ${stderr}`)
}

async function savePackedQueue(file: string): Promise<void> {
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints })
  try {
    const queue = client.queue('q', codecs.text)
    // A new cluster needs a moment to reach its feature level.
    while ((await client.get('q/settings')) === undefined) await queue.tryTake().then(async () => pause(20))
    await queue.pushMany(['done', 'held', 'waiting'], { attempts: 3 })
    await client.txn().do(queue.op.push('keyed')).commit()
    await queue.push('last')
    await (await queue.take()).complete()
    await queue.take()
    assert.equal((await client.range({ prefix: 'q/jobs/', countOnly: true })).count, 1)
    await ctl(cluster.endpoints[0] ?? '', `snapshot save ${file}`)
  } finally {
    client.close()
    await cluster.close()
  }
}

test('an etcd snapshot has no packed jobs', { skip: missing('etcdctl') || missing('etcd') }, async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const [file, data] = [join(directory.path, 'saved.db'), join(directory.path, 'etcd')]
  await savePackedQueue(file)
  const peer = `http://127.0.0.1:${await freePortRange(1)}`
  const member = `--name S1 --initial-cluster S1=${peer} --initial-advertise-peer-urls ${peer}`
  await ctl('', `snapshot restore ${file} --data-dir ${data} ${member}`)
  const etcd = await startEtcd(1, ['--data-dir', data, '--listen-peer-urls', peer])
  const client = Skein.connect({ endpoints: etcd.endpoints })
  try {
    const { kvs } = await client.range({ prefix: 'q/' })
    const sections = new Set(kvs.map(({ key }) => codecs.text.decode(key).split('/')[1]))
    assert.deepEqual([...sections], ['about', 'jobs', 'settings', 'workers'])
    assert.deepEqual(
      await client
        .with({ codec: codecs.json() })
        .get('q/settings')
        .then((entry) => entry?.value),
      {},
    )
    const queue = client.queue('q', codecs.text)
    const runs: string[] = []
    for (let job = await queue.tryTake(); job !== undefined; job = await queue.tryTake()) {
      runs.push(`${job.value} ${job.attempt}/${job.maxAttempts}`)
      await job.complete()
    }
    assert.deepEqual(runs, ['held 2/3', 'waiting 1/3', 'keyed 1/10', 'last 1/10'])
  } finally {
    client.close()
    await etcd.close()
  }
})

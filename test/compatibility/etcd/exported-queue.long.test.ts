/** A queue that was packed automatically reaches etcd as jobs with keys of their own, which other programs can read. Queues do not run there. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { freePortRange, temporaryDirectory } from '../../../src/cli/cli.testkit.ts'
import { codecs, Skein, type Client } from '../../../src/index.ts'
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

async function assertOnlyQueuesRefuse(client: Client): Promise<void> {
  const queue = client.queue('new', codecs.text)
  const refusal = { code: 'unimplemented', message: /the queue new needs a Skein server, and does not work on etcd/ }
  await assert.rejects(queue.push('a'), refusal)
  await assert.rejects(queue.push('a', { id: 'a', replace: true }), refusal)
  await assert.rejects(queue.pushMany(['a'], { delayMs: 1_000 }), refusal)
  await assert.rejects(queue.take(), refusal)
  const stopping = new AbortController()
  const reported = new Promise((_resolve, reject) => {
    queue.work(async () => undefined, { onError: reject, signal: stopping.signal })
  })
  await assert.rejects(reported, refusal)
  stopping.abort()
  assert.equal((await client.range({ prefix: 'new/', countOnly: true })).count, 0)

  const keys = client.with({ codec: codecs.text, prefix: 'keys/' })
  const { revision } = await keys.put('a', 'b')
  for await (const { events } of keys.watch({ startRevision: revision })) {
    assert.equal(events[0]?.entry.key, 'a')
    break
  }
  await (await client.lock('lock')).release()
}

test(
  'an etcd snapshot has no packed jobs, and on etcd only queues are refused',
  { skip: missing('etcdctl') || missing('etcd') },
  async (t) => {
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
      const jobs: string[] = []
      for await (const job of queue.list({ state: 'waiting' }))
        jobs.push(`${job.value} ${job.attempts}/${job.maxAttempts}`)
      assert.deepEqual(jobs.toSorted(), ['held 1/3', 'keyed 0/10', 'last 0/10', 'waiting 0/3'])
      await assertOnlyQueuesRefuse(client)
    } finally {
      client.close()
      await etcd.close()
    }
  },
)

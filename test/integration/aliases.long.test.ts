/** Renamed flags, options and functions: the old and the new name do the same, and only the new one is shown. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runHere } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import * as lab from '../../src/lab.ts'
import { startCluster } from '../support/cluster.testkit.ts'

test('old and new names do the same in the command line and the client', async (t) => {
  const cluster = await startCluster(1)
  const client = Skein.connect({ endpoints: cluster.endpoints, timeoutMs: 120_000 })
  t.after(() => {
    client.close()
    return cluster.close()
  })
  await client.maintenance.finishUpgrade()
  const warned = t.mock.method(process, 'emitWarning')
  const { spaces } = client
  const run = async (line: string): Promise<string> => {
    const at = ['--endpoints', cluster.endpoints.join(','), '--timeout-ms', '120000']
    const { code, stdout, stderr } = await runHere([...line.split(' '), ...at])
    assert.deepEqual([code, stderr], [0, ''], line)
    return stdout
  }

  await run('space create a --sharded --replicas 2 --splits m/')
  await run('space create b --wide --copies 2 --cut m/')
  await spaces.createSharded('c', { replicas: 2, splits: ['m/'] })
  await spaces.createWide('d', { copies: 2, cuts: ['m/'] })
  await spaces.createSharded('e', { replicas: 2, copies: 2, splits: ['m/'], cuts: [Buffer.from('m/')] })
  const listed = await spaces.list()
  for (const name of 'abcde') {
    const shards = listed.filter(({ part }) => part?.of === name).map(({ kind, wanted }) => `${kind} ${wanted}`)
    assert.deepEqual(shards, ['wide 2', 'wide 2'], name)
  }
  assert.equal(client.space('a', { kind: 'sharded' }), client.space('a', { kind: 'wide' }))

  assert.match(await run('space split a t/ --json'), /"event":"cut"/)
  assert.match(await run('space cut b t/ --json'), /"event":"cut"/)
  assert.equal((await spaces.split('c', 't/')).part?.of, 'c')
  assert.equal((await spaces.cut('d', 't/')).part?.of, 'd')

  assert.equal((await spaces.create('carts', { kind: 'available', replicas: 1 })).wanted, 1)
  const views = client.space('carts', { kind: 'available' }).counter('views')
  for (const name of ['replicas', 'copies']) {
    assert.deepEqual(await views.add(1, { [name]: 1 }), { copies: 1 })
    await assert.rejects(views.add(1, { [name]: 0 }), { code: 'invalid-request' })
    assert.notEqual(await run(`put k v --space carts --${name} 1`), 'OK\n')
  }

  const conflict = { code: 'invalid-request', message: /is the old name of/ }
  await assert.rejects(spaces.create('f', { replicas: 1, copies: 2 }), conflict)
  await assert.rejects(spaces.createSharded('f', { splits: ['a/'], cuts: ['b/'] }), conflict)
  await assert.rejects(views.add(1, { replicas: 1, copies: 2 }), conflict)
  assert.equal(warned.mock.callCount(), 0)
})

test('a flag and its old name must not differ', async () => {
  const { code, stderr } = await runHere('space create a --replicas 1 --copies 2 --endpoints 127.0.0.1:1'.split(' '))
  assert.equal(code, 3)
  assert.match(stderr, /--copies is the old name of --replicas, and their values differ/)
})

test('help and completion show only the new names', async () => {
  for (const line of ['help space', 'help put', 'help restore', 'completion bash']) {
    const { stdout } = await runHere(line.split(' '))
    assert.match(stdout, /--replicas/, line)
    assert.doesNotMatch(stdout, /--(copies|wide|cut)\b|space cut/, line)
  }
})

test('each judge… export of skein/lab is its check… export', () => {
  const old = Object.entries(lab).filter(([name]) => name.startsWith('judge'))
  assert.equal(old.length, 15)
  for (const [name, checker] of old) assert.equal(Reflect.get(lab, name.replace('judge', 'check')), checker, name)
})

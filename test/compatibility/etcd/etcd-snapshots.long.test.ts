/**
 * Checks snapshots that `etcdctl` saves from Skein as etcd's end-to-end tests do: `status` describes the file without
 * changing it, `restore` rejects a corrupt one, and an etcd started from it replicates all data to a new member.
 */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { freePortRange, temporaryDirectory } from '../../../src/cli/cli.testkit.ts'
import { startCluster, type TestCluster } from '../../support/cluster.testkit.ts'
import { missing, startEtcd } from './etcd.testkit.ts'
import { etcdctl } from './etcdctl.testkit.ts'

const PAIRS = ['foo1=val1', 'foo2=val2', 'foo3=val3'].map((pair) => pair.split('=') as [string, string])

async function ctl(endpoint: string, line: string): Promise<string> {
  const { status, stdout, stderr } = await etcdctl([endpoint], line)
  assert.equal(status, 0, `${line}: ${stderr}`)
  return stdout + stderr
}

async function hasAll(endpoint: string): Promise<void> {
  for (const [key, value] of PAIRS) assert.equal(await ctl(endpoint, `get ${key}`), `${key}\n${value}\n`)
}

describe('snapshots that etcdctl saves from Skein', { skip: missing('etcdctl') || missing('etcd') }, () => {
  const directory = temporaryDirectory()
  const file = join(directory.path, 'saved.db')
  before(async () => {
    const cluster: TestCluster = await startCluster(1)
    const [endpoint = ''] = cluster.endpoints
    for (const [key, value] of PAIRS) await ctl(endpoint, `put ${key} ${value}`)
    const [, lease] = /^lease (\w+) granted/.exec(await ctl(endpoint, 'lease grant 100')) ?? []
    await ctl(endpoint, `put withlease withlease --lease=${lease}`)
    assert.match(await ctl(endpoint, `snapshot save ${file}`), /^Snapshot saved at /m)
    await cluster.close()
  })
  after(() => directory.remove())

  test('status describes the file and changes nothing', async () => {
    const bytes = readFileSync(file)
    const told = JSON.parse(await ctl('', `snapshot status ${file} -w json`)) as Record<'revision' | 'totalKey', number>
    assert.equal(told.revision, 5)
    // It counts leases and the like as well.
    assert.ok(told.totalKey >= PAIRS.length + 1, `${told.totalKey} keys`)
    assert.deepEqual(readFileSync(file), bytes)
  })

  test('restore refuses a damaged file', async () => {
    const damaged = join(directory.path, 'damaged.db')
    writeFileSync(damaged, readFileSync(file).fill(0, 0, 512))
    const { status, stderr } = await etcdctl(
      [],
      `snapshot restore ${damaged} --data-dir ${join(directory.path, 'none')}`,
    )
    assert.notEqual(status, 0)
    assert.match(stderr, /expected sha256/)
  })

  test('an etcd starts from the file, and another member gets everything from it', async () => {
    const port = await freePortRange(2)
    const [first, second] = [port, port + 1].map((at) => `http://127.0.0.1:${at}`) as [string, string]
    const data = join(directory.path, 'etcd')
    const member = `--name S1 --initial-cluster S1=${first} --initial-advertise-peer-urls ${first}`
    assert.match(await ctl('', `snapshot restore ${file} --data-dir ${data} ${member}`), /added member/)
    const etcd = await startEtcd(1, ['--data-dir', data, '--listen-peer-urls', first])
    try {
      const [endpoint = ''] = etcd.endpoints
      await hasAll(endpoint)
      await ctl(endpoint, `member add S2 --peer-urls=${second}`)
      const joining = await startEtcd(1, [
        '--name=S2',
        `--listen-peer-urls=${second}`,
        `--initial-advertise-peer-urls=${second}`,
        `--initial-cluster=S1=${first},S2=${second}`,
        '--initial-cluster-state=existing',
      ])
      try {
        await hasAll(joining.endpoints[0] ?? '')
      } finally {
        await joining.close()
      }
    } finally {
      await etcd.close()
    }
  })
})

/** Starts real servers on the wrong directories, and follows the advice of `skein doctor` until the data is back. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import type { Finding } from '../../ops/health/index.ts'
import { freePortRange, skein, startSkein, temporaryDirectory, untilTrue, type Running } from '../cli.testkit.ts'

test('doctor names the majority that started on empty disks, and its advice brings the data back', async (t) => {
  const directory = temporaryDirectory()
  const port = await freePortRange(3)
  const addresses = [0, 1, 2].map((i) => `127.0.0.1:${port + i}`)
  const cluster = addresses.map((address, i) => `S${i + 1}=${address}`).join(',')
  const key = join(directory.path, 'key')
  await skein(['keygen', key])
  const running = new Map<string, Running>()
  const start = async (name: string, disk: string): Promise<void> => {
    const data = join(directory.path, `${name}-${disk}`)
    const server = startSkein([
      'server',
      '--name',
      name,
      '--cluster',
      cluster,
      '--cluster-key-file',
      key,
      '--data',
      data,
    ])
    running.set(name, server)
    await server.line(/^serving/)
  }
  const stop = async (name: string): Promise<void> => {
    running.get(name)?.child.kill('SIGTERM')
    await running.get(name)?.ended()
  }
  t.after(async () => {
    await Promise.all([...running.keys()].map(stop))
    await directory.remove()
  })
  const all = ['--endpoints', addresses.join(',')]
  const has = async (address: string): Promise<boolean> =>
    (await skein(['get', 'order', '--value-only', '--endpoints', address])).stdout === 'paid'
  const lostDisk = async (): Promise<Finding | undefined> => {
    const { findings } = JSON.parse((await skein(['doctor', '--json', ...all])).stdout) as { findings: Finding[] }
    return findings.find(({ code }) => code === 'lost-disk')
  }

  await Promise.all(['S1', 'S2', 'S3'].map((name) => start(name, 'original')))
  await untilTrue('the write succeeds', async () => (await skein(['put', 'order', 'paid', ...all])).code === 0)
  await untilTrue('S3 has the write', () => has(addresses[2] as string))
  await untilTrue('S3 has pinned both peers', async () => {
    const metrics = await (await fetch(`http://${addresses[2]}/metrics`)).text()
    return metrics.match(/^etcd_network_active_peers.* 1$/gm)?.length === 2
  })
  await Promise.all(['S1', 'S2', 'S3'].map(stop))
  await Promise.all([start('S1', 'empty'), start('S2', 'empty'), start('S3', 'original')])
  let finding: Finding | undefined
  await untilTrue('doctor names both', async () => {
    finding = await lostDisk()
    assert.doesNotMatch(`${finding?.what} ${finding?.fix}`, /S3 has lost|replace S3/)
    return finding?.what.startsWith('S1 and S2 have lost their disks') === true
  })
  assert.doesNotMatch(running.get('S3')?.stderr() ?? '', /member replace/)

  const [, backup = ''] = /skein (backup create DIR .*?),/.exec(finding?.fix ?? '') ?? []
  const saved = await skein(backup.split(' ').map((word) => (word === 'DIR' ? join(directory.path, 'saved') : word)))
  assert.equal(saved.code, 0, saved.stderr)
  const files = readdirSync(join(directory.path, 'saved'), { recursive: true, withFileTypes: true })
  assert.ok(files.some((file) => file.isFile() && readFileSync(join(file.parentPath, file.name)).includes('paid')))

  await Promise.all(['S1', 'S2'].map(stop))
  await Promise.all(['S1', 'S2'].map((name) => start(name, 'original')))
  await untilTrue('the data is back', () => has(addresses[0] as string))
  await untilTrue('the finding is gone', async () => (await lostDisk()) === undefined)
})

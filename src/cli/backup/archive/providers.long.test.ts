/** Continuous backup to other S3 servers: MinIO has conditional writes, and Garage ignores their header. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { temporaryDirectory } from '../../cli.testkit.ts'
import { KEY, lacks, startGarage, startMinio, variablesOf } from '../targets.testkit.ts'
import { labOf, valueOf, type Lab } from './archive.testkit.ts'

const TARGET = 's3://backups/the shop+größe'

async function labWith(t: TestContext, startProvider: typeof startMinio) {
  const directory = temporaryDirectory()
  const lab = labOf(t, variablesOf(await startProvider(t, directory.path), KEY))
  t.after(() => directory.remove())
  return lab
}

async function loseDisk({ run, serve }: Lab, flags: string[]) {
  const lost = await serve('lost', flags)
  await lost.client.put('order', 'paid')
  await lost.client.maintenance.archived()
  await lost.stop('SIGKILL')
  assert.equal(await valueOf((await serve('empty', flags)).client, 'order'), 'paid')
  assert.match((await run(['backup', 'list', TARGET])).stdout, /restorable/)
  assert.match((await run(['backup', 'verify', TARGET])).stdout, /restores 1 space/)
}

test('a lost disk returns from MinIO, whose live writer refuses a copy', { skip: lacks('minio') }, async (t) => {
  const lab = await labWith(t, startMinio)
  await lab.run(['backup', 'init', TARGET])
  await loseDisk(lab, ['--backup-to', TARGET])
  await assert.rejects(lab.serve('staging', ['--backup-to', TARGET]), /handOver/)
})

test('Garage needs the promise of a single writer', { skip: lacks('garage') }, async (t) => {
  const lab = await labWith(t, startGarage)
  assert.match((await lab.run(['backup', 'init', TARGET], 1)).stderr, /no conditional writes/)
  await lab.run(['backup', 'init', TARGET, '--single-writer'])
  await assert.rejects(lab.serve('refused', ['--backup-to', TARGET]), /no conditional writes/)
  await loseDisk(lab, ['--backup-to', TARGET, '--backup-single-writer'])
})

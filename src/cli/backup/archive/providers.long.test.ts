/** Continuous backup to other S3 servers: MinIO and SeaweedFS have conditional writes, and Garage ignores their header. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { withDisk } from '../../../ops/node/backup-files/index.ts'
import { openTarget } from '../../../ops/node/targets/index.ts'
import { temporaryDirectory } from '../../cli.testkit.ts'
import { KEY, lacks, startGarage, startMinio, startSeaweedFs, variablesOf } from '../targets.testkit.ts'
import { labOf, valueOf, type Lab } from './archive.testkit.ts'

const TARGET = 's3://backups/the shop+größe'

async function labWith(t: TestContext, startProvider: typeof startMinio) {
  const directory = temporaryDirectory()
  const variables = variablesOf(await startProvider(t, directory.path), KEY)
  const lab = labOf(t, variables)
  t.after(() => directory.remove())
  return { ...lab, variables }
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

/** The old server acknowledges writes until its successor has the archive. */
async function deploy({ serve }: Lab, flags: string[]) {
  const old = await serve('old', flags)
  const acknowledged: string[] = []
  const write = async (lane: number): Promise<void> => {
    for (let at = 0; at < 5_000; at++) {
      await old.client.put(`${lane}/${at}`, 'paid', { timeoutMs: 3_000 })
      acknowledged.push(`${lane}/${at}`)
    }
  }
  const writes = Promise.allSettled([0, 1, 2].map(write))
  const { client } = await serve('new', flags)
  await writes
  assert.ok(acknowledged.length > 0)
  for (const key of acknowledged) assert.equal(await valueOf(client, key), 'paid')
}

for (const [provider, skip, start] of [
  ['MinIO', lacks('minio'), startMinio],
  ['SeaweedFS', lacks('weed', 'version'), startSeaweedFs],
] as const)
  test(`${provider} returns a lost disk, and fences a copy and a deploy`, { skip }, async (t) => {
    const lab = await labWith(t, start)
    await lab.run(['backup', 'init', TARGET])
    await loseDisk(lab, ['--backup-to', TARGET])
    await assert.rejects(lab.serve('staging', ['--backup-to', TARGET]), /handOver/)
    await lab.run(['backup', 'init', 's3://backups/deployed'])
    await deploy(lab, ['--backup-to', 's3://backups/deployed', '--backup-hand-over', '--backup-deployment', 'shop'])
    await withDisk(async (world) => {
      const target = openTarget(world, 's3://backups/raced', { createIfAbsent: 'native', variables: lab.variables })
      for (let round = 0; round < 30; round++) {
        const puts = Array.from({ length: 8 }, async (_, at) => target.put(`${round}`, Uint8Array.of(at), 'new'))
        const outcomes = await Promise.all(puts)
        assert.equal(outcomes.filter(Boolean).length, 1, 'exactly one of the racing writes succeeds')
        assert.equal((await target.get(`${round}`))?.[0], outcomes.indexOf(true))
      }
    })
  })

test('Garage needs the promise of a single writer', { skip: lacks('garage') }, async (t) => {
  const lab = await labWith(t, startGarage)
  assert.match((await lab.run(['backup', 'init', TARGET], 1)).stderr, /no conditional writes/)
  await lab.run(['backup', 'init', TARGET, '--single-writer'])
  await assert.rejects(lab.serve('refused', ['--backup-to', TARGET]), /no conditional writes/)
  await loseDisk(lab, ['--backup-to', TARGET, '--backup-single-writer'])
})

/** Where a store lives: its port, its file system and its owner. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import { runHere } from '../../../src/cli/cli.testkit.ts'
import { Skein, type OpenedSkein } from '../../../src/index.ts'
import { createSite } from './processes.testkit.ts'

test('stores without listen share a machine, and commands reach each by its directory', async (t) => {
  const site = await createSite(t)
  const stores: OpenedSkein[] = []
  const open = (name: string): OpenedSkein => {
    stores.push(Skein.open({ dataDirectory: join(site.root, name), thread: false, handleSignals: false }))
    return stores.at(-1) ?? assert.fail()
  }
  const run = async (name: string, ...words: string[]) => runHere([...words, '--data', join(site.root, name)])
  try {
    for (const round of [1, 2]) {
      const names = round === 1 ? ['a', 'b'] : ['b', 'a']
      for (const name of names) {
        const skein = open(name)
        await skein.start()
        await skein.client.spaces.create('other', { ifNotExists: true })
        await skein.client.space('other').put('name', name)
        await skein.client.buckets.create('documents')
        await skein.client.bucket('documents').put('a', name)
      }
      for (const name of names) {
        assert.match((await run(name, 'get', 'name', '--space', 'other')).stdout, new RegExp(`^${name}$`, 'm'))
        const backup = await run(name, 'backup', 'create', join(site.root, `backup-${name}`), '--all-spaces', '--files')
        assert.equal(backup.code, 0, backup.stderr)
        assert.equal((await run(name, 'status')).code, 0)
      }
      await Promise.all(stores.splice(0).map(async (skein) => skein.stop()))
    }
    assert.match((await run('a', 'get', 'name')).stderr, /no process serves the store/)
  } finally {
    await Promise.all(stores.map(async (skein) => skein.stop()))
  }
})

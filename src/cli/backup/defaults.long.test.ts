/** `skein backup create` and `skein restore` without options: nothing is left out, and nothing repeats. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import type { Client } from '../../client/index.ts'
import { Skein } from '../../index.ts'
import { runHere } from '../cli.testkit.ts'
import { withClient } from './backup-files.testkit.ts'
import { pathsOf, run } from './restore-advice.testkit.ts'
import { saveSpaceFiles } from './space-files.testkit.ts'
import { startSource } from './targets.testkit.ts'

async function takeToken(space: Client): Promise<number> {
  const lock = await space.lock('payer')
  await lock.release()
  return lock.token
}

test('a plain backup has every space, object, user and access key', async (t) => {
  const { directory, address, at, key } = await startSource(t)
  await withClient([address], async (client) => {
    await client.spaces.create('billing')
    await client.space('billing').put('invoice', 'March')
    await client.users.add('ann', 'secret')
  })
  const target = join(directory, 'nightly')
  await run(['backup', 'create', target, ...at])
  const fresh = await startCluster(1)
  t.after(async () => fresh.close())
  await run(['restore', target, '--whole-cluster', '--endpoints', fresh.endpoints.join()])
  await withClient(fresh.endpoints, async (client) => {
    assert.ok(await client.space('billing').get('invoice'))
    assert.equal((await (await client.bucket('photos').get('cat'))?.bytes())?.length, 200_000)
    assert.deepEqual(await client.users.list(), ['ann'])
    assert.equal((await client.accessKeys.list())[0]?.id, key.id)
  })

  for (const option of ['--all', '--all-spaces'])
    assert.match(await run(['backup', 'create', target, option, ...at]), /billing.*, and 1 object/)
  assert.equal((await runHere(['backup', 'create', target, '--all', '--space', 'billing', ...at])).code, 3)

  const [file, files] = [join(directory, 'old.skein'), join(directory, 'old')]
  writeFileSync(file, 'the last backup')
  await saveSpaceFiles(files, ['default'], at)
  for (const old of [file, files]) {
    const { code, stderr } = await runHere(['backup', 'create', old, '--force', ...at])
    assert.equal(code, 1)
    assert.match(stderr, /add --space default/)
  }
  assert.equal(readFileSync(file, 'utf8'), 'the last backup')
})

test('a plain restore pauses the queues and repeats no fencing token, on every path and each time', async (t) => {
  const { saved } = pathsOf(t)
  const old = await startCluster(1)
  t.after(async () => old.close())
  const issued = new Map<string, number>()
  const spacesOf = (client: Client) => Object.entries({ default: client, billing: client.space('billing') })
  await withClient(old.endpoints, async (client) => {
    await client.maintenance.finishUpgrade()
    await client.spaces.create('billing')
    for (const [, space] of spacesOf(client)) await space.queue('payouts').push('ann')
    await run(['backup', 'create', saved, '--endpoints', old.endpoints.join()])
    for (const [name, space] of spacesOf(client)) for (let i = 0; i < 9; i++) issued.set(name, await takeToken(space))
  })

  const whole = [['--whole-cluster']]
  // `default` of a running cluster is restored by value.
  for (const commands of [whole, whole, [['--space', 'default'], ['--all-spaces']]]) {
    const fresh = await startCluster(1)
    t.after(async () => fresh.close())
    const at = ['--endpoints', fresh.endpoints.join()]
    await withClient(fresh.endpoints, async (client) => {
      await client.maintenance.finishUpgrade()
      for (const words of commands) await run(['restore', saved, ...words, ...at])
      for (const [name, space] of spacesOf(client)) {
        assert.equal(await space.queue('payouts').tryTake(), undefined)
        assert.ok((await takeToken(space)) > (issued.get(name) ?? Infinity), `${name} after ${commands.join()}`)
        issued.set(name, await takeToken(space))
      }
      assert.match((await runHere(['doctor', ...at])).stdout, /A restore has paused 2 queues/)
      await run(['queue', 'resume', '--restored', ...at])
      assert.doesNotMatch((await runHere(['doctor', ...at])).stdout, /A restore has paused/)
      for (const [, space] of spacesOf(client)) {
        const job = await space.queue('payouts').tryTake()
        assert.equal(job?.value, 'ann')
        await job.complete()
      }
    })
  }
})

test('every kind of space comes back with its permissions, and never open', async (t) => {
  const { saved } = pathsOf(t)
  const asRoot = ['--user', 'root:secret']
  const start = async (hasUsers: boolean): Promise<{ readonly at: string[]; readonly root: Client }> => {
    const cluster = await startCluster(1)
    const { endpoints } = cluster
    const root = Skein.connect({ endpoints, auth: { username: 'root', password: 'secret' } })
    t.after(async () => (root.close(), cluster.close()))
    await withClient(endpoints, async ({ maintenance, users }) => {
      await maintenance.finishUpgrade()
      if (!hasUsers) return
      for (const name of ['root', 'ann']) await users.add(name, 'secret')
      await users.grant('root', 'root')
      await users.enable()
    })
    return { at: ['--endpoints', endpoints.join()], root }
  }
  const assertAllowed = async (root: Client, ...names: string[]): Promise<void> => {
    for (const name of names) assert.deepEqual(await root.spaces.users(name), [{ name: 'ann', right: 'read' }], name)
  }
  const old = await start(true)
  await old.root.spaces.create('strong')
  await old.root.space('strong').put('key', 'value')
  await old.root.spaces.create('available', { kind: 'available' })
  await old.root.spaces.createSharded('sharded')
  const names = ['strong', 'available', 'sharded']
  for (const name of names) await old.root.spaces.allow(name, 'ann', 'read')
  await run(['backup', 'create', saved, ...old.at, ...asRoot])
  const file = `${saved}.skein`
  await run(['backup', 'create', file, '--space', 'strong', ...old.at, ...asRoot])

  await old.root.spaces.create('used')
  await old.root.space('used').put('gone', '')
  await old.root.space('used').delete('gone')
  for (const name of ['new', 'used']) await run(['restore', file, '--space', name, ...old.at, ...asRoot])
  await assertAllowed(old.root, 'new', 'used')

  const whole = await start(false)
  await run(['restore', saved, '--whole-cluster', ...whole.at, ...asRoot])
  await assertAllowed(whole.root, ...names)

  const open = await start(false)
  const intoOpen = names.map((name) => [saved, '--space', name].concat(open.at))
  for (const words of [...intoOpen, [saved, '--all-spaces', ...open.at], [file, '--up-data', `${saved}-up`]]) {
    const { code, stderr } = await runHere(['restore', ...words])
    assert.equal(code, 1, words.join(' '))
    assert.match(stderr, /--allow-public/)
  }
  assert.match(await run(['restore', saved, '--space', 'strong', '--allow-public', ...open.at]), /do not exist.*: ann/)
})

/** The current commands against servers of the previous release, as an operator runs them before an upgrade. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { skein } from '../../../src/cli/cli.testkit.ts'
import { type Client, codecs, Skein } from '../../../src/index.ts'
import { serverProcesses } from '../../support/processes.testkit.ts'
import { buildOlder, missing, PREVIOUS, type Release } from './older.testkit.ts'

const usersOf = (client: Client) =>
  client.space('users', { kind: 'sharded' }).with({ codec: codecs.json<{ plan: string }>() })
const visitsOf = (client: Client) => client.space('carts', { kind: 'available' }).counter('visits')
const USERS = ['ann/profile', 'zoe/profile']

async function serve(t: TestContext, release?: Release) {
  const servers = await serverProcesses(1)
  const client = Skein.connect({ endpoints: [...servers.endpoints], timeoutMs: 60_000 })
  t.after(async () => {
    client.close()
    await servers.close()
  })
  servers.start(0, release && { program: buildOlder(release.commit) })
  await servers.healthy(0)
  const run = async (...words: readonly string[]): Promise<string> => {
    const { code, stdout, stderr } = await skein([...words, '--endpoints', servers.endpoints.join()])
    assert.equal(code, 0, `${words.join(' ')}: ${stdout}${stderr}`)
    return stdout + stderr
  }
  return { client, run, directory: servers.directory }
}

async function fill(client: Client): Promise<void> {
  await client.put('greeting', 'hello')
  await client.spaces.create('orders')
  await client.space('orders').queue('mails').push('welcome')
  await client.spaces.create('carts', { kind: 'available' })
  await visitsOf(client).add()
  await client.spaces.createSharded('users', { splits: ['m/'] })
  for (const key of USERS) await usersOf(client).put(key, { plan: 'free' })
}

async function assertFilled(client: Client): Promise<void> {
  assert.equal((await client.get('greeting'))?.version, 1)
  assert.equal((await client.space('orders').queue('mails').counts()).waiting, 1)
  assert.equal(await visitsOf(client).get(), 1)
  assert.deepEqual(
    (await usersOf(client).scan().all()).map(({ key }) => key),
    USERS,
  )
}

test(`every kind of space is backed up from ${PREVIOUS.version}`, { skip: missing(PREVIOUS.commit) }, async (t) => {
  const [older, current] = await Promise.all([serve(t, PREVIOUS), serve(t)])
  await fill(older.client)
  const target = join(older.directory, 'target')
  await older.run('backup', 'create', target, '--all')
  await current.run('restore', target, '--whole-cluster')
  await assertFilled(current.client)

  const rescued = await older.run('backup', 'create', join(older.directory, 'rescue'), '--serializable')
  assert.doesNotMatch(rescued, /may lack indexes/)
  for (const words of [['status'], ['space', 'list'], ['queue', 'list', '--space', 'orders']]) await older.run(...words)
})

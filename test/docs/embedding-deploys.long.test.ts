/** Follows docs/guides/three-instances.md on growing, moving and staging, with the code and commands of the page. */
import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { compileFunction } from 'node:vm'
import { freePortRange, runHere, temporaryDirectory, untilTrue } from '../../src/cli/cli.testkit.ts'
import { Skein, type Client, type EmbeddedServer, type OpenedSkein, type OpenOptions } from '../../src/index.ts'
import { commandsOf, type Words } from './runbooks.testkit.ts'
import { manual } from './pages.testkit.ts'

const GUIDE = readFileSync(join(manual(), 'docs/guides/three-instances.md'), 'utf8')
const INVOICE = new Uint8Array(randomBytes(100_000))
const PATIENT = { thread: false, client: { timeoutMs: 60_000 } } as const

async function fill(server: EmbeddedServer): Promise<void> {
  const { client } = server
  await server.ready({ featureLevel: true })
  await client.spaces.create('orders')
  await client.space('orders').put('7', 'paid')
  await client.buckets.create('documents')
  await client.bucket('documents').put('invoice', INVOICE)
}

async function assertFilled(client: Client): Promise<void> {
  assert.notEqual(await client.space('orders').get('7'), undefined)
  const invoice = (await client.bucket('documents').get('invoice')) ?? assert.fail('the object is missing')
  assert.equal(Buffer.compare(await invoice.bytes(), INVOICE), 0)
}

test('one instance grows to three, which then move to new machines', async (t) => {
  const directory = temporaryDirectory()
  const servers: (EmbeddedServer | OpenedSkein)[] = []
  t.after(async () => {
    await Promise.all(servers.map(async (server) => server.stop()))
    await directory.remove()
  })
  const firstPort = await freePortRange(7)
  const addressOf = (machine: number): string => `127.0.0.1:${firstPort + machine}`
  const diskOf = (machine: number): string => join(directory.path, String(machine))
  const machines = [0, 1, 2]
  const [, code = ''] = /## From one instance to three[^]*?```js\n([^]*?)```/.exec(GUIDE) ?? []
  const deploy = async (slot: number, machine: number): Promise<void> => {
    machines[slot] = machine
    const open = (options: OpenOptions): OpenedSkein =>
      (servers[slot] = Skein.open({
        handleSignals: false,
        ...options,
        ...PATIENT,
        dataDirectory: diskOf(machine),
        join: machines.map(addressOf),
      }))
    const scope = {
      Skein: { open },
      name: `S${slot + 1}`,
      listen: addressOf(machine),
      tls: undefined,
      readFileSync: (name: string) => readFileSync(join(diskOf(0), name)),
    }
    const program = compileFunction(`return (async () => {${code}})()`, [], { contextExtensions: [scope] })
    await (program as () => Promise<void>)()
  }
  const allReady = async (): Promise<void> =>
    untilTrue('all are ready', async () =>
      (await Promise.all(servers.map(async (one) => one.readiness()))).every(({ isReady }) => isReady),
    )

  servers[0] = await Skein.start({ ...PATIENT, dataDirectory: diskOf(0), listen: addressOf(6) })
  await fill(servers[0])
  await servers[0].stop()
  for (const slot of [0, 1, 2]) await deploy(slot, slot)
  for (const slot of [0, 1, 2]) {
    await allReady()
    await servers[slot]?.stop()
    await deploy(slot, slot + 3)
  }
  await allReady()
  for (const { client } of servers) await assertFilled(client)
})

test('a staging copy has production’s data, and disturbs neither production nor its backups', async (t) => {
  const directory = temporaryDirectory()
  const start = async (name: string, awaitRestore: boolean): Promise<EmbeddedServer> =>
    Skein.start({
      ...PATIENT,
      dataDirectory: join(directory.path, name),
      listen: `127.0.0.1:${await freePortRange(1)}`,
      awaitRestore,
    })
  const [production, staging] = [await start('production', false), await start('staging', true)]
  t.after(async () => {
    await Promise.all([production.stop(), staging.stop()])
    await directory.remove()
  })
  const [backUp = []] = commandsOf('../guides/three-instances', 'Backup and restore')
  const [, restore = []] = commandsOf('restore', 'Restore a cluster')
  const run = async (words: Words, { address }: EmbeddedServer): Promise<void> => {
    const args = words.map((word) => (word === '/mnt/backup' ? join(directory.path, 'backup') : word))
    const { code, stdout, stderr } = await runHere([...args, '--endpoints', address])
    assert.equal(code, 0, stdout + stderr)
  }
  await fill(production)
  await run(backUp, production)
  await run(restore, staging)
  await staging.ready()
  await assertFilled(staging.client)
  await staging.client.space('orders').delete('7')
  await assertFilled(production.client)
  await run(backUp, production)
})

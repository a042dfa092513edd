/** Tests an available space on three server processes, with one of them partitioned from the others. */
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import type { AvailableCounter, AvailableSpace, Client, ClientOptions } from '../../src/index.ts'
import { Skein, SkeinError } from '../../src/index.ts'
import { skein } from '../../src/cli/cli.testkit.ts'
import { deploy } from '../../src/lab/real/index.ts'
import { pause } from '../support/processes.testkit.ts'

const LIMIT_MS = 120_000

async function until<T>(what: string, look: () => Promise<T | undefined>): Promise<T> {
  const end = performance.now() + LIMIT_MS
  let last: unknown
  while (performance.now() < end) {
    const found = await look().catch((error: unknown): undefined => {
      last = error
    })
    if (found !== undefined) return found
    await pause(20)
  }
  throw new Error(`not within ${LIMIT_MS} ms: ${what}`, { cause: last })
}

/** Creates the space once there is a leader. An attempt that timed out may already have created it. */
const makeCarts = async (client: Client): Promise<unknown> =>
  until('the space is made', async () =>
    client.spaces.create('carts', { kind: 'available' }).catch((error: unknown) => {
      if (error instanceof SkeinError && error.code === 'space-exists') return true
      throw error
    }),
  )

type Deployed = {
  readonly cluster: Awaited<ReturnType<typeof deploy>>
  /** A client of one server. */
  readonly at: (server: number, auth?: ClientOptions['auth']) => Client
}

/** Starts three servers, and stops them after the test. */
async function start(t: TestContext): Promise<Deployed> {
  const directory = mkdtempSync(join(tmpdir(), 'skein-available-'))
  const cluster = await deploy('skein', 3, 0, directory)
  const clients: Client[] = []
  t.after(async () => {
    for (const client of clients) client.close()
    await cluster.close()
    rmSync(directory, { recursive: true, force: true })
  })
  for (const server of cluster.processes) server.start()
  const at: Deployed['at'] = (server, auth) => {
    const endpoints = [`127.0.0.1:${cluster.clientPorts[server]}`]
    const client = Skein.connect({ endpoints, ...(auth && { auth }) })
    clients.push(client)
    return client
  }
  return { cluster, at }
}

test('a partitioned server keeps accepting writes, and all converge after healing', async (t) => {
  const { cluster, at } = await start(t)
  const servers = [at(0), at(1), at(2)] as const
  await makeCarts(servers[1])
  const carts = servers.map((client) => client.space('carts', { kind: 'available' }))
  const [alone, other, third] = carts as [AvailableSpace, AvailableSpace, AvailableSpace]
  await alone.set('ann').add('book')
  for (const space of [other, third])
    await until('all have the first write', async () => ((await space.set('ann').has('book')) ? true : undefined))

  for (const { proxy } of cluster.member(0)) proxy.set({ type: 'cut' })
  for (const [place, space] of carts.entries()) {
    await space.set('ann').add(`from S${place + 1}`)
    await space.counter('views').add(place + 1)
  }
  await other.set('ann').delete('book')
  await until('the other two have each other’s writes', async () =>
    (await third.counter('views').get()) === 5 ? 5 : undefined,
  )
  assert.deepEqual(await alone.set('ann').values(), ['book', 'from S1'])
  assert.equal(await alone.counter('views').get(), 1)
  await assert.rejects(servers[0].put('strong', '1', { timeoutMs: 3_000 }))

  for (const { proxy } of cluster.member(0)) proxy.set(undefined)
  const all = ['from S1', 'from S2', 'from S3']
  for (const space of carts) {
    await until('all copies agree', async () => {
      const [values, views] = [await space.set('ann').values(), await space.counter('views').get()]
      return values.join() === all.join() && views === 6 ? true : undefined
    })
  }

  // Acknowledged writes are on disk, so they must survive killing all servers.
  for (const server of cluster.processes) await server.kill()
  for (const server of cluster.processes) server.start()
  for (const space of carts)
    await until('it has everything again', async () =>
      (await space.set('ann').values()).join() === all.join() ? true : undefined,
    )
  await assert.rejects(at(0).space('carts').put('a', '1'), { code: 'space-kind' })
  await assert.rejects(at(0).space('default', { kind: 'available' }).counter('a').add(1), { code: 'space-kind' })
})

test('users of an available space can authenticate and write at a partitioned server', async (t) => {
  const { cluster, at } = await start(t)
  const ann = { username: 'ann', password: 'pa55' }
  const root = { username: 'root', password: 'secret' }
  const first = at(1)
  await makeCarts(first)
  for (const { username, password } of [root, ann]) await first.users.add(username, password)
  await first.users.grant('root', 'root')
  await first.spaces.allow('carts', 'ann', 'readwrite')
  await first.users.enable()
  const views = (server: number, auth: ClientOptions['auth']): AvailableCounter =>
    at(server, auth).space('carts', { kind: 'available' }).counter('views')
  await until('the first server knows her', async () => views(0, ann).add(1))

  for (const { proxy } of cluster.member(0)) proxy.set({ type: 'cut' })
  await at(1, root).users.changePassword('ann', 'new')
  await assert.rejects(views(1, ann).add(1), { code: 'authentication-failed' })
  await until('she logs in at the server that is cut off', async () => views(0, ann).add(1))
  await assert.rejects(views(0, { ...ann, password: 'wrong' }).add(1), { code: 'no-leader' })
  await assert.rejects(views(0, undefined).add(1), { code: 'authentication-failed' })
  const endpoints = `127.0.0.1:${cluster.clientPorts[0]}`
  const command = ['value', 'get', 'counter', 'views', '--space', 'carts', '--endpoints', endpoints]
  const { stdout, stderr } = await skein([...command, '--user', 'ann:pa55'])
  assert.equal(stdout, '2\n', stderr)

  for (const { proxy } of cluster.member(0)) proxy.set(undefined)
  const kept = views(0, ann)
  await until('the old password ends', async () => {
    const error = await kept.get().catch(({ code }: { readonly code: string }) => code)
    return error === 'authentication-failed' ? true : undefined
  })
  assert.equal(await views(0, { ...ann, password: 'new' }).get(), 2)
})

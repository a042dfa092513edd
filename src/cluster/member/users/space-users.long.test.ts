/** Strong spaces that share the users of `default`, in a simulated cluster. */
import assert from 'node:assert/strict'
import { codecs, connectClient, type Client, type ClientOptions } from '../../../client/index.ts'
import { codeOf } from '../../../platform/base/error-code.testkit.ts'
import { clusterTest, type ClusterTest } from '../scenario.testkit.ts'

const ROOT = { username: 'root', password: 'secret' }
const ANN = { username: 'ann', password: 'pa55' }
const SHORT = { 'permission-denied': 'no', 'authentication-failed': 'who?' } as Record<string, string>

function open({ simulation, cluster }: ClusterTest, auth?: ClientOptions['auth'], servers = cluster.servers): Client {
  const endpoints = servers.map(({ address }) => address)
  return connectClient(simulation.process('operator').world, { endpoints, ...(auth && { auth }) })
}

async function addUsers({ users }: Client, rootPassword = ROOT.password): Promise<void> {
  await users.add('root', rootPassword)
  await users.add(ANN.username, ANN.password)
  await users.grant('root', 'root')
}

/** The checks that end a cluster test read anonymously. */
const usersTest: typeof clusterTest = (name, options, body) =>
  clusterTest(name, options, async (it) => {
    await body(it)
    await open(it, ROOT).users.disable()
  })

/** Creates `billing` before the users. */
async function enable(it: ClusterTest): Promise<Client> {
  await it.leader()
  const client = open(it)
  await client.spaces.create('billing', { replicas: 3 })
  await addUsers(client)
  await client.users.enable()
  return open(it, ROOT)
}

const settled = async (it: ClusterTest) =>
  it.until('all servers have applied the same', () => {
    const applied = it.cluster.servers.flatMap(({ running }) => running?.status().appliedIndex ?? [])
    return applied.every((index) => index === applied[0])
  })

const CALLS: readonly ((space: Client) => Promise<unknown>)[] = [
  async (space) => space.get('a'),
  async (space) => space.watch({ key: 'a' }).started,
  async (space) => space.put('a', '1'),
  async (space) => space.put('a', '1', { prevKv: true }),
  async (space) => {
    const texts = space.with({ codec: codecs.text })
    return texts.txn().if(texts.when('a').exists()).do(texts.op.put('a', '2')).commit()
  },
  async (space) => space.queue('mail').push('hello'),
  async (space) => space.users.list(),
  async (space) => space.users.roles.add(`role-${roles++}`),
]
let roles = 0

async function assertCodes(it: ClusterTest, name: string, auth: ClientOptions['auth'], expected: string) {
  await settled(it)
  for (const server of it.cluster.servers) {
    const client = open(it, auth, [server])
    const codes = []
    for (const call of CALLS) codes.push(await codeOf(call(client.space(name))))
    assert.equal(codes.map((code) => SHORT[code] ?? code).join(' '), expected, `${auth?.username} at ${server.name}`)
    client.close()
  }
}

usersTest('the users of default cover old and new spaces, through any server', { servers: 4 }, async (it) => {
  const root = await enable(it)
  await root.spaces.create('later', { replicas: 3 })
  for (const name of ['billing', 'later']) {
    await assertCodes(it, name, undefined, 'who? who? who? who? who? who? who? who?')
    await assertCodes(it, name, ROOT, 'ok ok ok ok ok ok ok ok')
    await assertCodes(it, name, ANN, 'no no no no no no no no')
    await root.spaces.allow(name, 'ann', 'read')
    await assertCodes(it, name, ANN, 'ok ok no no no no no no')
    await root.spaces.allow(name, 'ann', 'write')
    await assertCodes(it, name, ANN, 'no no ok no no no no no')
    await root.spaces.allow(name, 'ann', 'readwrite')
    await assertCodes(it, name, ANN, 'ok ok ok ok ok ok no no')
  }
  await root.users.changePassword('root', 'changed')
  await settled(it)
  assert.equal(await codeOf(open(it, ROOT).space('later').get('a')), 'authentication-failed')
  await open(it, { ...ROOT, password: 'changed' }).users.changePassword('root', ROOT.password)
})

usersTest('a permission works at once, through any server', { servers: 4 }, async (it) => {
  const root = await enable(it)
  for (const server of it.cluster.servers) {
    const billing = open(it, ANN, [server]).space('billing')
    assert.equal(await codeOf(billing.get('a')), 'permission-denied')
    await root.spaces.allow('billing', 'ann', 'read')
    await billing.get('a')
    await root.spaces.allow('billing', 'ann', 'readwrite')
    await billing.put('a', '1')
    await root.spaces.disallow('billing', 'ann')
    await settled(it)
  }
})

usersTest('a duplicate names the other record only to a user who may read', { servers: 4 }, async (it) => {
  const root = await enable(it)
  await root.spaces.createSharded('sharded')
  const spaceOf = (client: Client, name: string) =>
    name === 'sharded' ? client.space(name, { kind: 'sharded' }) : client.space(name)
  for (const name of ['billing', 'sharded']) {
    await spaceOf(root, name)
      .with({ prefix: 'u/', unique: [['email']] })
      .put('secret', { email: 'x' })
    for (const right of ['write', 'readwrite'] as const) {
      await root.spaces.allow(name, 'ann', right)
      await settled(it)
      const details = { field: 'email', key: 'u/b', ...(right === 'readwrite' && { otherKey: 'u/secret' }) }
      for (const server of it.cluster.servers) {
        const put = spaceOf(open(it, ANN, [server]), name).put('u/b', '{"email":"x"}')
        await assert.rejects(put, { code: 'unique-violation', details }, `${right} in ${name} at ${server.name}`)
      }
    }
  }
})

const ENDINGS: Record<string, (root: Client) => Promise<unknown>> = {
  'its permission is revoked': async (root) => root.spaces.disallow('billing', 'ann'),
  'its user has a new password': async (root) => root.users.changePassword('ann', 'changed'),
  async 'the space enables a user of the same name'(root) {
    const billing = root.space('billing')
    await addUsers(billing)
    await billing.users.changePassword('ann', 'of another')
    await billing.users.grant('ann', 'root')
    await billing.users.enable()
  },
}

for (const [what, end] of Object.entries(ENDINGS))
  usersTest(`an open watch ends when ${what}`, {}, async (it) => {
    const root = await enable(it)
    await root.spaces.allow('billing', 'ann', 'read')
    await settled(it)
    const watch = open(it, ANN).space('billing').watch({ prefix: '' })
    await watch.started
    const first = codeOf(watch[Symbol.asyncIterator]().next())
    await end(root)
    await it.simulation.sleep(1_000)
    await root.space('billing').put('a', 'not for ann')
    assert.match(await first, /permission-denied|authentication-failed/)
  })

usersTest('an anonymous watch ends when default enables its users', {}, async (it) => {
  await it.leader()
  const client = open(it)
  await client.spaces.create('billing')
  const watch = client.space('billing').watch({ prefix: '' })
  await watch.started
  const first = codeOf(watch[Symbol.asyncIterator]().next())
  await addUsers(client)
  await client.users.enable()
  await settled(it)
  await open(it, ROOT).space('billing').put('a', '1')
  assert.equal(await first, 'authentication-failed')
})

usersTest('a space with its own users ignores those of default, and its logins end with them', {}, async (it) => {
  const root = await enable(it)
  await root.spaces.allow('billing', 'ann', 'readwrite')
  const { users } = root.space('billing')
  await addUsers(root.space('billing'), 'its own')
  await users.enable()
  await it.simulation.sleep(1_000)
  assert.equal(await codeOf(open(it, ANN).space('billing').put('a', '1')), 'permission-denied')
  assert.equal(await codeOf(open(it, ROOT).space('billing').get('a')), 'authentication-failed')
  const own = open(it, { username: 'root', password: 'its own' })
  assert.equal(await codeOf(own.get('a')), 'authentication-failed')
  const token = await own.space('billing').users.login('root', 'its own')
  await own.space('billing').users.disable()
  await it.simulation.sleep(1_000)
  const withToken = open(it, { username: 'root', password: 'its own', token })
  assert.equal(await codeOf(withToken.space('billing').get('a')), 'authentication-failed')
  await assertCodes(it, 'billing', ANN, 'ok ok ok ok ok ok no no')
})

usersTest('a write that races with `auth disable` of its space is still authorized', {}, async (it) => {
  const root = await enable(it)
  await addUsers(root.space('billing'))
  await root.space('billing').users.enable()
  const [ann, anonymous] = [open(it, ANN).space('billing'), open(it).space('billing')]
  const disabled = new AbortController()
  const write = async (client: Client): Promise<void> => {
    while (!disabled.signal.aborted) assert.notEqual(await codeOf(client.put('a', '1')), 'ok')
  }
  const writers = Promise.all([ann, anonymous].flatMap((client) => [1, 2, 3, 4, 5, 6].map(async () => write(client))))
  await it.simulation.sleep(500)
  await root.space('billing').users.disable()
  disabled.abort()
  await writers
  assert.equal(await root.space('billing').get('a'), undefined)
})

/** The exchange stream of `skein site` in a simulated cluster: forwarding, permissions, large messages and moves. */
import assert from 'node:assert/strict'
import { connectClient, type Client, type ClientOptions, type Exchange } from '../../client/index.ts'
import { codeOf } from '../../platform/base/error-code.testkit.ts'
import { isDataServer } from '../../lab/cluster.ts'
import { decodeCrdtMessage, encodeCrdtMessage, type CrdtMessage } from '../../protocol/wire/index.ts'
import { changeOf } from '../../replication/crdt/scripted-peers.testkit.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'

const ROOT = { username: 'root', password: 'secret' }
const ANN = { username: 'ann', password: 'pa55' }
const WHAT = { type: 'what', number: 0 } as const

const clientAt = ({ simulation }: ClusterTest, address: string, auth?: ClientOptions['auth']): Client =>
  connectClient(simulation.process('agent').world, { endpoints: [address], dialLeaders: false, ...(auth && { auth }) })
const exchangeOf = (client: Client): Promise<Exchange> => client.space('crew', { kind: 'available' }).exchange()

async function request(exchange: Exchange, message: CrdtMessage): Promise<CrdtMessage> {
  exchange.send(encodeCrdtMessage(message))
  return receive(exchange)
}

async function receive(exchange: Exchange): Promise<CrdtMessage> {
  const answer = decodeCrdtMessage(await exchange.next(60_000))
  assert.ok(answer.ok)
  return answer.value
}

function importOf(actor: bigint, ...sizesBytes: readonly number[]): CrdtMessage {
  const changes = sizesBytes.map((sizeBytes, i) => {
    const effect = { type: 'put', timeMs: 1, bytes: new Uint8Array(sizeBytes) } as const
    return Object.assign(changeOf(i + 1, `key ${actor} ${i}`, actor), { effect })
  })
  return { type: 'changes', changes }
}

clusterTest(
  'only root can exchange, through any server, also a data server and one without a replica',
  { servers: 4, server: { voterCount: 3 } },
  async (it) => {
    await it.until('the data server has joined', () => it.cluster.servers.some(isDataServer))
    const [first = '', ...others] = it.cluster.servers.map(({ address }) => address)
    const { spaces, users } = clientAt(it, first)
    await spaces.create('crew', { kind: 'available', replicas: 1 })
    for (const { username, password } of [ROOT, ANN]) await users.add(username, password)
    await users.grant('root', 'root')
    await spaces.allow('crew', 'ann', 'readwrite')
    const early = await exchangeOf(clientAt(it, first))
    await users.enable()
    await it.simulation.sleep(1_000)
    assert.equal(await codeOf(request(early, WHAT)), 'authentication-failed')

    for (const [i, address] of [first, ...others].entries()) {
      assert.equal(await codeOf(exchangeOf(clientAt(it, address))), 'authentication-failed')
      await assert.rejects(exchangeOf(clientAt(it, address, ANN)), /only root may link/)
      const exchange = await exchangeOf(clientAt(it, address, ROOT))
      const before = await request(exchange, WHAT)
      // Three fragments, and more than a gRPC message may have.
      const sent = importOf(BigInt(i + 1), 1_100_000, 1_100_000)
      assert.equal((await request(exchange, sent)).type, 'have')
      assert.ok(before.type === 'have')
      const echo = await request(exchange, { type: 'ask', vector: before.vector })
      assert.equal(Buffer.compare(encodeCrdtMessage(echo), encodeCrdtMessage(sent)), 0)
    }
    await clientAt(it, first, ROOT).users.disable()
  },
)

clusterTest('an oversized message, or a move of the replica, closes the stream', { servers: 2 }, async (it) => {
  const client = clientAt(it, (await it.leader()).address)
  await client.spaces.create('crew', { kind: 'available', replicas: 1 })
  assert.equal(await codeOf(request(await exchangeOf(client), importOf(1n, 2 ** 24))), 'request-too-large')
  // This fits the stream, but its log entry would not fit a frame to the other replicas.
  await assert.rejects(
    request(await exchangeOf(client), importOf(1n, 2 ** 24 - 100)),
    /a message of changes has \d+ bytes, the limit is/,
  )

  const exchange = await exchangeOf(client)
  const from = (await client.spaces.list()).find(({ name }) => name === 'crew')?.replicas[0]?.memberId ?? 0n
  const to = it.cluster.servers.map(({ running }) => running?.memberId ?? 0n).find((member) => member !== from) ?? 0n
  await request(exchange, importOf(1n, 1))
  await client.spaces.move('crew', from, to)
  let imported = 1
  while ((await codeOf(request(exchange, importOf(BigInt(imported + 1), 1)))) === 'ok') assert.ok(++imported < 10_000)
  await it.simulation.sleep(5_000)
  const moved = await request(await exchangeOf(client), WHAT)
  assert.equal(moved.type === 'have' && moved.vector.size, imported, 'no acknowledged import is lost')
})

clusterTest('a replica merges the snapshot of a site, which no catalogue lists', { servers: 1 }, async (it) => {
  const client = clientAt(it, (await it.leader()).address)
  await client.maintenance.finishUpgrade()
  await client.spaces.create('crew', { kind: 'available', replicas: 1 })
  const snapshot = {
    type: 'cells',
    stream: 1,
    sequence: 0,
    isLast: true,
    vector: new Map([[7n, 1]]),
    cells: [],
  } as const
  const exchange = await exchangeOf(client)
  let response = await request(exchange, snapshot)
  if (response.type === 'more') response = await receive(exchange)
  assert.equal(response.type === 'have' && response.vector.get(7n), 1)
})

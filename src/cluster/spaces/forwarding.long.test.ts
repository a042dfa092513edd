/** Forwarded calls: lost responses, backpressure and authentication. */
import assert from 'node:assert/strict'
import { EMPTY, SkeinError, text } from '../../platform/base/index.ts'
import { connectClient, type Client } from '../../client/index.ts'
import { createServerConnection, type OpenStream } from '../../client/rpc/index.ts'
import type { SimServer } from '../../lab/index.ts'
import { createWatchDecoder, WATCH_REQUEST } from '../../protocol/etcd/index.ts'
import { clusterTest, type ClusterTest } from '../member/scenario.testkit.ts'
import { rootToken } from '../member/users/tokens.ts'

const FOUR = { servers: 4 } as const

clusterTest('a forwarded write with a lost response is not reported as rejected', FOUR, async (it) => {
  await it.leader()
  const { simulation, cluster } = it
  const [first] = cluster.servers
  const operator = connectClient(simulation.process('operator').world, { endpoints: [first?.address ?? ''] })
  const { replicas } = await operator.spaces.create('orders')
  await operator.space('orders').put('a', 'before')
  const far = cluster.servers.find(({ name }) => replicas.every((copy) => copy.name !== name))
  const leader = (await operator.spaces.list()).find(({ name }) => name === 'orders')?.leader
  const leading = cluster.servers.find(({ running }) => running?.memberId === leader)
  assert.ok(far && leading)
  const client = connectClient(simulation.process('client').world, { endpoints: [far.address], timeoutMs: 20_000 })
  // The leader's announcement must have arrived, or the calls would be forwarded to a follower.
  await simulation.sleep(100)
  await client.space('orders').get('a')

  simulation.partition(leading.name, far.name, { oneWay: true })
  const written = client
    .space('orders')
    .put('a', 'after')
    .then(
      () => 'ok',
      (error: unknown) => (error instanceof SkeinError ? error.code : String(error)),
    )
  await simulation.sleep(200)
  // The write is applied by now. Leave the space with one replica and no leader.
  const holders = cluster.servers.filter((server) => server !== far)
  const leaders = it.count('raft-change', { space: 'orders', role: 'leader' })
  for (const server of holders.filter((one) => one !== leading).slice(0, 1)) server.crash({ silent: false })
  leading.crash({ silent: false })
  simulation.heal(leading.name, far.name)
  assert.equal(await written, 'outcome-unknown')
  for (const server of holders) server.start()
  await it.until('it leads again', () => it.count('raft-change', { space: 'orders', role: 'leader' }) > leaders)
  await simulation.sleep(500)
  assert.equal(text((await client.space('orders').get('a'))?.value ?? EMPTY), 'after')
})

type ServersAndClient = { readonly operator: Client; readonly far: SimServer; readonly leading: SimServer }

/** Creates the space `orders`. `far` is the server without a replica. */
async function place({ simulation, cluster }: ClusterTest): Promise<ServersAndClient> {
  const endpoints = cluster.servers.map(({ address }) => address)
  const operator = connectClient(simulation.process('operator').world, { endpoints })
  const { replicas } = await operator.spaces.create('orders')
  await operator.space('orders').put('a', '1')
  const far = cluster.servers.find(({ name }) => replicas.every((copy) => copy.name !== name))
  // The queried server may learn the leader only after the first write.
  const findLeading = async (): Promise<SimServer | undefined> => {
    const leader = (await operator.spaces.list()).find(({ name }) => name === 'orders')?.leader
    return cluster.servers.find(({ running }) => running?.memberId === leader)
  }
  let leading = await findLeading()
  for (; leading === undefined; leading = await findLeading()) await simulation.sleep(20)
  assert.ok(far)
  return { operator, far, leading }
}

const MIB = 1_048_576

clusterTest('a forwarded stream propagates backpressure to the client', FOUR, async (it) => {
  await it.leader()
  const { far, leading } = await place(it)
  const { world } = it.simulation.process('client')
  const connection = createServerConnection(world, far.address, undefined, 2_000)
  const decode = createWatchDecoder()
  const range = { key: new Uint8Array(32_768).fill(97), rangeEnd: EMPTY, startRevision: 0 }
  const how = { progressNotify: false, filters: [], prevKv: false, watchId: 0, fragment: false }
  const request = WATCH_REQUEST.encode({ type: 'create', create: { ...range, ...how } })
  let stream: OpenStream | undefined
  let [sent, answered, most] = [0, 0, 1]
  const send = (): void => {
    let hasRoom = true
    while (hasRoom && sent < most) {
      sent++
      hasRoom = stream?.send(request) === true
    }
  }
  const metadata = new Map([['skein-space', 'orders']])
  connection.stream(
    { path: '/etcdserverpb.Watch/Watch', metadata, deadlineMs: world.clock.monotonicMs() + 2_000 },
    (opened) => {
      stream = opened
      send()
    },
    {
      onMessage(message) {
        const decoded = decode(message)
        if (decoded.ok && decoded.value.created) answered++
      },
      onWritable: send,
      onEnd: ({ status }) => assert.fail(status.message),
    },
  )
  await it.until('the first watch is answered', () => answered === 1)
  const goOn = leading.process.pause()
  most = 1_000
  send()
  await it.simulation.sleep(500)
  assert.ok(sent * request.length < 5 * MIB, `${sent} of ${most} messages were taken`)
  goOn()
  await it.until('all others are answered', () => answered === most)
  stream?.cancel()
  connection.close()
})

clusterTest('calls are forwarded even while many streams to the target are open', FOUR, async (it) => {
  await it.leader()
  const { far } = await place(it)
  const opened = new Set<OpenStream>()
  const metadata = new Map([['skein-space', 'orders']])
  // A server allows 4,096 calls on each connection.
  const connections = Array.from({ length: 3 }, (_, n) => {
    const { world } = it.simulation.process(`watcher-${n}`)
    const connection = createServerConnection(world, far.address, undefined, 2_000)
    const asked = { path: '/etcdserverpb.Watch/Watch', metadata, deadlineMs: world.clock.monotonicMs() + 5_000 }
    const handlers = { onMessage() {}, onEnd: () => assert.fail('a stream has ended') }
    for (let i = 0; i < 1_500; i++) connection.stream(asked, (stream) => opened.add(stream), handlers)
    return connection
  })
  await it.until('all streams are open', () => opened.size === 4_500)
  await it.simulation.sleep(100)
  const client = connectClient(it.simulation.process('client').world, { endpoints: [far.address] })
  const askedMs = it.simulation.nowMs
  assert.equal(text((await client.space('orders').get('a'))?.value ?? EMPTY), '1')
  assert.ok(it.simulation.nowMs - askedMs < 500, `answered after ${it.simulation.nowMs - askedMs} ms`)
  for (const stream of opened) stream.cancel()
  for (const connection of connections) connection.close()
})

clusterTest(
  'a forwarded certificate user stays authenticated while the stream is open',
  { servers: 4, server: { authTokenTtlMs: 1_000 } },
  async (it) => {
    await it.leader()
    const { leading, operator } = await place(it)
    const { users } = operator.space('orders')
    await users.add('root', 'secret')
    await users.grant('root', 'root')
    await users.enable()
    const { world } = it.simulation.process('client')
    const connection = createServerConnection(world, leading.address, undefined, 2_000)
    // Act as a forwarding server, with a token for the client certificate's name.
    const token = rootToken(world, new Uint8Array(32).fill(9))
    const how = { progressNotify: false, filters: [], prevKv: false, watchId: 0, fragment: false }
    const range = { key: Uint8Array.of(97), rangeEnd: EMPTY, startRevision: 0 }
    const request = WATCH_REQUEST.encode({ type: 'create', create: { ...range, ...how } })
    const open = (metadata: ReadonlyMap<string, string>): { readonly heard: string[]; readonly ask: () => void } => {
      const heard: string[] = []
      const decode = createWatchDecoder()
      let stream: OpenStream | undefined
      connection.stream(
        { path: '/etcdserverpb.Watch/Watch', metadata, deadlineMs: Number.POSITIVE_INFINITY },
        (opened) => void (stream = opened),
        {
          onMessage(message) {
            const response = decode(message)
            heard.push(response.ok && !response.value.canceled ? 'watches' : 'refused')
          },
          onWritable() {},
          onEnd: ({ status }) => void heard.push(status.message),
        },
      )
      return { heard, ask: () => void stream?.send(request) }
    }
    const metadata = new Map([['skein-space', 'orders'] as const, ['token', token] as const])
    const [passedOn, own] = [open(new Map([...metadata, ['skein-passed-on', '1']])), open(metadata)]
    for (const wanted of [['watches'], ['watches', 'watches']]) {
      await it.simulation.sleep(3_000)
      passedOn.ask()
      await it.simulation.sleep(500)
      assert.deepEqual(passedOn.heard, wanted)
    }
    own.ask()
    await it.simulation.sleep(500)
    assert.deepEqual(own.heard, ['refused'], 'a client that holds a token can get a new one')
    connection.close()
    await connectClient(world, { endpoints: it.cluster.endpoints, auth: { username: 'root', password: 'secret' } })
      .space('orders')
      .users.disable()
  },
)

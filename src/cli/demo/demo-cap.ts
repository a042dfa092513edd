/**
 * `skein demo cap`: partitions five servers into two and three, and compares a linearizable with an eventually
 * consistent space on each side. Each claim is verified before it is printed.
 */
import { SkeinError, text } from '../../platform/base/index.ts'
import type { AvailableSpace, Client } from '../../client/index.ts'
import { deploy, type Deployment } from '../../lab/real/index.ts'
import { pause } from '../cluster/wait-for-leader.ts'
import type { Connect } from '../client-session.ts'
import { expect, type Narrator } from './demo-failover.ts'
import { until } from './demo-until.ts'
import type { Cell } from '../table.ts'

const SERVER_COUNT = 5
const MINORITY = [0, 1] as const
const MAJORITY = [2, 3, 4] as const
const LIMIT_MS = 30_000
const POLL_MS = 50

type DemoServer = {
  readonly name: string
  readonly stock: Client
  readonly carts: AvailableSpace
  readonly address: string
}
type CapServers = readonly [DemoServer, DemoServer, DemoServer, DemoServer, DemoServer]

/** Starts five servers and hands them to `opened`. The caller must stop them, even if the demo is interrupted. */
export async function runPartitionDemo(
  directory: string,
  connect: Connect,
  narrator: Narrator,
  opened: (deployment: Deployment) => void,
): Promise<void> {
  const cluster = await deploy('skein', SERVER_COUNT, 0, directory)
  opened(cluster)
  for (const server of cluster.processes) server.start()
  const servers = cluster.clientPorts.map((port, i): DemoServer => {
    const address = `127.0.0.1:${port}`
    const client = connect({ endpoints: [address], timeoutMs: LIMIT_MS })
    const carts = client.space('carts', { kind: 'available' })
    return { name: `S${i + 1}`, address, stock: client.space('stock'), carts }
  }) as unknown as CapServers
  const client = connect({ endpoints: servers.map(({ address }) => address), timeoutMs: LIMIT_MS })

  narrator.chapter('Five servers keep two spaces, each with a replica on every server.')
  await begin(client, servers, narrator)

  narrator.chapter('The network is partitioned.')
  const partitionedLinks = MINORITY.flatMap((minority) =>
    MAJORITY.flatMap((majority) => cluster.link(minority, majority)),
  )
  for (const { proxy } of partitionedLinks) proxy.set({ type: 'cut' })
  await writeOnBothSides(servers, narrator)

  narrator.chapter('The network heals.')
  for (const { proxy } of partitionedLinks) proxy.set(undefined)
  await compareAll(servers, narrator)
}

async function begin(client: Client, servers: CapServers, { narrate }: Narrator): Promise<void> {
  const replicas = SERVER_COUNT
  await until('both spaces are created', async () => {
    const spaceNames = (await client.spaces.list()).map(({ name }) => name)
    if (!spaceNames.includes('stock')) await client.spaces.create('stock', { replicas })
    if (!spaceNames.includes('carts')) await client.spaces.create('carts', { replicas, kind: 'available' })
    return true
  })
  const [first] = servers
  const last = servers[4]
  await first.stock.put('book', '7')
  await first.carts.set('ann').add('book')
  await first.carts.register('note').put('call first')
  await first.carts.counter('views').add(10)
  const stock = await last.stock.get('book')
  expect(stock !== undefined && text(stock.value) === '7', 'S5 should have 7 books in stock')
  await until('all replicas have the cart', async () => {
    const views = await Promise.all(servers.map(async ({ carts }) => carts.counter('views').get()))
    return views.every((view) => view === 10)
  })
  narrate('stock is strong: a quorum of its replicas agrees on each write, in one order.', { strong: 'stock' })
  narrate('carts is available: one replica is enough to write, and the others get it afterwards.', {
    available: 'carts',
  })
  narrate('Written through S1 and read through S5: 7 books in stock, and a book in Ann’s cart.', {})
}

async function writeOnBothSides(servers: CapServers, { narrate, show }: Narrator): Promise<void> {
  const [s1, , s3] = servers
  await until('two servers alone have no leader', async () => (await s1.stock.status(s1.address)).leader === 0n)
  await until('three servers have one', async () => (await s3.stock.status(s3.address)).leader !== 0n)
  const refusal = await refusalOf(s1.stock.put('book', '6 (from S1)'))
  expect(refusal === 'no-leader', `S1 should refuse to sell a book with no-leader, not with ${refusal}`)
  await s3.stock.put('book', '5')
  for (const [server, item] of [
    [s1, 'pen'],
    [s3, 'lamp'],
  ] as const) {
    await server.carts.set('ann').add(item)
    await server.carts.register('note').put(`ring at ${server.name}`)
    await server.carts.counter('views').add(1)
    // Give the writes on the two sides of the partition different timestamps, so that concurrent values sort
    // predictably.
    await pause(POLL_MS)
  }
  await s3.carts.set('ann').delete('book')
  const [minorityCart, majorityCart] = await Promise.all([s1, s3].map(async ({ carts }) => carts.set('ann').values()))
  expect(
    minorityCart?.join() === 'book,pen' && majorityCart?.join() === 'lamp',
    `the carts are ${minorityCart?.join()} and ${majorityCart?.join()}`,
  )
  narrate('S1 and S2 no longer reach S3, S4 and S5. Clients on both sides try to write:', {
    refused: refusal,
    carts: [minorityCart, majorityCart],
  })
  const writtenCell: Cell = { text: 'written', style: 'green' }
  show(
    ['', 'S1, S2', 'S3, S4, S5'].map((title) => ({ title, leaveOut: 0 })),
    [
      { cells: [{ text: 'stock (strong)' }, { text: 'refused: no-leader', style: 'red' }, writtenCell] },
      { cells: [{ text: 'carts (available)' }, writtenCell, writtenCell] },
    ],
  )
  narrate(
    'This is the CAP theorem: during a network partition, a space can be consistent or available, but not both.',
    {},
  )
  narrate('stock stays consistent. Two of five replicas refuse, because the other three may decide otherwise.', {})
  narrate('carts stays available. So for now S1 shows a book and a pen in Ann’s cart, and S3 shows a lamp.', {})
}

async function compareAll(servers: CapServers, { narrate }: Narrator): Promise<void> {
  const startedMs = performance.now()
  const stateOf = async ({ carts }: DemoServer): Promise<string> => {
    const [items, notes] = [await carts.set('ann').values(), await carts.register('note').all()]
    return JSON.stringify([items, notes, await carts.counter('views').get()])
  }
  const agreed = JSON.stringify([['lamp', 'pen'], ['ring at S3', 'ring at S1'], 12])
  await until('all replicas of the cart agree', async () =>
    (await Promise.all(servers.map(stateOf))).every((state) => state === agreed),
  )
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
  narrate(`After ${seconds} s all five replicas of carts have converged, without coordination.`, {
    seconds: Number(seconds),
    agreed: JSON.parse(agreed) as unknown,
  })
  narrate('Ann’s cart has the pen and the lamp. The book is gone, because S3 had seen it when it was taken out.', {})
  narrate('Her note was written on both sides. Both texts are kept, the later one first, until she writes again.', {})
  narrate('The counter has the views of both sides: 10 + 1 + 1 = 12.', {})
  for (const { name, stock } of servers) {
    const found = await until(`${name} reads the stock`, async () => stock.get('book'))
    expect(text(found.value) === '5', `${name} should have 5 books in stock, and has ${text(found.value)}`)
  }
  narrate('stock has lost nothing: each of the five servers answers with 5 books, and the refused write is nowhere.', {
    stock: 5,
  })
}

async function refusalOf(call: Promise<unknown>): Promise<string> {
  try {
    await call
    return 'nothing'
  } catch (error) {
    if (error instanceof SkeinError) return error.code
    throw error
  }
}

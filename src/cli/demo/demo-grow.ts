/**
 * `skein demo grow`: adds servers to a cluster, then kills one for good. Each claim is verified before it is printed.
 */
import type { Client, SpaceInfo } from '../../client/index.ts'
import { pause } from '../cluster/wait-for-leader.ts'
import type { Connect } from '../client-session.ts'
import { startLoad, type Load } from './demo-load.ts'
import type { DemoServers } from './demo-servers.ts'
import { expect, type Narrator } from './demo-failover.ts'
import type { ServerView } from '../../ops/node/supervisor/index.ts'

const SPACES = ['carts', 'mail', 'orders', 'prices', 'stock', 'users'] as const
const REPLICATION_FACTOR = 3
/** Timeout for rebalancing replicas and leaders. A move to a server waits 30 s if earlier ones have booked much load there. */
const LIMIT_MS = 120_000
const POLL_MS = 100

type Scene = {
  readonly client: Client
  readonly load: Load
  readonly narrator: Narrator
}

export async function runGrowthDemo(servers: DemoServers, connect: Connect, narrator: Narrator): Promise<void> {
  const first = await servers.begin(3)
  const client = connect({ endpoints: first.servers.map(({ address }) => address), timeoutMs: LIMIT_MS })

  narrator.chapter('Three servers keep six spaces.')
  await makeSpaces(client, first.servers, narrator)
  const load = startLoad(client, SPACES)
  narrator.narrate('From now on an application keeps writing to all of them.', {})
  try {
    const scene = { client, load, narrator }
    narrator.chapter('Three more servers join.')
    const added = await servers.join(3)
    const all = [...first.servers, ...added.servers]
    await untilSpread(scene, all, added.servers)

    narrator.chapter('One server is killed, and never comes back.')
    const lost = first.servers[1] as ServerView
    const before = await listSpaces(client)
    await first.kill(lost.name)
    const survivors = all.filter(({ name }) => name !== lost.name)
    await untilRepaired(scene, lost, survivors, before)

    narrator.chapter('Every write is there.')
    await load.stop()
    await compareAll(connect, survivors, load, narrator)
  } finally {
    await load.stop()
  }
}

async function makeSpaces(client: Client, servers: readonly ServerView[], narrator: Narrator): Promise<void> {
  for (const name of SPACES) await client.spaces.create(name, { replicas: REPLICATION_FACTOR })
  const spacesPerServer = SPACES.length / servers.length
  const spaces = await untilTrue(client, `each of ${namesOf(servers)} leads ${spacesPerServer} spaces`, (current) =>
    servers.every(({ name }) => ledBy(current, name).length === spacesPerServer),
  )
  narrator.narrate(
    `Each space has a replica on ${namesOf(servers)}, and each server leads ${spacesPerServer} of them:`,
    {
      leads: leaderCountOf(spaces, servers),
    },
  )
  showPlacement(spaces, servers, narrator)
}

async function untilSpread(
  { client, load, narrator }: Scene,
  servers: readonly ServerView[],
  joined: readonly ServerView[],
): Promise<void> {
  const startedMs = performance.now()
  load.longestMs()
  const fairShare = (SPACES.length * REPLICATION_FACTOR) / servers.length
  const spaces = await untilTrue(client, 'replicas and leaders are spread over six servers', (current) =>
    servers.every(
      ({ name }) => ledBy(current, name).length === 1 && Math.abs(replicasOn(current, name).length - fairShare) <= 1,
    ),
  )
  const seconds = secondsSince(startedMs)
  narrator.narrate(
    `${namesOf(joined)} were only given the addresses of the first three. After ${seconds} s replicas have moved to them, and each of the six servers leads one space:`,
    { joined: joined.map(({ name }) => name), seconds: Number(seconds), leads: leaderCountOf(spaces, servers) },
  )
  showPlacement(spaces, servers, narrator)
  reportLoad(load, narrator)
}

async function untilRepaired(
  { client, load, narrator }: Scene,
  lost: ServerView,
  survivors: readonly ServerView[],
  before: readonly SpaceInfo[],
): Promise<void> {
  const startedMs = performance.now()
  load.longestMs()
  const had = replicasOn(before, lost.name)
  const spaces = await untilTrue(client, `the replicas on ${lost.name} are rebuilt`, (current) =>
    current.every(
      ({ replicas }) => replicas.length === REPLICATION_FACTOR && replicas.every(({ name }) => name !== lost.name),
    ),
  )
  const seconds = secondsSince(startedMs)
  narrator.narrate(
    `SIGKILL stops ${lost.name}, which led ${ledBy(before, lost.name).join(' and ')} and had replicas of ${list(had)}. Another server leads at once. The replicas are rebuilt on other servers after 3 s; without --replace-after it would be 10 minutes. After ${seconds} s each space has its ${REPLICATION_FACTOR} replicas:`,
    { killed: lost.name, replicas: had, seconds: Number(seconds) },
  )
  showPlacement(spaces, survivors, narrator)
  reportLoad(load, narrator)
}

async function compareAll(
  connect: Connect,
  servers: readonly ServerView[],
  load: Load,
  narrator: Narrator,
): Promise<void> {
  for (const { name, address } of servers) {
    const missing = await load.missing(connect({ endpoints: [address], timeoutMs: LIMIT_MS }))
    expect(missing.length === 0, `${name} lacks ${missing.length} acknowledged writes, for instance ${missing[0]}`)
  }
  narrator.narrate(
    `Asked one by one, ${namesOf(servers)} answer with all ${load.acknowledged} writes that were acknowledged, whether they have a replica of the space or not.`,
    { acknowledged: load.acknowledged, failed: load.failed },
  )
}

function reportLoad(load: Load, narrator: Narrator): void {
  const slowestMs = Math.round(load.longestMs())
  narrator.narrate(
    `The application has made ${load.acknowledged} writes by now. The slowest one of this step took ${slowestMs} ms.`,
    {
      writes: load.acknowledged,
      slowestMs,
    },
  )
}

/** Polls the spaces other than `default` until no replica is moving and the condition holds. */
async function untilTrue(
  client: Client,
  description: string,
  isTrue: (spaces: readonly SpaceInfo[]) => boolean,
): Promise<readonly SpaceInfo[]> {
  const deadlineMs = performance.now() + LIMIT_MS
  for (;;) {
    const spaces = await listSpaces(client)
    const isSettled = spaces.every(({ replicas }) => replicas.every(({ state }) => state === undefined))
    if (isSettled && isTrue(spaces)) return spaces
    const placement = spaces.map(placementOf).join('; ')
    expect(
      performance.now() < deadlineMs,
      `after ${LIMIT_MS / 1000} s it is still not true that ${description} (${placement})`,
    )
    await pause(POLL_MS)
  }
}

function placementOf({ name, replicas, leader }: SpaceInfo): string {
  const places = replicas.map((replica) =>
    [replica.name, replica.memberId === leader ? 'leader' : replica.state].join(' ').trim(),
  )
  return `${name}: ${places.join(', ')}`
}

const listSpaces = async (client: Client): Promise<readonly SpaceInfo[]> =>
  (await client.spaces.list()).filter(({ name }) => name !== 'default')

function showPlacement(spaces: readonly SpaceInfo[], servers: readonly ServerView[], narrator: Narrator): void {
  const columns = ['', ...spaces.map(({ name }) => name)].map((title) => ({ title, leaveOut: 0 }))
  const rows = servers.map(({ name }) => {
    const cells = spaces.map((space) => {
      if (ledBy([space], name).length > 0) return { text: 'leads', style: 'green' } as const
      return { text: replicasOn([space], name).length > 0 ? 'replica' : '' }
    })
    return { cells: [{ text: name }, ...cells] }
  })
  narrator.show(columns, rows)
}

const replicasOn = (spaces: readonly SpaceInfo[], server: string): readonly string[] =>
  spaces.filter(({ replicas }) => replicas.some(({ name }) => name === server)).map(({ name }) => name)

const ledBy = (spaces: readonly SpaceInfo[], server: string): readonly string[] =>
  spaces
    .filter(({ replicas, leader }) => replicas.some(({ name, memberId }) => name === server && memberId === leader))
    .map(({ name }) => name)

const leaderCountOf = (
  spaces: readonly SpaceInfo[],
  servers: readonly ServerView[],
): Readonly<Record<string, readonly string[]>> =>
  Object.fromEntries(servers.map(({ name }) => [name, ledBy(spaces, name)]))

const list = (words: readonly string[]): string =>
  words.length < 2 ? words.join('') : `${words.slice(0, -1).join(', ')} and ${words.at(-1)}`

const namesOf = (servers: readonly ServerView[]): string => list(servers.map(({ name }) => name))

const secondsSince = (startedMs: number): string => ((performance.now() - startedMs) / 1000).toFixed(1)

/**
 * `skein demo wide`: fills a sharded space beyond any one server's quota. Each claim is verified before it is printed.
 */
import { formatSize } from '../../ops/health/index.ts'
import { retry, words, type Client, type SpaceInfo, type ShardedSpace } from '../../client/index.ts'
import { pause, waitForLeader } from '../cluster/wait-for-leader.ts'
import type { Connect } from '../client-session.ts'
import type { DemoServers } from './demo-servers.ts'
import { expect, type Narrator } from './demo-failover.ts'
import type { ServerView } from '../../ops/node/supervisor/index.ts'

/** Each server's `--quota-bytes`. */
export const QUOTA_BYTES = 4_000_000
/** How much data the demo writes, as a multiple of one server's quota. */
const QUOTAS = 4
const SERVERS = 6
const SPLIT_KEYS = Array.from('cegikmoqsuwy', (letter) => `${letter}/`)
const VALUE_BYTES = 100_000
const WRITERS = 8
const SEARCHED = 'cafe zur'
const LIMIT_MS = 60_000
const POLL_MS = 100

export async function runShardedDemo(
  servers: DemoServers,
  connect: Connect,
  { chapter, narrate }: Narrator,
): Promise<void> {
  const cluster = await servers.begin(SERVERS)
  const addresses = cluster.servers.map(({ address }) => address)
  const client = connect({ endpoints: addresses, timeoutMs: LIMIT_MS })
  const deadlineMs = performance.now() + LIMIT_MS
  const leader = await waitForLeader(client, addresses, () => performance.now() > deadlineMs)
  expect(leader !== undefined, 'the servers have found no leader')
  const users = client.space('users', { kind: 'sharded' })

  chapter(`Six servers form one space of ${SPLIT_KEYS.length + 1} shards.`)
  await client.spaces.createSharded('users', { splits: SPLIT_KEYS })
  const shards = await untilAllHaveLeaders(client)
  const maxReplicas = Math.max(...cluster.servers.map(({ name }) => replicasOn(shards, name).length))
  expect(maxReplicas < shards.length, `one server has a replica of each of the ${shards.length} shards`)
  narrate(
    `Each shard has its own keys, and replicas on three servers. No server has more than ${maxReplicas} of them.`,
    {
      shards: shards.length,
      most: maxReplicas,
    },
  )

  chapter(`The space gets ${QUOTAS} times as much as a space may have on a server.`)
  const written = await fill(users)
  const sizeBytes = written.size * VALUE_BYTES
  expect(sizeBytes >= QUOTAS * QUOTA_BYTES, `only ${sizeBytes} bytes were written`)
  narrate(
    `${written.size} users have ${formatSize(sizeBytes)} together, and the servers were started with --quota-bytes ${QUOTA_BYTES}.`,
    { keys: written.size, sizeBytes, quotaBytes: QUOTA_BYTES },
  )

  chapter('One server is killed.')
  const lost = cluster.servers[1] as ServerView
  await cluster.kill(lost.name)
  const startedMs = performance.now()
  await forEachConcurrently(Array.from(written), async (key) => users.update(key, (value = '') => `2${value.slice(1)}`))
  const seconds = ((performance.now() - startedMs) / 1000).toFixed(1)
  narrate(`Every user was changed after that, in ${seconds} s.`, { killed: lost.name, seconds: Number(seconds) })

  chapter('Every user is there.')
  const found = new Set<string>()
  let before = ''
  for await (const { key, value } of users.scan()) {
    expect(key > before, `the scan has read ${key} after ${before}`)
    expect(value.startsWith('2') && value.length === VALUE_BYTES, `the user ${key} is not as it was written`)
    found.add(key)
    before = key
  }
  expect(found.size === written.size, `${written.size - found.size} users are missing`)
  narrate(`One scan reads all ${found.size} of them, in the order of their keys, from every shard.`, {
    found: found.size,
  })

  chapter('One search covers every shard.')
  const matches = await searchProfiles(users)
  narrate(`"${SEARCHED}" finds the ${matches} users who run a café in Zürich, with one server still down.`, { matches })
}

/** Gives each partition key a profile, and returns how many match. */
async function searchProfiles(users: ShardedSpace): Promise<number> {
  const profiles = users.with<{ readonly bio: string }>({})
  const keys = Array.from('abcdefghijklmnopqrstuvwxyz', (letter) => `${letter}/profile`)
  const expected = keys.filter((_key, at) => at % 5 === 0)
  await forEachConcurrently(keys, async (key) =>
    profiles.put(key, { bio: expected.includes(key) ? 'Runs a café in Zürich' : 'Runs a café in Lisbon' }),
  )
  const byBio = profiles.index([words(['bio'])], { under: 'profile' })
  await byBio.build({ timeoutMs: LIMIT_MS })
  const { entries } = await byBio.where().search(SEARCHED).page()
  const matched = entries.map(({ key }) => key)
  expect(matched.join() === expected.join(), `the search has found ${matched.join()}, not ${expected.join()}`)
  return matched.length
}

/** Retries `act` on retryable errors, to outlast a leader failover, which takes seconds on a busy machine. */
async function withRetries(action: () => Promise<unknown>): Promise<void> {
  const deadlineMs = performance.now() + LIMIT_MS
  await retry(action, {
    policy: 'not-applied',
    givesUp: () => performance.now() > deadlineMs,
    pause: async () => pause(POLL_MS),
  })
}

/** Fills the space to its target size, with keys spread over the partition keys `a/` to `z/`. */
async function fill(users: ShardedSpace): Promise<ReadonlySet<string>> {
  const count = Math.ceil((QUOTAS * QUOTA_BYTES) / VALUE_BYTES)
  const keys = Array.from({ length: count }, (_, n) => `${String.fromCharCode(97 + (n % 26))}/${n}`)
  await forEachConcurrently(keys, async (key) => users.put(key, '1'.repeat(VALUE_BYTES)))
  return new Set(keys)
}

/** Runs `act` for every key, with at most `WRITERS` calls in flight. */
async function forEachConcurrently(keys: readonly string[], action: (key: string) => Promise<unknown>): Promise<void> {
  const pending = [...keys]
  const worker = async (): Promise<void> => {
    for (let key = pending.shift(); key !== undefined; key = pending.shift()) {
      const current = key
      await withRetries(async () => action(current))
    }
  }
  await Promise.all(Array.from({ length: WRITERS }, worker))
}

async function untilAllHaveLeaders(client: Client): Promise<readonly SpaceInfo[]> {
  const deadlineMs = performance.now() + LIMIT_MS
  for (;;) {
    const shards = (await client.spaces.list()).filter(({ shard }) => shard?.of === 'users')
    if (shards.every(({ leader }) => leader !== undefined)) return shards
    expect(performance.now() < deadlineMs, 'a shard has no leader')
    await pause(POLL_MS)
  }
}

const replicasOn = (shards: readonly SpaceInfo[], server: string): readonly SpaceInfo[] =>
  shards.filter(({ replicas }) => replicas.some(({ name }) => name === server))

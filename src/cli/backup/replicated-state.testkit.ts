/** A test cluster with every kind of replicated state, to compare with its restored copy. */
import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { startCluster } from '../../../test/support/cluster.testkit.ts'
import { codecs, type Client } from '../../client/index.ts'
import { toHex } from '../../platform/base/index.ts'
import { ROOT, s3Client, seen, withClient } from './backup-files.testkit.ts'
import { jobsIn } from '../../client/queue/listing.testkit.ts'

type Cluster = { readonly client: Client; readonly endpoint: string; readonly hasHistory?: boolean }
type Item = { set(cluster: Cluster): Promise<unknown>; get(cluster: Cluster): Promise<unknown> }

const RULE = `<LifecycleConfiguration><Rule><ID>drafts</ID><Status>Enabled</Status><Filter><Prefix>drafts/</Prefix></Filter><Expiration><Days>90</Days></Expiration></Rule></LifecycleConfiguration>`

/** All replicated state, except what describes the old servers: members, placement, drains, alarms and sessions. */
function replicatedState(): Readonly<Record<string, Item>> {
  let key = { id: '', secret: '' }
  const s3 = ({ endpoint }: Cluster) => s3Client(endpoint, key)
  const strong = (of: (client: Client) => Client): Item => ({
    async set({ client }) {
      const space = of(client)
      await space.compact((await space.put('a', '1')).revision)
      await space.put('a', '2', { lease: await space.grantLease(3_600, { keepAlive: false }) })
      await space.users.add('ann', 'pa55')
      await space.users.roles.add('reader')
      await space.users.roles.allow('reader', 'read', { prefix: 'a' })
      await space.users.grant('ann', 'reader')
      const queue = space.queue('mails', codecs.text)
      await queue.configure({ keepDone: '7d' })
      await queue.push('later', { delayMs: 3_600_000 })
      await queue.pause()
    },
    async get({ client, hasHistory }) {
      const space = of(client)
      const { kvs, header } = await space.range({ prefix: '' })
      const queue = space.queue('mails', codecs.text)
      return {
        kvs,
        ...(hasHistory === true && {
          revision: header?.revision,
          old: (await space.range({ key: 'a', revision: 2 })).kvs,
          compacted: await space.range({ key: 'a', revision: 1 }).catch(({ code }: { code: string }) => code),
        }),
        leases: await space.leaseHolders(),
        auth: (await space.users.status()).enabled,
        users: [await space.users.list(), await space.users.get('ann'), await space.users.roles.get('reader')],
        queue: [await queue.settings(), await jobsIn(queue, 'delayed')],
      }
    },
  })
  return {
    'spaces, replication factors, leader zones and shard boundaries': {
      async set({ client: { spaces, buckets } }) {
        await spaces.create('orders', { replicas: 5 })
        await spaces.lead('orders', 'east')
        await spaces.create('carts', { kind: 'available', replicas: 2 })
        const [, shard] = await spaces.createSharded('visits', { replicas: 1, splits: ['m'] })
        await spaces.resize(shard?.name ?? '', 4)
        await spaces.lead(shard?.name ?? '', 'east')
        await buckets.create('photos')
        await spaces.resize('.files', 1)
      },
      get: async ({ client }) =>
        (await client.spaces.drain()).spaces
          .filter(({ name }) => name !== 'default')
          .map(({ name, kind, wanted, leadZone, shard }) =>
            [shard?.of ?? name, kind, wanted, leadZone, shard?.from && toHex(shard.from)].join(' '),
          )
          .toSorted(),
    },
    'keys, history, leases, users, roles and queues of default': strong((client) => client),
    'the same of another strong space': strong((client) => client.space('orders')),
    'values and permissions of sharded and available spaces': {
      async set({ client }) {
        await client.space('visits', { kind: 'sharded' }).put('z/1', 'seen')
        await client.space('carts', { kind: 'available' }).counter('items').add(3)
        await client.spaces.allow('visits', 'ann', 'read')
        await client.spaces.allow('carts', 'ann', 'write')
      },
      get: async ({ client }) => [
        (await client.space('visits', { kind: 'sharded' }).get('z/1'))?.value,
        await client.space('carts', { kind: 'available' }).counter('items').get(),
        await client.spaces.users('visits'),
        await client.spaces.users('carts'),
      ],
    },
    'access keys': {
      async set({ client }) {
        key = await client.accessKeys.create({ user: 'ann' })
      },
      get: async ({ client }) => client.accessKeys.list(),
    },
    'bucket permissions, versioning, lifecycle rules and objects': {
      async set(cluster) {
        const { buckets } = cluster.client
        await buckets.allow('photos', 'ann', 'readwrite')
        await buckets.keepVersions('photos', { days: 30 })
        for (const body of ['first', 'second'])
          assert.equal((await s3(cluster)('PUT', '/photos/cat', { body })).status, 200)
        key = await cluster.client.accessKeys.create()
        const put = await s3(cluster)('PUT', '/photos?lifecycle', { body: RULE })
        assert.equal(put.status, 200, put.body)
      },
      get: async (cluster) => [
        await cluster.client.buckets.users('photos'),
        await cluster.client.buckets.versions('photos'),
        (await s3(cluster)('GET', '/photos?lifecycle')).body,
        (await s3(cluster)('GET', '/photos?versions')).body,
        await seen(s3(cluster), 'photos'),
      ],
    },
  }
}

export type FilledCluster = {
  readonly endpoint: string
  /** Reads the state of the cluster at an endpoint. */
  readonly read: (endpoint: string, hasHistory?: boolean) => Promise<unknown>
  readonly before: unknown
  /** Also what only `--keep-revisions` restores. */
  readonly beforeWithHistory: unknown
}

export async function startFilledCluster(t: TestContext): Promise<FilledCluster> {
  const old = await startCluster(1, { bcryptCost: 4, zone: 'east' })
  t.after(async () => old.close())
  await withClient(old.endpoints, async ({ users }) => {
    await users.add(ROOT.username, ROOT.password)
    await users.grant('root', 'root')
    await users.enable()
  })
  const items = Object.entries(replicatedState())
  const read = async (endpoint: string, hasHistory = false): Promise<unknown> =>
    withClient(
      [endpoint],
      async (client) => {
        const state: Record<string, unknown> = {}
        for (const [name, item] of items) state[name] = await item.get({ client, endpoint, hasHistory })
        return state
      },
      ROOT,
    )
  const [endpoint = ''] = old.endpoints
  await withClient(
    old.endpoints,
    async (client) => {
      for (const [, item] of items) await item.set({ client, endpoint })
    },
    ROOT,
  )
  return { endpoint, read, before: await read(endpoint), beforeWithHistory: await read(endpoint, true) }
}

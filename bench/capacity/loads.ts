/** The loads of a capacity run: how each is written, verified, browsed and deleted. */
import assert from 'node:assert/strict'
import { codecs, Skein, type Client } from '../../src/index.ts'
import { run } from '../cleanup.ts'
import { SKEIN } from '../cluster.ts'
import { BUCKET, connectS3 } from '../objects/s3.ts'
import { inParallel, pause } from '../operations/row.ts'
import type { ProbeTargets } from './probe.ts'

const [KIB, GIB] = [2 ** 10, 2 ** 30]

export type Target = { readonly client: Client; readonly endpoints: readonly string[] }

export type LoadContext = Target & {
  readonly count: number
  /** The servers that never stop. */
  readonly stable: readonly string[]
  /** Repeats an idempotent request, so that one refusal misses an aim without wasting the run. */
  readonly insist: (request: () => Promise<unknown>) => Promise<void>
}

export type OpenLoad = {
  readonly probed?: Omit<ProbeTargets, 'endpoints'>
  /** Writes the items from `from` up to `to`. */
  write(from: number, to: number): Promise<void>
  /** Whether writes have become costlier by design, so that later ones are compared with the next. */
  isSpilling?(): Promise<boolean>
  /** Lists everything, and rejects if anything is missing. */
  list(target: Target): Promise<void>
  /** Makes the requests of the console's view. */
  browse(): Promise<unknown>
  delete(): Promise<void>
  close?(): void
}

export type Load = {
  readonly name: string
  readonly count: number
  /** Estimates for one replica at the whole size. */
  readonly diskBytes: number
  readonly inodes: number
  /** The quota that decides when objects spill or shards split. */
  readonly quotaFlag?: string
  /** Leases expire in a restored cluster, so there is nothing to compare. */
  readonly isEphemeral?: boolean
  open(context: LoadContext): Promise<OpenLoad>
}

/** For the reads that walk a whole range: counts, and scans over the tombstones of an emptied shard. */
const LINEAR_READ = { timeoutMs: 60_000 } as const

const padded = (n: number): string => String(n).padStart(9, '0')

/** The number of objects whose content is compared. */
const SAMPLED_OBJECTS = 1_000

async function openObjects(sizeBytes: number, context: LoadContext): Promise<OpenLoad> {
  const { client, endpoints, stable, count, insist } = context
  await client.buckets.create(BUCKET)
  const signer = await client.accessKeys.create()
  const s3 = connectS3({ endpoints, signer })
  const contentOf = (n: number): Buffer => Buffer.alloc(sizeBytes, padded(n))
  const prefix = 'load/'
  return {
    probed: { s3: { endpoints: stable, signer } },
    write: async (from, to) =>
      inParallel(to - from, 32, async (i) =>
        insist(async () => s3.put(prefix + padded(from + i), contentOf(from + i))),
      ),
    isSpilling: async () => (await client.buckets.quota()).inlineBytes < sizeBytes,
    async list(target) {
      let listed = 0
      for (let after: string | undefined = ''; after !== undefined;) {
        const page = await target.client.buckets.listObjects(BUCKET, { prefix, after })
        for (const entry of page.entries)
          assert.deepEqual([entry.key, entry.sizeBytes], [prefix + padded(listed++), sizeBytes])
        after = page.next
      }
      assert.equal(listed, count)
      const reader = connectS3({ endpoints: target.endpoints, signer: await target.client.accessKeys.create() })
      const samples = Math.min(count, SAMPLED_OBJECTS)
      await inParallel(samples, 8, async (i) => {
        const n = Math.floor((i * count) / samples)
        assert.ok((await reader.read(prefix + padded(n))).equals(contentOf(n)), `the object ${n} differs`)
      }).finally(reader.close)
    },
    browse: async () =>
      Promise.all([
        client.buckets.list(),
        client.buckets.quota(),
        client.buckets.size(BUCKET, { quick: true }),
        client.buckets.listObjects(BUCKET, { prefix, limit: 100 }),
      ]),
    async delete() {
      const words = ['object', 'delete', `${BUCKET}/${prefix}`, '--recursive', '--json', '--endpoints', stable.join()]
      await run(process.execPath, [SKEIN, ...words])
      assert.equal((await client.buckets.size(BUCKET, { prefix })).files, 0)
    },
    close: s3.close,
  }
}

const SHARDED_SPACE = 'users'
const KEYS_PER_PARTITION = 100
/** With its key, a ten-millionth of 4 GiB. */
const VALUE_BYTES = 410

async function openSharded({ client, count, insist }: LoadContext): Promise<OpenLoad> {
  await client.spaces.createSharded(SHARDED_SPACE)
  const space = client.space(SHARDED_SPACE, { kind: 'sharded' })
  // An odd multiplier permutes the numbers, so that writes land all over the keyspace.
  const partitionKeyOf = (partition: number): string =>
    `k${(Math.imul(partition, 0x9e_37_79_b1) >>> 0).toString(16).padStart(8, '0')}/`
  const valueOf = (key: string): string => key.padEnd(VALUE_BYTES, 'v')
  const partitionsBefore = (n: number): number => Math.ceil(n / KEYS_PER_PARTITION)
  const writePartition = async (partition: number): Promise<void> => {
    const first = partition * KEYS_PER_PARTITION
    const length = Math.min(KEYS_PER_PARTITION, count - first)
    const keys = Array.from({ length }, (_, i) => partitionKeyOf(partition) + padded(first + i))
    const puts = keys.map((key) => space.op.put(key, valueOf(key)))
    await insist(async () =>
      space
        .txn()
        .do(...puts)
        .commit(),
    )
  }
  return {
    probed: { shardedSpace: SHARDED_SPACE },
    async write(from, to) {
      const first = partitionsBefore(from)
      await inParallel(partitionsBefore(to) - first, 8, async (i) => writePartition(first + i))
    },
    async list(target) {
      let listed = 0
      for await (const { key, value } of target.client
        .space(SHARDED_SPACE, { kind: 'sharded' })
        .scan({ prefix: 'k' })) {
        assert.equal(value, valueOf(key))
        listed++
      }
      assert.equal(listed, count)
    },
    browse: async () => space.scan({ prefix: '', limit: 100 }).all(),
    async delete() {
      await inParallel(partitionsBefore(count), 8, async (partition) =>
        insist(async () => space.deleteRange({ prefix: partitionKeyOf(partition) })),
      )
      assert.deepEqual(await space.scan({ prefix: 'k', limit: 1, ...LINEAR_READ }).all(), [])
    },
  }
}

const QUEUE = 'jobs'
const JOBS_PER_PUSH = 50
const DAY_MS = 86_400_000

async function openQueue({ client, count, insist }: LoadContext): Promise<OpenLoad> {
  const queue = client.queue(QUEUE, codecs.text)
  const [delayed, dead] = [Math.ceil(count / 10), Math.floor(count / 10)]
  type Options = Parameters<typeof queue.push>[1]
  // Ids make a repeated push idempotent.
  const push = async (from: number, to: number, optionsOf: (n: number) => Options): Promise<void> =>
    inParallel(Math.ceil((to - from) / JOBS_PER_PUSH), 8, async (batch) => {
      const first = from + batch * JOBS_PER_PUSH
      const values = Array.from({ length: Math.min(JOBS_PER_PUSH, to - first) }, (_, i) => padded(first + i).repeat(11))
      await insist(async () => queue.pushMany(values, { each: (_, i) => optionsOf(first + i) }))
    })
  await push(0, dead, (n) => ({ id: `dead-${padded(n)}`, attempts: 1 }))
  const worker = queue.work(async () => Promise.reject(new Error('poison')), { concurrency: 64, onError() {} })
  while ((await queue.counts()).dead < dead) await pause(500)
  await worker.stop()
  return {
    write: async (from, to) =>
      push(from, to, (n) => ({ id: padded(n), attempts: 5, backoffMs: 500, ...(n % 10 === 0 && { delayMs: DAY_MS }) })),
    async list(target) {
      const listed = target.client.queue(QUEUE, codecs.text)
      assert.deepEqual(await listed.counts(LINEAR_READ), { waiting: count - delayed, active: 0, delayed, dead })
      assert.equal((await idsOf(listed.list({ state: 'delayed' }))).length, delayed)
      const deadIds = (await idsOf(listed.list({ state: 'dead' }))).toSorted()
      assert.deepEqual(
        deadIds,
        Array.from({ length: dead }, (_, n) => `dead-${padded(n)}`),
      )
    },
    browse: async () =>
      Promise.all([
        client.queues(),
        queue.counts(),
        queue.waitingSince(),
        idsOf(queue.list({ state: 'delayed', limit: 100 })),
      ]),
    async delete() {
      await queue.purge()
      await inParallel(dead, 64, async (n) => insist(async () => queue.dead.delete(`dead-${padded(n)}`)))
      assert.deepEqual(await queue.counts(LINEAR_READ), { waiting: 0, active: 0, delayed: 0, dead: 0 })
    },
  }
}

const LEASE_SECONDS = 10
const EVENT_WAIT_MS = 30_000

async function openClients({ client, endpoints, count, insist }: LoadContext): Promise<OpenLoad> {
  const all: { readonly client: Client; readonly lease: Awaited<ReturnType<Client['grantLease']>> }[] = []
  const notified = new Set<number>()
  const errors: unknown[] = []
  const connect = async (n: number): Promise<void> => {
    const own = Skein.connect({ endpoints: [...endpoints] })
    const lease = await own.grantLease(LEASE_SECONDS)
    all.push({ client: own, lease })
    await own.put(`present/${padded(n)}`, '', { lease })
    const watch = own.watch({ prefix: `inbox/${padded(n)}` })
    await watch.started
    const receive = async (): Promise<void> => {
      for await (const { events } of watch) if (events.length > 0) notified.add(n)
    }
    receive().catch((error: unknown) => errors.push(error))
  }
  return Promise.resolve({
    write: async (from, to) => inParallel(to - from, 50, async (i) => connect(from + i)),
    async list() {
      assert.equal(all.filter(({ lease }) => lease.signal.aborted).length, 0, 'leases were lost')
      assert.equal((await client.scan({ prefix: 'present/' }).all()).length, count)
      await inParallel(count, 50, async (n) => insist(async () => client.put(`inbox/${padded(n)}`, '')))
      const endMs = performance.now() + EVENT_WAIT_MS
      while (notified.size < count && performance.now() < endMs) await pause(50)
      assert.deepEqual({ notified: notified.size, errors }, { notified: count, errors: [] })
    },
    browse: async () => Promise.all([client.leases(), client.scan({ prefix: '', limit: 100 }).all()]),
    async delete() {
      await inParallel(count, 50, async (n) => all[n]?.lease.revoke())
      assert.deepEqual(await client.scan({ prefix: 'present/', limit: 1 }).all(), [])
    },
    close() {
      for (const each of all) each.client.close()
    },
  })
}

/** A blob is a file, and its checksum takes one more block of 4 KiB. */
const objects = (count: number, kib: number): Load => ({
  name: `objects-${kib}k`,
  count,
  diskBytes: count * (kib + 4) * KIB + 2 * GIB,
  inodes: count,
  quotaFlag: '--object-quota-bytes',
  open: async (context) => openObjects(kib * KIB, context),
})

export const LOADS: readonly Load[] = [
  objects(1_000_000, 4),
  objects(100_000, 64),
  { name: 'sharded', count: 10_000_000, diskBytes: 10 * GIB, inodes: 0, quotaFlag: '--quota-bytes', open: openSharded },
  { name: 'queue', count: 1_000_000, diskBytes: 2 * GIB, inodes: 0, open: openQueue },
  { name: 'clients', count: 5_000, diskBytes: 0, inodes: 0, isEphemeral: true, open: openClients },
]

async function idsOf(jobs: AsyncIterable<{ readonly id: string }>): Promise<readonly string[]> {
  const ids: string[] = []
  for await (const { id } of jobs) ids.push(id)
  return ids
}

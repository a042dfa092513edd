/** The features by which an application can fill a disk, each with what it does when it is told to delete data. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { SkeinError, type Client, type Lease } from '../../src/index.ts'
import type { Dice } from '../../src/platform/base/cases.testkit.ts'
import { until } from './tmpfs.testkit.ts'

export type Filler = {
  /** Runs at every start, also on a full disk. */
  readonly setUp?: (client: Client) => Promise<unknown>
  /** Writes a batch of at most 100 kB. */
  readonly write: (client: Client, batch: number) => Promise<unknown>
  /** Resolves once the data is gone. It is called again after a restart. */
  readonly free: (client: Client, signal: AbortSignal) => Promise<void>
}

const BATCH_BYTES = 100_000

/** Tiny, sharing a page well and badly, about to need a page of their own, and large. */
const valueBytesOf = (dice: Dice): number => dice.pick(10, 300, 1_000, 1_240, 1_900, 5_000, 100_000)

function keysOf(batch: number, valueBytes: number, isScattered: boolean): readonly string[] {
  const count = Math.min(100, Math.ceil(BATCH_BYTES / valueBytes))
  return Array.from({ length: count }, (_, i) => {
    const id = String(batch * count + i).padStart(32, '0')
    return isScattered ? createHash('md5').update(id).digest('hex') : id
  })
}

/** Tries one delete, and follows the advice of each refusal. */
async function deletePrefix(client: Client, prefix: string): Promise<void> {
  for (let limit: number | undefined; (await client.range({ prefix, limit: 1, keysOnly: true })).kvs.length > 0;) {
    const page = limit === undefined ? undefined : await client.range({ prefix, limit: limit + 1, keysOnly: true })
    const rangeEnd = limit === undefined ? undefined : page?.kvs[limit]?.key
    try {
      await client.deleteRange(rangeEnd === undefined ? { prefix } : { key: prefix, rangeEnd })
      limit = undefined
    } catch (error) {
      if (!(error instanceof SkeinError) || error.details['maxKeys'] === undefined) throw error
      limit = Number(error.details['maxKeys'])
      assert.ok(limit > 0, error.message)
    }
  }
}

function records(dice: Dice): Filler {
  const [valueBytes, isScattered, isIndexed] = [valueBytesOf(dice), dice.chance(0.5), dice.chance(0.3)]
  const space = dice.pick('default', 'orders')
  const spaceOf = (client: Client): Client => (space === 'default' ? client : client.space(space))
  const viewOf = (client: Client) => spaceOf(client).with<{ id: string; text: string }>({ prefix: 'records/' })
  return {
    async setUp(client) {
      if (space !== 'default') await client.spaces.create(space, { ifNotExists: true })
      if (isIndexed) await viewOf(client).index(['id']).build()
    },
    async write(client, batch) {
      const put = (id: string) => viewOf(client).op.put(id, { id: id.slice(-6), text: 'x'.repeat(valueBytes) })
      return spaceOf(client)
        .txn()
        .do(...keysOf(batch, valueBytes, isScattered).map(put))
        .commit()
    },
    free: async (client) => deletePrefix(spaceOf(client), 'records/'),
  }
}

/** The keys of one lease, which expire together once their client stops renewing it. */
function cache(dice: Dice): Filler {
  const [valueBytes, isScattered] = [dice.pick(10, 1_240), dice.chance(0.5)]
  let granting: Promise<Lease> | undefined
  return {
    async write(client, batch) {
      const lease = await (granting ??= client.grantLease(8))
      const put = (id: string) => client.with({ prefix: 'cache/' }).op.put(id, 'x'.repeat(valueBytes), { lease })
      return client
        .txn()
        .do(...keysOf(batch, valueBytes, isScattered).map(put))
        .commit()
    },
    async free(client) {
      ;(await granting)?.stopKeepAlive()
      await until(
        'the cache expires',
        async () => (await client.range({ prefix: 'cache/', limit: 1 })).kvs.length === 0,
      )
    },
  }
}

function backlog(dice: Dice): Filler {
  const valueBytes = dice.pick(25_000, 100_000)
  const work = dice.pick('steps', 'results', 'follow-ups', 'retries', 'purge')
  const options = work === 'results' ? ({ keepResult: '1h' } as const) : { attempts: 5, backoffMs: 10 }
  return {
    async setUp(client) {
      await client.queue('mails').configure({ keepDead: '1d' })
      await client.queue('mails').schedules.set('digest', '0 3 1 1 *', '')
    },
    write: async (client) =>
      client.queue('mails').pushMany(
        Array.from({ length: BATCH_BYTES / valueBytes }, () => 'x'.repeat(valueBytes)),
        options,
      ),
    async free(client, signal) {
      const queue = client.queue<string>('mails')
      if (work === 'purge') {
        await queue.purge()
        return
      }
      const worker = queue.work(
        async (job) => {
          if (work === 'steps') await job.step('send', async () => job.value.length)
          if (work === 'retries' && job.attempt === 1) throw new Error('not yet')
          return work === 'follow-ups' ? client.queue('receipts').op.push(job.id) : 'sent'
        },
        { concurrency: 8, signal, onError: () => undefined },
      )
      try {
        await until(`the backlog with ${work} drains`, async () => {
          const { waiting, active, delayed, dead } = await queue.counts()
          assert.equal(dead, 0)
          return waiting + active + delayed === 0
        })
      } finally {
        await worker.stop()
      }
    },
  }
}

function registers(): Filler {
  const cartsOf = (client: Client) => client.space('carts', { kind: 'available' })
  let count = 0
  return {
    setUp: async (client) => client.spaces.create('carts', { kind: 'available', ifNotExists: true }),
    write: async (client) => cartsOf(client).register(`cart-${count++}`).put('x'.repeat(BATCH_BYTES)),
    async free(client) {
      for (; count > 0; count--)
        await cartsOf(client)
          .register(`cart-${count - 1}`)
          .delete()
    },
  }
}

/** Only adds history, which the server must free by itself. */
const overwrites = (): Filler => ({
  setUp: async (client) => client.buckets.create('documents'),
  write: async (client) => client.put('latest', new Uint8Array(BATCH_BYTES)),
  free: async () => undefined,
})

/** One feature that certainly fills the disk, and perhaps others beside it. */
export function chooseFillers(dice: Dice): readonly Filler[] {
  const growing = [records, backlog, cache] as const
  const first = growing[dice.seed % growing.length] ?? records
  const others = dice.subset([...growing, registers, overwrites], 0.3).filter((make) => make !== first)
  return [first, ...others].map((make) => make(dice))
}

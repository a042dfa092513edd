/** Counts the reads of a server's engine, to show that inspecting a queue does not grow with its backlog. */
import assert from 'node:assert/strict'
import { codecs, type JobQueue } from '../../src/client/index.ts'
import { numbers, queueOf } from '../../src/client/queue/workers.testkit.ts'
import { clusterTest } from '../../src/client/simulated.testkit.ts'
import { OrderedMap, type MapCursor } from '../../src/storage/engine/ordered-map.ts'
import { queueView } from '../../src/client/queue/key-layout.ts'

/** The lookups and cursor steps of all memory engines during `work`. */
async function readsOf(work: () => Promise<unknown>): Promise<number> {
  const map = OrderedMap.prototype
  const original = Object.getOwnPropertyDescriptors(map)
  let reads = 0
  map.get = function (key): unknown {
    reads++
    return original.get.value?.call(this, key)
  }
  map.cursor = function (...range): MapCursor<unknown> {
    const cursor = original.cursor.value?.call(this, ...range) ?? assert.fail()
    const next = cursor.next.bind(cursor)
    return Object.assign(cursor, { next: () => ++reads > 0 && next() })
  }
  await work().finally(() => Object.defineProperties(map, original))
  return reads
}

async function fill(queue: JobQueue<string>, count: number): Promise<void> {
  for (const options of [{}, { priority: -300 }, { group: 'g' }, { delayMs: 3_600_000 }])
    await queue.pushMany(numbers(count), options)
}

clusterTest(
  'a page of jobs costs the same in a larger backlog',
  async ({ clients: [client] }) => {
    const queue = queueOf(client)
    await queue.configure({ batched: true })
    const page = async (state: 'waiting' | 'delayed'): Promise<void> => {
      let count = 0
      for await (const job of queue.list({ state, limit: 64 })) count += Number(job.state === state)
      assert.equal(count, 64)
    }
    const costs = async (): Promise<readonly number[]> => {
      // The first listing builds the index.
      await page('waiting')
      return [await readsOf(async () => page('waiting')), await readsOf(async () => page('delayed'))]
    }
    await fill(queue, 70)
    const small = await costs()
    await fill(queue, 630)
    const large = await costs()
    for (const [i, reads] of small.entries())
      assert.ok(reads > 64 && (large[i] ?? Infinity) < 1.2 * reads, `${small.join()} reads, then ${large.join()}`)
  },
  { engine: 'memory' },
)

clusterTest(
  'the list of queues costs the same in a larger backlog',
  async ({ clients: [client] }) => {
    await queueOf(client).push('')
    const about = queueView(client, { codec: codecs.text, prefix: 'q/about/' })
    const costAfterAdding = async (prefix: string): Promise<number> => {
      await client.writeMany(numbers(1_400).map((id) => about.op.put(prefix + id, '')))
      return readsOf(async () => assert.deepEqual(await client.queues(), ['q']))
    }
    const [small, large] = [await costAfterAdding('a'), await costAfterAdding('b')]
    assert.ok(small > 0 && small < 100 && large <= small, `${small} reads, then ${large}`)
  },
  { engine: 'memory' },
)

clusterTest('a queue is found behind many keys that only look like those of another', async ({ clients: [client] }) => {
  const pages = client.with({ codec: codecs.text, prefix: 'site/about/' })
  await client.writeMany(numbers(1_500).map((name) => pages.op.put(name, '')))
  for (const name of ['site/about/z', 'z']) await client.queue(name).push('')
  assert.deepEqual(await client.queues(), ['site/about/z', 'z'])
})

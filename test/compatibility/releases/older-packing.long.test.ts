/** What a client of 0.7.0 does with a queue that is packed automatically, as docs/releases/mixed-versions.md describes it. */
import assert from 'node:assert/strict'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { codecs, Skein, type Client, type JobQueue } from '../../../src/index.ts'
import { startCluster } from '../../support/cluster.testkit.ts'
import { pause } from '../../support/processes.testkit.ts'
import { buildOlder, missing, RELEASES } from './older.testkit.ts'

const { commit } = RELEASES.find(({ version }) => version === '0.7.0') ?? assert.fail()

type Sides = {
  readonly current: JobQueue<string>
  readonly older: JobQueue<string>
  readonly client: Client
  readonly prefix: string
}

const numbers = (length: number): readonly string[] => Array.from({ length }, (_, i) => String(i))

const CASES: Readonly<Record<string, (sides: Sides) => Promise<void>>> = {
  async 'counts, cancels and runs packed jobs with their options'({ current, older, client, prefix }) {
    const ids = await current.pushMany(['a', 'b', 'c'], { attempts: 2, backoffMs: 0 })
    await older.push('d')
    assert.equal((await client.range({ prefix: `${prefix}jobs/`, countOnly: true })).count, 0)
    assert.deepEqual([await older.size(), await older.cancel(ids[1] ?? '')], [4, true])
    await client
      .txn()
      .do(older.op.push('again', { id: ids[0] ?? '' }))
      .commit()
    assert.equal(await older.size(), 3, 'a push with the id of a packed job is a duplicate')
    const runs: string[] = []
    for (let job = await older.tryTake(); job !== undefined; job = await older.tryTake()) {
      runs.push(`${job.value} ${job.attempt}/${job.maxAttempts}`)
      await (job.value === 'a' ? job.fail('no') : job.complete())
    }
    assert.deepEqual(runs.toSorted(), ['a 1/2', 'a 2/2', 'c 1/2', 'd 1/10'])
    assert.deepEqual(await current.counts(), { waiting: 0, active: 0, delayed: 0, dead: 1 })
  },

  async 'holds no more jobs than in an ordinary queue'({ current, older }) {
    await current.pushMany(numbers(200))
    const byToken = new Map<number, number>()
    const worker = older.work(async ({ token }) => void byToken.set(token, (byToken.get(token) ?? 0) + 1))
    while ((await current.size()) > 0) await pause(20)
    await worker.stop()
    assert.ok(Math.max(...byToken.values()) <= 5, [...byToken.values()].join())
  },

  async 'can choose either value of batched'({ current, older }) {
    await older.configure({ batched: true })
    assert.equal((await current.settings()).batched, true)
    await older.configure({ batched: false })
    await current.tryTake()
    assert.equal((await current.settings()).batched, false)
  },

  async 'undoes plain jobs, and is refused where it would drop options'({ current, client, prefix }) {
    for (const options of [{}, { attempts: 2 }]) {
      await current.push('job', options)
      const { newestRevision: revision } = await client.historyBounds()
      await (await current.take()).complete()
      const undone = client.undo({ prefix, revision })
      if ('attempts' in options) await assert.rejects(undone, /without their retry options/)
      else await undone.then(async () => (await current.take()).complete())
    }
    assert.equal(await current.size(), 0)
  },
}

test('a client of 0.7.0 beside automatic packing', { skip: missing(commit) }, async (t) => {
  const program = buildOlder(commit)
  const library = (await import(pathToFileURL(join(dirname(program), '..', 'index.js')).href)) as {
    readonly Skein: typeof Skein
  }
  const cluster = await startCluster(1)
  t.after(() => cluster.close())
  const endpoints = cluster.servers.map(({ address }) => address)
  const [today, client] = [Skein.connect({ endpoints }), library.Skein.connect({ endpoints })]
  t.after(() => [today, client].forEach((one) => one.close()))
  for (const [i, [name, run]] of Object.entries(CASES).entries())
    await t.test(name, async () => {
      const current = today.queue(`q${i}`, codecs.text)
      // A new cluster needs a moment to reach its feature level.
      while ((await today.get(`q${i}/settings`)) === undefined) await current.tryTake().then(async () => pause(20))
      await run({ current, older: client.queue(`q${i}`, codecs.text), client, prefix: `q${i}/` })
    })
})

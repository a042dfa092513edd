/** The document pipeline of `examples/fan-out.ts` in the simulator, with crashing workers and three skipped days. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { approve, startWorkers, type Translate } from '../../examples/fan-out.ts'
import { Skein } from 'skein'
import { lab, type Scene } from 'skein/lab'

const DAY_MS = 86_400_000
/** Each document has an account of its name. */
const DOCUMENTS = {
  early: { cents: 100, pages: ['a', 'b'] },
  late: { cents: 100, pages: ['c', 'd', 'e', 'f', 'g', 'h'] },
  ignored: { cents: 100, pages: ['i'] },
  unreadable: { cents: 100, pages: ['j', '?', 'k'] },
  poor: { cents: 7, pages: ['l', 'm'] },
}
const IDS = Object.keys(DOCUMENTS)
/** The worker crashes within a few milliseconds of these calls to the translator. */
const FATAL_CALLS = [3, 17, 23]

async function scenario(world: Scene): Promise<void> {
  const { endpoints } = await world.cluster(1)
  const client = Skein.connect({ endpoints })
  const documents = client.queue<unknown, string>('documents')
  const balances = client.with<number>({ prefix: 'balances/' })
  const drafts = client.with<string>({ prefix: 'drafts/' })
  const calls: { readonly text: string; readonly key: string }[] = []
  const translate: Translate = async (text, key) => {
    const isFirst = calls.every((call) => call.text !== text)
    calls.push({ text, key })
    if (isFirst || text === '?') throw new Error(isFirst ? 'busy' : 'illegible')
    return text.toUpperCase()
  }
  for (const [id, { cents, pages }] of Object.entries(DOCUMENTS)) {
    await balances.put(id, cents)
    await documents.push({ account: id, text: pages.join('\f') }, { id, keepResult: '7d' })
  }
  await approve(client, 'early', 'ann')
  const worker = world.process('worker', () => void startWorkers(Skein.connect({ endpoints }), translate))
  for (const fatal of FATAL_CALLS) {
    while (calls.length < fatal) await world.sleep(1 + 5 * Math.random())
    worker.crash()
    worker.restart()
  }

  await world.skip(2 * DAY_MS)
  assert.deepEqual(await documents.counts(), { waiting: 0, active: 0, delayed: 2, dead: 0 })
  await approve(client, 'late', 'bob')
  await documents.result('late', { timeoutMs: 5_000 })
  assert.equal((await drafts.get('ignored'))?.value, 'I')
  await world.skip(1.1 * DAY_MS)

  const results = await Promise.all(IDS.map(async (id) => documents.result(id, { timeoutMs: 5_000 })))
  assert.match(
    results.join('\n'),
    /^approved by ann\napproved by bob\nexpired\nfailed: .*illegible\nfailed: .*out of credit$/,
  )
  assert.deepEqual(await Promise.all(IDS.map(async (id) => (await balances.get(id))?.value)), [90, 70, 95, 100, 7])
  assert.deepEqual(
    (await drafts.scan().all()).map(({ value }) => value),
    ['A\fB', 'C\fD\fE\fF\fG\fH'],
  )
  for (const one of calls) for (const other of calls) assert.equal(one.key === other.key, one.text === other.text)
}

test('each page is debited once, and each document is approved, expires or is refunded', async (t) => {
  t.mock.method(console, 'log', () => undefined)
  await lab.simulate(scenario, { seeds: 3 })
})

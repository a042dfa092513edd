/** Every function that Skein takes runs in the `AsyncLocalStorage` context of the call that passed it. */
import assert from 'node:assert/strict'
import { AsyncLocalStorage } from 'node:async_hooks'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { openEdge } from '../../src/edge.ts'
import { sessionStore, Skein, type Job, type WorkOptions } from '../../src/index.ts'

const TENANTS = ['a', 'b', 'c']
const tenant = new AsyncLocalStorage<string>()
const directory = mkdtempSync(join(tmpdir(), 'skein-contexts-'))
const ofEvents = new Set<string | undefined>()
const server = await tenant.run('start', async () =>
  Skein.start({ dataDirectory: join(directory, 'server') }, () => void ofEvents.add(tenant.getStore())),
)
await server.ready({ featureLevel: true })
const { client } = server
const data = client.with<number>({ prefix: 'data/' })

after(async () => {
  await server.stop()
  tenant.disable()
  rmSync(directory, { recursive: true })
})

/** `see` notes the current tenant, and `seen` resolves once it has. */
type Probe = { readonly name: string; readonly see: () => undefined; readonly seen: Promise<void> }

/** The tenants call at once, so that they share timers, locks and requests. */
async function contextsOf(call: (probe: Probe) => unknown): Promise<readonly string[]> {
  const asTenant = async (name: string): Promise<string> => {
    const stores = new Set<string | undefined>()
    let onSeen: () => void
    const seen = new Promise<void>((resolve) => (onSeen = resolve))
    await call({ name, seen, see: () => void [stores.add(tenant.getStore()), onSeen()] })
    await seen
    return Array.from(stores, String).join()
  }
  return Promise.all(TENANTS.map(async (name) => tenant.run(name, asTenant, name)))
}

async function work({ name, seen }: Probe, handle: () => unknown, options?: WorkOptions): Promise<void> {
  const queue = client.queue(`jobs-${name}`)
  const worker = queue.work(async () => handle(), options)
  await tenant.run('producer', async () => queue.push(1, { attempts: 1 }))
  await seen
  await worker.stop()
}

async function offline({ name, seen }: Probe, onToken: () => void, subscriber: () => void): Promise<void> {
  // Without a token, it sends nothing.
  const token = async (): Promise<string> => new Promise(onToken)
  const options = { url: 'http://127.0.0.1/', person: name, keep: ['notes/'], directory: join(directory, name) }
  const edge = await openEdge({ ...options, token })
  edge.subscribe(subscriber)
  tenant.run('writer', () => edge.register('notes/title').put('Oslo'))
  await seen
  await edge.close()
}

const nothing = (): void => undefined

const CALLS: Readonly<Record<string, (probe: Probe) => unknown>> = {
  transact: async ({ see }) =>
    client.transact(async (tx) => tx.do(data.op.put('hot', see() ?? (await tx.get(data, 'hot')) ?? 0))),
  update: async ({ see }) => data.update('hot', () => see() ?? 1),
  'a handler': async (probe) => work(probe, probe.see),
  'a worker’s onEvent': async (probe) => work(probe, nothing, { onEvent: probe.see }),
  'a worker’s onError': async (probe) => work(probe, () => assert.fail(), { onError: probe.see }),
  'pushMany’s each': async ({ see }) => client.queue('idle').pushMany([1], { each: see }),
  async 'follow’s onError'({ name, see, seen }) {
    const following = data.follow(name, { onError: see })
    await following.ready
    await tenant.run('writer', async () => client.put(`data/${name}`, '{'))
    await seen
    following.close()
  },
  async 'undo’s onKey'({ name, see }) {
    const { revision } = await client.put(name, 'old')
    await client.put(name, 'new')
    await client.undo({ key: name, revision, onKey: see })
  },
  'a session store’s callback': ({ name, see }) => sessionStore(Object, client).get(name, see),
  setUp: async ({ see }) => server.setUp(see),
  'an offline client’s token': async (probe) => offline(probe, probe.see, nothing),
  'an offline client’s subscriber': async (probe) => offline(probe, nothing, probe.see),
}

for (const [what, call] of Object.entries(CALLS))
  test(`${what} has its caller’s context`, async () => assert.deepEqual(await contextsOf(call), TENANTS))

const STEPS: Readonly<Record<string, (job: Job<unknown>, probe: Probe) => unknown>> = {
  'a step': async (job, { name, see }) => job.step(name, see),
  'step.transact': async (job, { name, see }) => job.step(name, async (step) => step.transact(see)),
  'a branch': async (job, { name, see }) => job.all(name, [async () => job.step(`in ${name}`, see)]),
  'a clean-up': async (job, { see }) => tenant.run('other', job.defer(see)),
  'a check': async (job, { name, see }) => job.waitFor(name, () => see() ?? 1, { timeout: '1d' }),
  'a map’s each': (job, { name, see }) =>
    void job.map(name, client.queue('idle'), [1], { each: () => see() ?? {} }).then(nothing),
}

test('a step has its caller’s context', async (t) => {
  for (const [what, call] of Object.entries(STEPS)) {
    const queue = client.queue(what)
    const worker = queue.work(async (job) => contextsOf((probe) => call(job, probe)))
    t.after(async () => worker.stop())
    assert.deepEqual(await queue.result(await queue.push(1, { keepResult: '1h' })), TENANTS, what)
  }
})

test('a job does not see the store that an earlier one has entered', async (t) => {
  const queue = client.queue<string>('entering')
  const ids = await queue.pushMany(TENANTS, { keepResult: '1h' })
  const handle = async (job: Job<string>): Promise<unknown> => [tenant.getStore(), tenant.enterWith(job.value)][0]
  const worker = tenant.run('worker', () => queue.work(handle, { concurrency: 2 }))
  t.after(async () => worker.stop())
  for (const id of ids) assert.equal(await queue.result(id), 'worker')
})

test('a server’s onEvent has the context of its start', () => assert.deepEqual([...ofEvents], ['start']))

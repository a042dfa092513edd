/** Tests the fan-out example as three processes, through a rolling deploy and SIGKILL at the worst moments. */
import assert from 'node:assert/strict'
import { fork, type ChildProcess } from 'node:child_process'
import { randomBytes, randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { gunzipSync } from 'node:zlib'
import { Skein, type Client } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { pause } from '../support/processes.testkit.ts'
import { retryRead, untilDrained } from './fleet.testkit.ts'

const PROGRAM = fileURLToPath(new URL('fan-out-instance.js', import.meta.url))
const INSTANCES = [0, 1, 2]
const PART_BYTES = 100
const PAGE_RETRIES = 5

type Status = { readonly state: string; readonly progress: number; readonly error?: string }
type Exit = { readonly instance: number; readonly status: number | string }

type Deployment = {
  readonly client: Client
  readonly pathOf: (file: string) => string
  readonly site: (instance: number) => string
  readonly start: (instance: number) => Promise<void>
  readonly stop: (instance: number) => Promise<Exit>
  readonly signal: (instance: number, signal: NodeJS.Signals) => void
  readonly nextExit: () => Promise<Exit>
}

async function deploy(t: TestContext): Promise<Deployment> {
  const cwd = mkdtempSync(join(tmpdir(), 'skein-fan-out-'))
  writeFileSync(join(cwd, 'cluster-key'), randomBytes(32))
  const ports = await freePorts(2 * INSTANCES.length)
  const endpoints = INSTANCES.map((i) => `127.0.0.1:${ports[INSTANCES.length + i]}`)
  const client = Skein.connect({ endpoints, timeoutMs: 60_000 })
  const children: ChildProcess[] = []
  const exits: Promise<Exit>[] = []
  t.after(async () => {
    client.close()
    for (const child of children) child.kill('SIGKILL')
    await Promise.all(exits)
    rmSync(cwd, { recursive: true })
  })
  const start = async (instance: number): Promise<void> => {
    const own = { NAME: `S${instance + 1}`, PORT: String(ports[instance]), SKEIN_CLUSTER: endpoints.join() }
    const child = fork(PROGRAM, {
      cwd,
      env: { ...process.env, ...own },
      execArgv: ['--no-warnings'],
      stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
    })
    children[instance] = child
    const exit = once(child, 'exit').then(([code, signal]): Exit => ({ instance, status: code ?? signal }))
    exits[instance] = exit
    assert.deepEqual(
      await Promise.race([once(child.stdout ?? child, 'data').then(() => 'listening'), exit]),
      'listening',
    )
  }
  await Promise.all(INSTANCES.map(start))
  return {
    client,
    pathOf: (file) => join(cwd, file),
    site: (instance) => `http://127.0.0.1:${ports[instance]}`,
    start,
    async stop(instance) {
      children[instance]?.kill('SIGTERM')
      return exits[instance] ?? assert.fail()
    },
    signal: (instance, signal) => void children[instance]?.kill(signal),
    nextExit: async () => Promise.race(exits),
  }
}

/** Resolves with the status, which is 503 also if the instance is killed, as from a load balancer. */
const put = async (url: string, body: Buffer): Promise<number> =>
  (await fetch(url, { method: 'PUT', body }).catch(() => ({ status: 503 }))).status

/** Uploads as the example's page does, through a load balancer. Resolves with the upload's path. */
async function upload({ site }: Deployment, body: Buffer, path = `/uploads/${randomUUID()}`): Promise<string> {
  let status = await put(site(0) + path, body)
  for (let retries = 1; status === 503 && retries <= PAGE_RETRIES; retries++) {
    await pause(1_000)
    status = await put(site(retries % INSTANCES.length) + path, body)
  }
  assert.equal(status, 202)
  return path
}

/** Reads an upload's events until one is wanted, and reconnects as a browser does. */
async function statusWhen(url: string, isWanted: (status: Status) => boolean): Promise<Status> {
  for (; ; await pause(100)) {
    let unread = ''
    for await (const chunk of (await fetch(`${url}/events`)).body ?? []) {
      const events = (unread + Buffer.from(chunk).toString()).split('\n\n')
      unread = events.pop() ?? ''
      const wanted = events.map((event) => JSON.parse(event.slice('data: '.length)) as Status).find(isWanted)
      if (wanted !== undefined) return wanted
    }
  }
}

const hasEnded = ({ state }: Status): boolean => state !== 'running'

test('the fan-out example survives crashes and a deploy', async (t) => {
  const app = await deploy(t)
  const { client, site, pathOf } = app
  const tasks = client.queue('tasks')
  const phaseOf = async (path: string) => retryRead(async () => client.get(path.replace('/uploads', 'phases')))

  await t.test('500 parts are merged once, after a kill in the fan-out and a rolling deploy', async () => {
    for (const file of ['throttle', 'kill-in-fan-out']) writeFileSync(pathOf(file), '')
    const content = Buffer.from(randomBytes(250 * PART_BYTES).toString('hex'))
    const path = await upload(app, content)
    const killed = await app.nextExit()
    assert.equal(killed.status, 'SIGKILL')
    await app.start(killed.instance)
    let progress = 0
    for (const instance of INSTANCES) {
      assert.equal((await app.stop(instance)).status, 0)
      await app.start(instance)
      const before = progress
      const status = await statusWhen(site(instance) + path, (now) => now.progress > before || hasEnded(now))
      assert.equal(status.state, 'running')
      progress = status.progress
    }
    rmSync(pathOf('throttle'))
    assert.deepEqual(await statusWhen(site(0) + path, hasEnded), { state: 'done', progress: 1 })
    assert.ok(gunzipSync(await (await fetch(`${site(1)}${path}/result.gz`)).arrayBuffer()).equals(content))
    await untilDrained(tasks)
    assert.equal((await retryRead(async () => client.range({ prefix: 'markers/', countOnly: true }))).count, 500)
    assert.equal((await phaseOf(path))?.version, 2, 'one write has started the merge, and one has completed it')
  })

  await t.test('an upload that meets an outage is repeated, and processed once', async () => {
    const [path, content] = [`/uploads/${randomUUID()}`, Buffer.from('abc')]
    for (const instance of [1, 2]) app.signal(instance, 'SIGSTOP')
    const status = await put(site(0) + path, content)
    for (const instance of [1, 2]) app.signal(instance, 'SIGCONT')
    assert.equal(status, 503)
    await Promise.all([upload(app, content, path), upload(app, content, path)])
    assert.deepEqual(await statusWhen(site(1) + path, hasEnded), { state: 'done', progress: 1 })
    await upload(app, content, path)
    await untilDrained(tasks)
    assert.equal((await retryRead(async () => client.get(path.slice(1))))?.version, 1)
  })

  await t.test('a dead part fails its upload, although its worker is killed at once', async () => {
    writeFileSync(pathOf('kill-after-dead-letter'), '')
    const content = Buffer.alloc(500 * PART_BYTES, '.')
    content.write('VIRUS', 7 * PART_BYTES)
    const path = await upload(app, content)
    const killed = await app.nextExit()
    assert.equal(killed.status, 'SIGKILL')
    const url = site((killed.instance + 1) % INSTANCES.length) + path
    assert.match((await statusWhen(url, hasEnded)).error ?? '', /part 7 is infected/)
    await untilDrained(tasks)
    const { state, progress } = await statusWhen(url, hasEnded)
    assert.deepEqual([state, progress, await phaseOf(path)], ['failed', 499 / 500, undefined])
    assert.equal((await fetch(`${url}/result.gz`)).status, 404)
  })
})

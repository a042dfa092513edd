/** Takes the invoicing example through the guide to three instances, as real processes with TLS and users. */
import assert from 'node:assert/strict'
import { spawn, type ChildProcess } from 'node:child_process'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { copyFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { fileURLToPath } from 'node:url'
import { skein, temporaryDirectory } from '../../src/cli/cli.testkit.ts'
import { Skein } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { createTestCa } from '../support/certificates.testkit.ts'
import { pause } from '../support/processes.testkit.ts'
import { retryRead } from './fleet.testkit.ts'
import { commandsOf, type Words } from './runbooks.testkit.ts'

const PROGRAM = fileURLToPath(new URL('../../examples/invoicing.js', import.meta.url))
const FOUNDERS = [1, 2, 3]
const ROOT = { username: 'root', password: 'root secret' }

type Instance = { readonly child: ChildProcess; readonly exit: Promise<unknown>; output: string }

async function deployment(t: TestContext) {
  const directory = temporaryDirectory()
  const cwd = directory.path
  const testCa = createTestCa(t)
  const { cert, key } = testCa.issue('server')
  for (const [from, to] of [
    [cert, 'cert.pem'],
    [key, 'key.pem'],
    [testCa.ca, 'ca.pem'],
  ] as const)
    copyFileSync(from, join(cwd, to))
  writeFileSync(join(cwd, 'cluster-key'), randomBytes(32))
  const ports = await freePorts(8)
  const addressOf = (number: number): string => `127.0.0.1:${ports[number + 3]}`
  const endpoints = FOUNDERS.map(addressOf)
  const instances = new Map<number, Instance>()
  const instance = (number: number): Instance => instances.get(number) ?? assert.fail()
  const kill = async (...numbers: readonly number[]): Promise<void> => {
    for (const number of numbers) instance(number).child.kill('SIGKILL')
    await Promise.all(numbers.map(async (number) => instance(number).exit))
  }
  t.after(async () => {
    await kill(...instances.keys())
    await directory.remove()
  })
  /** Repeats a request until its response is wanted. The instance must keep running. */
  const until = async (number: number, path: string, wanted: RegExp, method = 'GET'): Promise<void> => {
    for (; ; await pause(200)) {
      const { child, output } = instance(number)
      assert.equal(child.exitCode ?? child.signalCode, null, output)
      const response = await fetch(`http://127.0.0.1:${ports[number - 1]}${path}`, { method }).catch(() => undefined)
      if (wanted.test(`${response?.status} ${await response?.text()}`)) return
    }
  }
  return {
    instance,
    kill,
    until,
    connect: (auth?: typeof ROOT) =>
      Skein.connect({ endpoints, tls: { files: { ca: testCa.ca } }, ...(auth && { auth }) }),
    markToLeave: (number: number) => writeFileSync(join(cwd, `leave-S${number}`), ''),
    wipe: (number: number) => rmSync(join(cwd, `data/S${number}`), { recursive: true }),
    ready: async (...numbers: readonly number[]) =>
      Promise.all(numbers.map(async (one) => until(one, '/ready', /^200/))),
    start(this: void, number: number, more: Readonly<Record<string, string>> = {}): void {
      const own = { NAME: `S${number}`, PORT: String(ports[number - 1]), LISTEN: addressOf(number) }
      const shared = { SKEIN_CLUSTER: endpoints.join(), ROOT_PASSWORD: ROOT.password, APP_PASSWORD: 'app secret' }
      const child = spawn(process.execPath, [PROGRAM], { cwd, env: { ...process.env, ...own, ...shared, ...more } })
      const started: Instance = { child, exit: once(child, 'close').then(([code]) => code), output: '' }
      for (const stream of [child.stdout, child.stderr]) stream.on('data', (text) => (started.output += text))
      instances.set(number, started)
    },
    async run(this: void, words: Words = assert.fail('the runbook lacks a step')): Promise<void> {
      const env = { SKEIN_ENDPOINTS: endpoints.join(), SKEIN_TLS_CA: testCa.ca, SKEIN_USER: `root:${ROOT.password}` }
      const { code, stdout, stderr } = await skein(
        words.map((word) => (word === '/mnt/backup' ? 'backup' : word)),
        { env, cwd },
      )
      assert.equal(code, 0, `skein ${words.join(' ')}: ${stdout}${stderr}`)
    },
  }
}

test('the invoicing example goes from its first deploy to a restore', { timeout: 400_000 }, async (t) => {
  const { instance, start, ready, until, kill, wipe, markToLeave, run, connect } = await deployment(t)
  let invoices = 0
  const pathOf = (id: number): string => `/customers/${id % 2 === 0 ? 'ann' : 'zoe'}/invoices/${id}`
  const assertAllSent = async (number: number): Promise<void> => {
    for (let id = 1; id <= invoices; id++) await until(number, pathOf(id), new RegExp(`"sent".*"invoice ${id} for`))
  }
  const bill = async (number: number): Promise<void> => {
    await until(number, pathOf(++invoices), /^202/, 'PUT')
    await assertAllSent(number)
  }
  const untilMembers = async (names: string): Promise<void> => {
    await using root = connect(ROOT)
    const list = async () => (await retryRead(async () => root.memberList({ linearizable: true }))).members
    while (
      (await list())
        .map(({ name }) => name)
        .toSorted()
        .join() !== names
    )
      await pause(200)
  }

  t.diagnostic('first deploy, users and provisioning')
  for (const number of [1, 2]) start(number)
  await until(1, '/ready', /^503 .*all its founders have started: start S3/)
  await kill(1, 2)
  for (const number of FOUNDERS) start(number)
  await ready(...FOUNDERS)
  await bill(1)
  await using anonymous = connect()
  await assert.rejects(anonymous.get('invoices/1'), { code: 'authentication-failed' })

  t.diagnostic('rolling deploy, with two instances told to stop at once')
  for (const number of [1, 2]) instance(number).child.kill('SIGTERM')
  const first = await Promise.race([1, 2].map(async (number) => instance(number).exit.then(() => number)))
  for (const number of [first, 3 - first, 3]) {
    if (number === 3) instance(3).child.kill('SIGTERM')
    assert.equal(await instance(number).exit, 0, instance(number).output)
    assert.doesNotMatch(instance(number).output, /without a quorum/)
    start(number)
    await ready(number)
    await bill(3)
  }

  t.diagnostic('lost disk')
  await kill(2)
  wipe(2)
  start(2)
  assert.equal(await instance(2).exit, 1)
  assert.match(instance(2).output, /has lost its disk[^]*replaceLostDisk/)
  start(2, { REPLACE_LOST_DISK: '1' })
  await ready(2)
  await bill(2)
  await untilMembers('S1,S2,S3')

  t.diagnostic('scaling up and down')
  start(4)
  await ready(4)
  await bill(4)
  markToLeave(4)
  instance(4).child.kill('SIGTERM')
  assert.equal(await instance(4).exit, 0, instance(4).output)
  await untilMembers('S1,S2,S3')

  t.diagnostic('backup and restore')
  const [create, prune] = commandsOf('../guides/three-instances', 'Backup and restore')
  const [, restore, adopt, , resume] = commandsOf('restore', 'Restore a cluster')
  for (const words of [create, prune]) await run(words)
  await kill(...FOUNDERS)
  for (const number of FOUNDERS) wipe(number)
  for (const number of FOUNDERS) start(number, { AWAIT_RESTORE: '1', CLUSTER_TOKEN: 'restored' })
  for (const number of FOUNDERS) await until(number, '/ready', /^503 waiting for a restore/)
  for (const words of [restore, adopt, resume]) await run(words)
  await ready(...FOUNDERS)
  await bill(1)
  await using root = connect(ROOT)
  const { kvs } = await retryRead(async () => root.range({ prefix: 'invoices/' }))
  assert.deepEqual(
    kvs.map(({ version }) => version),
    Array.from({ length: invoices }, () => 2),
    'each is sent once',
  )
})

/** Where a store lives: its port, its file system and its owner. */
import assert from 'node:assert/strict'
import fs, { chownSync, existsSync, lstatSync, mkdirSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { runHere } from '../../../src/cli/cli.testkit.ts'
import { Skein, type OpenedSkein } from '../../../src/index.ts'
import { freePortRange } from '../../../src/platform/world/node/index.ts'
import { createSite } from './processes.testkit.ts'

test('stores without listen share a machine, and commands reach each by its directory', async (t) => {
  const site = await createSite(t)
  const warnings: string[] = []
  const stores: OpenedSkein[] = []
  const open = (name: string): OpenedSkein => {
    stores.push(
      Skein.open(
        { dataDirectory: join(site.root, name), thread: false, handleSignals: false },
        (event) => void (event.type === 'warning' && warnings.push(event.message)),
      ),
    )
    return stores.at(-1) ?? assert.fail()
  }
  const run = async (name: string, ...words: string[]) => runHere([...words, '--data', join(site.root, name)])
  try {
    for (const round of [1, 2]) {
      const names = round === 1 ? ['a', 'b'] : ['b', 'a']
      for (const name of names) {
        const skein = open(name)
        await skein.start()
        await skein.client.spaces.create('other', { ifNotExists: true })
        await skein.client.space('other').put('name', name)
        await skein.client.buckets.create('documents')
        await skein.client.bucket('documents').put('a', name)
      }
      for (const name of names) {
        assert.match((await run(name, 'get', 'name', '--space', 'other')).stdout, new RegExp(`^${name}$`, 'm'))
        const backup = await run(name, 'backup', 'create', join(site.root, `backup-${name}`))
        assert.equal(backup.code, 0, backup.stderr)
        assert.equal((await run(name, 'status')).code, 0)
      }
      await Promise.all(stores.splice(0).map(async (skein) => skein.stop()))
    }
    assert.match((await run('a', 'get', 'name')).stderr, /no process serves the store/)
    assert.deepEqual(warnings, [])
  } finally {
    await Promise.all(stores.map(async (skein) => skein.stop()))
  }
})

const statfsAs = (type: number): string => `import fs from 'node:fs'
  const { statfs } = fs.promises
  fs.promises.statfs = async (path) => ({ ...(await statfs(path)), type: ${type} })`
const STORES =
  "await client.put('a', 'x').then(() => console.log('stored'), ({ code, hint }) => console.log(code, hint))"

test('a production store that a deploy would erase is neither created nor opened', async (t) => {
  const site = await createSite(t)
  const [EXT4, OVERLAY, TMPFS] = [0xef_53, 0x79_4c_76_30, 0x01_02_19_94]
  const run = async (type: number, options: object, env: object = {}): Promise<string> => {
    const sameDevice =
      'const { stat } = fs.promises; fs.promises.stat = async (path, how) => stat(path === "/" ? "." : path, how)'
    const app = site.run(`${statfsAs(type)}; ${sameDevice}; ${STORES}`, {
      options: { thread: false, ...options },
      env: { NODE_ENV: 'production', ...env },
    })
    assert.equal(await app.exits(), 0, app.output)
    return app.output
  }
  assert.match(await run(OVERLAY, {}), /^invalid-request .*allowEphemeral/)
  assert.match(await run(OVERLAY, {}, { NODE_ENV: '', CI: '', K_SERVICE: 'shop' }), /^invalid-request .*allowEphemeral/)
  assert.match(await run(OVERLAY, { backup: { to: join(site.root, 'backups') } }), /^invalid-request .*allowEphemeral/)
  assert.ok(!existsSync(site.options.dataDirectory))
  assert.equal(await run(OVERLAY, { allowEphemeral: true }), 'stored\n')
  assert.match(await run(OVERLAY, {}), /^invalid-request .*allowEphemeral/)
  assert.match(await run(TMPFS, {}), /^invalid-request/)
  assert.match(await run(EXT4, {}, { FLY_MACHINE_ID: '1' }), /^invalid-request/)
  assert.match(await run(OVERLAY, {}, { NODE_ENV: '', CI: 'false', KOYEB_SERVICE_ID: '1' }), /^invalid-request/)
  assert.equal(await run(EXT4, {}), 'stored\n')
  assert.equal(await run(OVERLAY, {}, { NODE_ENV: 'development' }), 'stored\n')
  assert.equal(await run(OVERLAY, {}, { NODE_ENV: '', CI: 'true', KUBERNETES_SERVICE_HOST: 'api' }), 'stored\n')
})

test('Skein.start and skein server create no production store in memory either', async (t) => {
  const dataDirectory = join((await createSite(t)).root, 'cache')
  const { statfs } = fs.promises
  t.mock.method(fs.promises, 'statfs', async (path: string) =>
    Object.assign(await statfs(path), { type: 0x01_02_19_94 }),
  )
  const { env } = process
  process.env = { ...env, NODE_ENV: 'production' }
  t.after(() => void (process.env = env))
  const options = { dataDirectory, listen: `127.0.0.1:${await freePortRange(1)}`, thread: false }
  await assert.rejects(Skein.start(options), { message: /is in memory/, hint: /allowEphemeral/ })
  const refused = await runHere([
    'server',
    '--name',
    'S1',
    '--cluster',
    `S1=${options.listen}`,
    '--data',
    dataDirectory,
  ])
  assert.match(refused.stderr, /is in memory[^]*--allow-ephemeral/)
  assert.ok(!existsSync(dataDirectory))
  await (await Skein.start({ ...options, allowEphemeral: true })).stop()
})

/** A FUSE mount. No socket of another `device` accepts, and the abstract ones have other names. */
const onMount = (device: number): string => `${statfsAs(0x65_73_55_46)}
  import net from 'node:net'
  const [{ statSync }, { stat }, { connect }] = [fs, fs.promises, net]
  fs.statSync = (...given) => Object.assign(statSync(...given) ?? {}, { dev: ${device} })
  fs.promises.stat = async (...given) => Object.assign(await stat(...given), { dev: ${device} })
  net.connect = (to) => connect(${device} !== 1 && to.path && !globalThis.isServing?.() ? { path: '/nowhere' } : to)
  globalThis.isServing = () => readOwner().startsWith(process.pid + ' ')
  const readOwner = () => { try { return fs.readFileSync('data/LOCK', 'utf8') } catch { return '' } }`

test('on a file system that is not known to be local, a server on another mount is excluded until it has died', async (t) => {
  const site = await createSite(t)
  mkdirSync(site.options.dataDirectory)
  const options = { thread: false, listen: '127.0.0.1:0' }
  const serves = "await skein.start(); console.log('count', await client.counter('starts').add())"
  const first = site.run(`${onMount(1)}; ${serves}`, { options })
  await first.prints('count 1')
  const refused = site.run(`${onMount(2)}; ${serves}`, { options })
  await refused.until('its start ends', () => /^count|SkeinError:/m.test(refused.output))
  assert.match(refused.output, /mounted it separately/)

  const neighbour = site.run(
    `${onMount(1)}; ${serves}; while (!(await skein.server()).isLocal) await sleep(20); console.log('serves')`,
    { options },
  )
  await neighbour.prints('count 2')
  await first.kill()
  await neighbour.prints('serves')
  neighbour.child.kill('SIGSTOP')
  await site.run(`${onMount(2)}; ${serves}`, { options }).prints('count 3')
  neighbour.child.kill('SIGCONT')
  await neighbour.prints('holds-lock')
})

const isRoot = process.geteuid?.() === 0 || process.env['CI'] === 'true'

test(
  'what root creates belongs to the owner of the directory, and no socket outlives a stop',
  { skip: !isRoot && 'needs root' },
  async (t) => {
    const site = await createSite(t)
    const { dataDirectory } = site.options
    const OWNER = 54_321
    mkdirSync(dataDirectory)
    chownSync(dataDirectory, OWNER, OWNER)
    const namesThat = (test: (stats: ReturnType<typeof lstatSync> & object) => boolean): string[] =>
      readdirSync(dataDirectory, { recursive: true, encoding: 'utf8' }).filter((name) =>
        test(lstatSync(join(dataDirectory, name))),
      )
    const code = `await skein.start()
    await client.buckets.create('documents')
    await client.bucket('documents').put('large', new Uint8Array(3e6))
    await client.maintenance.defragment(${JSON.stringify(site.options.listen)})
    console.log('written')`
    for (const signal of ['SIGKILL', 'SIGTERM'] as const) {
      const app = site.run(code)
      await app.prints('written')
      app.child.kill(signal)
      await app.exits()
      // A crash may interrupt the creation of a file.
      assert.deepEqual(
        namesThat(({ uid }) => uid !== OWNER).filter((name) => !name.endsWith('.unfinished')),
        [],
      )
    }
    assert.deepEqual(
      namesThat((stats) => stats.isSocket()),
      [],
    )
  },
)

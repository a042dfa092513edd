/** `openTarget` on real connections: to MinIO, to Garage, and to servers that reset them or stay idle. */
import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import dns from 'node:dns'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import type { AddressInfo } from 'node:net'
import { test, type TestContext } from 'node:test'
import { promisify } from 'node:util'
import { KEY, lacks, S3_DOMAIN, startGarage, startMinio } from '../../../cli/backup/targets.testkit.ts'
import { temporaryDirectory } from '../../../cli/cli.testkit.ts'
import { text, utf8 } from '../../../platform/base/index.ts'
import { withDisk } from '../backup-files/backup-file.ts'
import { openTarget } from './index.ts'

const GOOD = { accessKeyId: KEY.id, secretAccessKey: KEY.secret }

/** Not every resolver knows that the subdomains of localhost are loopback. Returns the names that were looked up. */
function resolveToLoopback(t: TestContext): ReadonlySet<string> {
  const names = new Set<string>()
  const { lookup } = dns
  t.mock.method(dns, 'lookup', (name: string, ...rest: readonly unknown[]) => {
    names.add(name)
    Reflect.apply(lookup, dns, ['127.0.0.1', ...rest])
  })
  return names
}

for (const [program, start, isConditional] of [
  ['minio', startMinio, true],
  ['garage', startGarage, false],
] as const)
  test(`${program} works in both styles, with credentials that rotate`, { skip: lacks(program) }, async (t) => {
    const directory = temporaryDirectory()
    t.after(() => directory.remove())
    await t.test('while it runs', async (inner) => {
      const [, port] = (await start(inner, directory.path)).split(':')
      const names = resolveToLoopback(inner)
      const styles = [
        [S3_DOMAIN, undefined, S3_DOMAIN],
        [S3_DOMAIN, 'virtual', `backups.${S3_DOMAIN}`],
        [`backups.${S3_DOMAIN}`, undefined, `backups.${S3_DOMAIN}`],
      ] as const
      await withDisk(async (world) => {
        for (const [at, [host, addressing, used]] of styles.entries()) {
          const keys = [{ ...GOOD, secretAccessKey: 'revoked' }]
          const credentials = async () => keys.pop() ?? GOOD
          const settings = { endpoint: `http://${host}:${port}`, addressing, credentials, variables: {} }
          const target = openTarget(world, 's3://backups/a b+ü', { ...settings, createIfAbsent: 'native' })
          assert.equal(await target.hasConditionalWrites?.(), isConditional)
          assert.equal(await target.put(`log/${at}`, utf8(used), 'new'), true)
          if (isConditional) assert.equal(await target.put(`log/${at}`, utf8('late'), 'new'), false)
          assert.equal(text((await target.get(`log/${at}`)) ?? utf8('')), used)
          assert.equal((await target.list('')).length, at + 1, 'every style names the same objects, and no probe stays')
          const next = await target.list('log/', { after: 'log/0', limit: 1 })
          assert.deepEqual(
            next.map(({ name }) => name),
            at === 0 ? [] : ['log/1'],
          )
          assert.equal(Array.from(names).at(-1), used)
        }
      })
    })
  })

async function listen(t: TestContext, listener: RequestListener): Promise<string> {
  const server = createServer({ keepAliveTimeout: 0 }, listener).listen(0, '127.0.0.1')
  t.after(() => server.close().closeAllConnections())
  await once(server, 'listening')
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

test('resets are retried from the first request on', async (t) => {
  let requests = 0
  const endpoint = await listen(t, ({ socket }, response) => {
    if (++requests <= 3) socket.resetAndDestroy()
    else response.writeHead(200, { etag: '"1"' }).end('content')
  })
  await withDisk(async (world) => {
    const target = openTarget(world, 's3://backups', { endpoint, credentials: async () => GOOD, variables: {} })
    assert.equal(text((await target.get('a')) ?? utf8('')), 'content')
  })
})

test('neither an idle target nor a closed one keeps its process alive', async (t) => {
  const endpoint = await listen(t, ({ url }, response) => {
    if (url !== '/backups/hangs') response.writeHead(200, { etag: '"1"' }).end()
  })
  const url = (path: string): string => JSON.stringify(new URL(path, import.meta.url).href)
  const extension = import.meta.url.slice(-2)
  // The timer fires only if something else has kept the process alive.
  const program = `
    const { openTarget } = await import(${url(`./index.${extension}`)})
    const { openNodeWorld } = await import(${url(`../../../platform/world/node/index.${extension}`)})
    const world = openNodeWorld({ onFail: console.error })
    const key = { ...${JSON.stringify(GOOD)}, expiration: new Date(Date.now() + 3_600_000) }
    const settings = { endpoint: '${endpoint}', credentials: async () => key, variables: {} }
    const closing = new AbortController()
    const hung = openTarget(world, 's3://backups', { ...settings, signal: closing.signal }).get('hangs')
    await openTarget(world, 's3://backups', settings).put('a', new Uint8Array(1))
    closing.abort()
    console.log(await hung.catch(({ code }) => code))
    setTimeout(() => process.exit(1), 30_000).unref()`
  const { stdout } = await promisify(execFile)(process.execPath, ['--input-type=module', '-e', program])
  assert.equal(stdout, 'cancelled\n')
})

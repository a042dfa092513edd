/** Tests how the instances of an application start their servers. */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { Skein, type EmbeddedServer } from '../../src/index.ts'
import { freePorts } from '../../src/platform/world/node/index.ts'
import { repository } from '../architecture/sources.ts'

const directory = mkdtempSync(join(tmpdir(), 'skein-start-'))
after(() => rmSync(directory, { recursive: true, force: true }))

for (const thread of [false, true])
  test(`ready waits for a quorum, with thread: ${thread}`, async () => {
    const cluster = (await freePorts(3)).map((port, i) => ({ name: `S${i}`, address: `127.0.0.1:${port}` }))
    const logged: string[] = []
    const start = async (i: number, clusterKey: Uint8Array): Promise<EmbeddedServer> => {
      const own = { name: `S${i}`, listen: cluster[i]?.address ?? '', dataDirectory: join(directory, `${thread}-${i}`) }
      return Skein.start({ ...own, cluster, clusterKey, thread }, (event) => logged.push(JSON.stringify(event)))
    }
    const keyFile = Buffer.from(`${'07'.repeat(32)}\n`)
    await using alone = await start(0, keyFile)
    for (const timeoutMs of [0, 20])
      await assert.rejects(alone.ready({ timeoutMs }), { code: 'timed-out', hint: /majority/ })
    await assert.rejects(alone.ready({ timeout: 5 } as never), /server.ready has no option "timeout"/)
    await assert.rejects(alone.ready({ signal: AbortSignal.abort() }), { code: 'cancelled' })
    await Promise.all([assert.rejects(alone.ready(), { code: 'stopping' }), alone.stop()])

    await using first = await start(0, keyFile)
    const waiting = first.ready()
    await using second = await start(1, new Uint8Array(32).fill(7))
    await using third = await start(2, keyFile)
    await Promise.all([waiting, second.ready(), third.ready()])
    await first.client.put('a', 'b')
    assert.match(logged.join(), /"leader":"[0-9a-f]+"/)
    assert.ok(JSON.stringify(first.status()).includes(`"memberId":"${first.status().memberId.toString(16)}"`))
  })

test('ready needs no credentials, and no fixed port', async () => {
  await using server = await Skein.start({
    dataDirectory: join(directory, 'users'),
    listen: '127.0.0.1:0',
    thread: false,
    bcryptCost: 4,
  })
  await server.ready()
  await server.client.users.add('root', 'secret')
  await server.client.users.grant('root', 'root')
  await server.client.users.enable()
  await assert.doesNotReject(server.ready({ timeoutMs: 0 }))
})

test('two workers of node:cluster cannot share a port', async () => {
  const [port] = await freePorts(1)
  const program = `
    import cluster from 'node:cluster'
    const stopAll = () => Object.values(cluster.workers).forEach((worker) => worker.process.kill())
    if (cluster.isPrimary) cluster.fork().once('message', () => cluster.fork().once('message', stopAll))
    else {
      const { Skein } = await import(${JSON.stringify(join(repository(), 'dist/src/index.js'))})
      const starting = Skein.start({ dataDirectory: 'worker-' + cluster.worker.id, listen: '127.0.0.1:${port}', thread: false })
      console.log(await starting.then(() => 'started', (error) => error.code))
      process.send('done')
    }`
  writeFileSync(join(directory, 'app.mjs'), program)
  assert.equal(
    execFileSync(process.execPath, ['app.mjs'], { cwd: directory, encoding: 'utf8' }),
    'started\naddress-in-use\n',
  )
})

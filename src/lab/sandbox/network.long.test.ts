import assert from 'node:assert/strict'
import { createServer, get, type Server } from 'node:http'
import net from 'node:net'
import { test } from 'node:test'
import { setTimeout as sleep } from 'node:timers/promises'
import { Skein } from '../../index.ts'
import { lab } from './index.ts'

/** An ordinary HTTP server that is unaware of the simulation. */
function countingServer(): Server {
  let count = 0
  return createServer((request, response) => {
    let body = ''
    request.on('data', (part) => void (body += String(part)))
    request.on('end', () => {
      setTimeout(() => {
        response.setHeader('x-count', ++count)
        response.end(`${request.method} ${request.url} ${body} at ${new Date().getUTCFullYear()}`)
      }, 5)
    })
  })
}

test('an HTTP server and fetch speak over the simulated network, which fails on purpose', async () => {
  const scenario = async (): Promise<string> => {
    const seen: string[] = []
    await lab
      .simulate(
        async (world) => {
          const api = world.process('api', () => void countingServer().listen(80))
          await sleep(10)
          const response = await fetch('http://api/a?b=1', { method: 'POST', body: 'größe' })
          seen.push(
            `${response.status} ${response.headers.get('x-count')} ${await response.text()} ${response.headers.get('date')}`,
          )
          world.partition('api', 'scenario')
          const silent = await fetch('http://api/', { signal: AbortSignal.timeout(500) }).catch(
            (error: Error) => error.name,
          )
          assert.equal(silent, 'TimeoutError')
          world.heal('api', 'scenario')
          api.crash({ silent: false })
          const refused = await fetch('http://api/').catch((error: Error) => (error.cause as { code: string }).code)
          assert.equal(refused, 'ECONNREFUSED')
          api.restart()
          await sleep(10)
          const body = await new Promise<number>((resolve) => {
            get('http://api/x', (answer) => {
              let bytes = 0
              answer.on('data', (part: Buffer) => void (bytes += part.length)).on('end', () => resolve(bytes))
            })
          })
          assert.equal(body, 'GET /x  at 2026'.length)
        },
        { seeds: 3 },
      )
      .then(({ traceHash }) => seen.push(traceHash))
    return seen.join('\n')
  }
  const first = await scenario()
  assert.match(first, /^200 1 POST \/a\?b=1 größe at 2026 Thu, 01 Jan 2026/)
  assert.equal(await scenario(), first)
})

test('plain TCP: data both ways, FIN, addresses and refused connections', async () => {
  await lab.simulate(async (world) => {
    world.process('echo', () => void net.createServer((socket) => socket.pipe(socket)).listen({ port: 7 }))
    await sleep(10)
    const socket = net.connect(7, 'echo')
    socket.write(Buffer.alloc(1_000_000, 'x'))
    let bytes = 0
    for await (const part of socket) if ((bytes += (part as Buffer).length) === 1_000_000) break
    assert.equal(bytes, 1_000_000)
    const nobody = net.connect({ host: 'nobody', port: 7 })
    const [error] = (await new Promise((resolve) => void nobody.on('error', (...given) => resolve(given)))) as [
      NodeJS.ErrnoException,
    ]
    assert.equal(error.code, 'ENOTFOUND')
    const server = net.createServer().listen(0)
    await new Promise((resolve) => void server.on('listening', resolve))
    assert.ok((server.address() as net.AddressInfo).port > 0)
    await new Promise((resolve) => void server.close(resolve))
  })
})

test('an application that uses Skein as it always does, with a simulated cluster', async () => {
  await lab.simulate(
    async (world) => {
      const { endpoints } = await world.cluster(3)
      const client = Skein.connect({ endpoints })
      await client.put('greeting', 'hello')
      assert.equal(new TextDecoder().decode((await client.get('greeting'))?.value), 'hello')
      client.close()
    },
    { seeds: 2 },
  )
})

test('a second cluster is separate, and an empty one is rejected', async () => {
  const scenario = lab.simulate(
    async (world) => {
      const clusters = [await world.cluster(1), await world.cluster(3)]
      assert.deepEqual(clusters[1]?.endpoints, ['S2:2379', 'S3:2379', 'S4:2379'])
      const [one, other] = clusters.map(({ endpoints }) => Skein.connect({ endpoints }))
      await one?.put('greeting', 'hello')
      assert.equal(await other?.get('greeting'), undefined)
      one?.close()
      other?.close()
      await world.cluster(0)
    },
    { seeds: 1 },
  )
  await assert.rejects(scenario, /a cluster has one server or more, not 0/)
})

test('a Skein server that exits on a disk failure is restarted, and the simulation continues', async () => {
  const disk = { kind: 'sync-errors', atMs: 2_000, untilMs: 2_500, params: { target: 'leader', chance: 1 } } as const
  await lab.simulate(
    async (world) => {
      const cluster = await world.cluster(3)
      const client = Skein.connect({ endpoints: cluster.endpoints })
      await sleep(1_900 - world.nowMs)
      const leader = cluster.leader()
      const life = leader?.running
      assert.ok(life !== undefined)
      for (; world.nowMs < 4_000; await sleep(50))
        await client.put('greeting', 'hello', { timeoutMs: 100 }).catch(() => {})
      assert.ok(leader?.running !== undefined && leader.running !== life)
      await client.put('greeting', 'hello again')
      client.close()
    },
    { seeds: 1, faults: [disk] },
  )
})

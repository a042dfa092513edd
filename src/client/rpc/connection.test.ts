import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../platform/base/index.ts'
import { createSimCluster, createSimulation } from '../../lab/index.ts'
import { RANGE_REQUEST, RANGE_DEFAULTS } from '../../protocol/etcd/index.ts'
import { yieldMacrotask } from '../../platform/world/node/index.ts'
import type { Connection, World } from '../../platform/world/index.ts'
import { connectClient } from '../client.ts'
import { createServerConnection } from './connection.ts'

test('all calls and streams queued for a connection start, in any order', async () => {
  const simulation = createSimulation({ seed: 1, yieldMacrotask })
  const cluster = createSimCluster(simulation, 1)
  const { world } = simulation.process('client')
  await simulation.runAsync(
    async () => {
      await simulation.sleep(3_000)
      const connection = createServerConnection(world, cluster.endpoints[0] as string, undefined, 2_000)
      const deadlineMs = world.clock.monotonicMs() + 5_000
      const said: string[] = []
      const message = RANGE_REQUEST.encode({ ...RANGE_DEFAULTS, key: utf8('k') })
      const metadata = new Map<string, string>()
      const call = (name: string): void => {
        const asked = { path: '/etcdserverpb.KV/Range', metadata: () => metadata, message, deadlineMs }
        connection.call(asked, ({ status, outcome }) => said.push(`${name} ${outcome} ${status.code}`))
      }
      const stream = (name: string): void => {
        const path = '/etcdserverpb.Watch/Watch'
        connection.stream({ path, metadata, deadlineMs }, () => said.push(`${name} open`), {
          onMessage() {},
          onEnd: ({ status }) => said.push(`${name} ${status.code}`),
        })
      }
      for (const name of ['1', '2']) {
        stream(`stream ${name}`)
        call(`call ${name}`)
      }
      assert.deepEqual(said, [], 'nobody is asked before there is a connection')
      await simulation.sleep(1_000)
      assert.deepEqual(said, ['stream 1 open', 'stream 2 open', 'call 1 answered 0', 'call 2 answered 0'])
      connection.close()
    },
    { untilMs: 20_000 },
  )
})

/**
 * `lose` silently drops all traffic of the connections that exist then, as a firewall does that forgets idle
 * connections. New connections work.
 */
function forgetful(world: World): { readonly world: World; readonly lose: () => void } {
  let losses = 0
  const dial: World['network']['dial'] = (address, options, opened) =>
    world.network.dial(address, options, (result) => {
      if (!result.ok) return opened(result)
      const since = losses
      const { value } = result
      const connection: Connection = {
        localAddress: value.localAddress,
        remoteAddress: value.remoteAddress,
        tlsIdentity: undefined,
        certificateProblem: () => undefined,
        write: (bytes) => losses > since || value.write(bytes),
        bufferedBytes: () => 0,
        pause: () => value.pause(),
        resume: () => value.resume(),
        close: () => value.close(),
        reset: () => value.reset(),
      }
      const handlers = opened({ ok: true, value: connection })
      return (
        handlers && {
          onData: (bytes) => (losses > since ? undefined : handlers.onData(bytes)),
          onDrain: () => handlers.onDrain(),
          onClose: (reason) => handlers.onClose(reason),
        }
      )
    })
  return { world: { ...world, network: { ...world.network, dial } }, lose: () => void losses++ }
}

for (const timeoutMs of [300, 1_000, 2_000]) {
  test(`a connection that is lost without a word is replaced, though no call waits longer than ${timeoutMs} ms`, async () => {
    const simulation = createSimulation({ seed: 2, yieldMacrotask })
    const cluster = createSimCluster(simulation, 1)
    await simulation.runAsync(
      async () => {
        await simulation.sleep(3_000)
        const { world, lose } = forgetful(simulation.process('client').world)
        const client = connectClient(world, { endpoints: cluster.endpoints, timeoutMs })
        await client.put('k', 'v')
        await simulation.sleep(60_000)
        lose()
        const answered: boolean[] = []
        for (let i = 0; i < 30; i++) {
          answered.push(
            await client.get('k').then(
              () => true,
              () => false,
            ),
          )
          await simulation.sleep(100)
        }
        client.close()
        assert.ok(answered.slice(15).every(Boolean), JSON.stringify(answered))
      },
      { untilMs: 200_000 },
    )
  })
}

/** Concurrent GETs over one connection, against a simulated server. */
import assert from 'node:assert/strict'
import type { World } from '../platform/world/index.ts'
import { createHttpReader } from './http-get.ts'
import { clusterTest } from './simulated.testkit.ts'

const TIMES = { silenceLimitMs: 8_000, idleMs: 30_000 }

clusterTest('requests share a connection, which outlives failed ones and closes when idle', async (scene) => {
  const { simulation, cluster } = scene
  const { clock, network } = simulation.process('browser').world
  let dials = 0
  const counting: World['network'] = {
    ...network,
    dial(...given) {
      dials++
      network.dial(...given)
    },
  }
  const read = createHttpReader({ clock, network: counting }, TIMES)
  const asked = { address: cluster.endpoints[0] ?? '', path: '/metrics', timeoutMs: 2_000, maxBytes: 1_000_000 }
  const answers = await Promise.all([
    read({ ...asked, path: '/nothing' }),
    read({ ...asked, maxBytes: 10 }),
    read({ ...asked, timeoutMs: 0 }),
    read(asked),
    read({ ...asked, path: '/history' }),
  ])
  assert.deepEqual(
    answers.map((answer) => answer !== undefined),
    [false, false, false, true, true],
  )
  await simulation.sleep(TIMES.idleMs / 2)
  assert.match((await read(asked)) ?? '', /^skein_info/m)
  assert.equal(dials, 1)
  await simulation.sleep(TIMES.idleMs + 1)
  assert.match((await read(asked)) ?? '', /^skein_info/m)
  assert.equal(dials, 2)
})

clusterTest('a connection on which the server stays silent is replaced', async ({ simulation, cluster }) => {
  const { clock, network } = simulation.process('browser').world
  let dials = 0
  const firstIsDeaf: World['network'] = {
    ...network,
    dial(address, options, opened) {
      const isDeaf = ++dials === 1
      network.dial(address, options, (dialled) => {
        const handlers = opened(dialled)
        return isDeaf && handlers !== undefined ? { ...handlers, onData: () => undefined } : handlers
      })
    },
  }
  const read = createHttpReader({ clock, network: firstIsDeaf }, TIMES)
  const asked = { address: cluster.endpoints[0] ?? '', path: '/metrics', timeoutMs: 3_000, maxBytes: 1_000_000 }
  for (let i = 0; i < 3; i++) assert.equal(await read(asked), undefined)
  assert.notEqual(await read(asked), undefined)
  assert.equal(dials, 2)
})

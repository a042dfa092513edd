/** Idle watches have missed nothing, so they survive compactions and restarts. */
import assert from 'node:assert/strict'
import { text } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import { clusterTest } from './scenario.testkit.ts'

for (const silent of [undefined, false])
  clusterTest(
    `a quiet watch goes on after all servers have ${silent === undefined ? 'restarted' : 'crashed'}, although everything is compacted`,
    {},
    async (it) => {
      const leader = await it.leader()
      const { world } = it.simulation.process('quiet')
      const client = connectClient(world, { endpoints: it.cluster.endpoints })
      await client.put('settings/theme', 'dark')
      const watch = client.watch({ prefix: 'settings/' })
      await watch.started
      await it.fill(leader, 100)
      await it.compact(leader)
      await it.simulation.sleep(500)
      for (const server of it.cluster.servers) {
        if (silent === undefined) await new Promise<void>((done) => server.running?.stop(done))
        server.crash({ silent: false })
        await it.simulation.sleep(100)
        server.start()
        await it.leader()
      }
      await client.put('settings/theme', 'light')
      const step = await watch[Symbol.asyncIterator]().next()
      assert.ok(step.done !== true)
      assert.deepEqual(
        step.value.events.map(({ kv }) => text(kv.value)),
        ['light'],
      )
      client.close()
    },
  )

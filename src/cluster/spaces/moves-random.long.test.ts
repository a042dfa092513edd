/** Replicas move while servers crash and restart in a seeded random order. No acknowledged write is lost. */
import assert from 'node:assert/strict'
import { SkeinError, text } from '../../platform/base/index.ts'
import { connectClient } from '../../client/index.ts'
import { clusterTest } from '../member/scenario.testkit.ts'

const STEPS = 40
const SPACES = ['a', 'b', 'c'] as const

for (const seed of [1, 2, 3]) {
  const options = { servers: 5, seed, server: { replaceAfterMs: 2_000 } }
  clusterTest(`moves, drains and crashes in random order, seed ${seed}`, options, async (it) => {
    await it.leader()
    const { servers } = it.cluster
    const endpoints = servers.map(({ address }) => address)
    const client = connectClient(it.simulation.process('operator').world, { endpoints, timeoutMs: 5_000 })
    const ids = servers.map(({ running }) => running?.memberId ?? 0n)
    for (const name of SPACES) await client.spaces.create(name)
    let state = seed
    const draw = (count: number): number => {
      state = (state * 48_271) % 2_147_483_647
      return state % count
    }
    /** Failed calls are tolerated: only acknowledged writes are checked. */
    const tryTo = async (call: Promise<unknown>): Promise<boolean> =>
      call.then(
        () => true,
        (error: unknown) => {
          if (!(error instanceof SkeinError) || error.code === 'internal') throw error
          return false
        },
      )
    const acknowledged: (readonly [space: string, key: string])[] = []
    const steps = [
      async () => {
        const server = servers[draw(5)]
        // Crash one server at a time, so that every space keeps its quorum.
        if (servers.every(({ up }) => up)) server?.crash()
        else for (const one of servers) one.start()
      },
      async () => tryTo(client.spaces.move(SPACES[draw(3)] ?? 'a', ids[draw(5)] ?? 0n, ids[draw(5)] ?? 0n)),
      async () => tryTo(client.spaces.drain(ids[draw(5)], { undo: draw(2) === 0 })),
      async () => it.simulation.sleep(draw(4_000)),
    ]
    for (let step = 0; step < STEPS; step++) {
      for (const name of SPACES) {
        const key = `key-${step}`
        if (await tryTo(client.space(name).put(key, name))) acknowledged.push([name, key])
      }
      await steps[draw(steps.length)]?.()
    }
    for (const server of servers) server.start()
    await it.leader()
    for (const id of ids) await client.spaces.drain(id, { undo: true })
    const areSettled = async (): Promise<boolean> =>
      (await client.spaces.list())
        .slice(1)
        .every(({ replicas }) => replicas.length === 3 && replicas.every((copy) => copy.state === undefined))
    const endMs = it.simulation.nowMs + 60_000
    while (!(await areSettled())) {
      assert.ok(it.simulation.nowMs < endMs, 'every space has three copies again')
      await it.simulation.sleep(500)
    }
    assert.ok(acknowledged.length > STEPS)
    for (const [name, key] of acknowledged) {
      const found = await client.space(name).get(key)
      assert.equal(found === undefined ? undefined : text(found.value), name, `${key} of space ${name}`)
    }
    assert.ok(it.count('copy-moves') > 0)
  })
}

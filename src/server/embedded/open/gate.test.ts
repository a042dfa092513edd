/** A store that awaits a restore lets no dial through until a server with a leader reports that it has finished. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { checkCases } from '../../../platform/base/cases.testkit.ts'
import { failure, SkeinError } from '../../../platform/base/index.ts'
import { manualClock } from '../../../platform/world/manual-clock.testkit.ts'
import { Gate } from './gate.ts'

test('dials wait for the end of a restore, and are made again after an error', async () => {
  await checkCases({ word: 'open/gate', count: 60, reaches: ['opens after an error'] }, async (dice, reach) => {
    const clock = manualClock()
    const dialled: unknown[] = []
    const network = { dial: (address: string, { via }: { readonly via?: string }) => dialled.push(via ?? address) }
    const world = { clock, network } as never
    let report: { restore: string; status: { leader: bigint | undefined; revision: number } } | Error | undefined
    const link = {
      awaitsRestore: true,
      via: 'socket',
      condition: async () => (report instanceof Error ? Promise.reject(report) : report),
    }
    const links = {
      link: async () => link as never,
      problem: () => undefined,
      onConnection() {},
      whileStarted: () => undefined,
    }
    const gated = new Gate({ openWorld: () => world } as never, links, 'own:1').networkOf(world)
    const waiting = new Set<{ readonly to: string }>()
    let errorCount = 0
    for (let isOver = false; !isOver;) {
      const [leader, restore] = [dice.pick(1n, undefined), dice.pick('none', 'unfinished', 'finished')]
      const reported = { restore, status: { leader, revision: restore === 'none' ? dice.pick(1, 1, 2) : 9 } }
      report = dice.pick(
        reported,
        reported,
        reported,
        undefined,
        new SkeinError(failure('stopping', 'the server stops')),
      )
      const isTrusted = report === reported && leader !== undefined
      const fails = report instanceof Error || (isTrusted && restore === 'none' && reported.status.revision > 1)
      isOver = isTrusted && restore === 'finished'

      const address = dice.pick('own:1', 'peer:1')
      const dial = { to: address === 'own:1' ? 'socket' : address }
      waiting.add(dial)
      gated.dial(address, { timeoutMs: 1_000 }, () => void waiting.delete(dial))
      clock.advance(100)
      await setImmediate()
      clock.advance(0)
      assert.equal(waiting.size === 0, fails)
      assert.deepEqual(dialled.map(String).toSorted(), isOver ? Array.from(waiting, ({ to }) => to).toSorted() : [])
      errorCount += Number(fails)
    }
    if (errorCount > 0) reach('opens after an error')
    assert.equal(gated.whyHeld?.(), undefined)
  })
})

/** A restore to a time, from an archive whose writer's clock was wrong for a while. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ClockSide } from '../../../ops/archive/index.ts'
import { beginStore, onSite, textOf } from './site.testkit.ts'

const DAY_MS = 86_400_000

test('a clock that was ahead or behind for one write misleads no restore', async () => {
  const [before, after] = ['packed', 'delivered'] as const
  for (const [offsetMs, side] of [
    [DAY_MS, 'after'],
    [-DAY_MS, 'before'],
  ] as const)
    await onSite({}, async (site) => {
      const { machine, client } = await beginStore(site)
      const { clock } = machine.process.world
      const write = async (value: string): Promise<number> => {
        await client.put('order', value)
        await client.maintenance.archived()
        await site.simulation.sleep(1_000)
        const atMs = Math.floor(clock.wallMs())
        await site.simulation.sleep(1_000)
        return atMs
      }
      const restored = async (atMs: number, clockSide?: ClockSide): Promise<string | undefined> => {
        const { machine: copy } = await site.restore(atMs, false, clockSide)
        await site.start(copy, { backup: undefined })
        return textOf(site.connect(copy), 'order')
      }
      const earlyMs = await write(before)
      await write('shipped')
      const wallMs = clock.wallMs.bind(clock)
      clock.wallMs = () => wallMs() + offsetMs
      await write('at the wrong time')
      clock.wallMs = wallMs
      await write('sorted')
      const lateMs = await write(after)
      await write('a mistake')
      await site.stop(machine)

      const [earlySide, lateSide] = side === 'after' ? [undefined, side] : [side, undefined]
      await assert.rejects(restored(side === 'after' ? lateMs : earlyMs), { message: /clock was set back/ })
      assert.deepEqual([await restored(earlyMs, earlySide), await restored(lateMs, lateSide)], [before, after])
    })
})

import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import { test } from 'node:test'
import { simulationOf } from '../../../lab/sim/simulation.ts'
import { openArchiveTarget } from './archive-target.ts'

const skip = !existsSync('/dev/shm') && 'it needs a tmpfs'

test('the target is the only disk if the data directory is ephemeral, wherever the target is', { skip }, async (t) => {
  const { NODE_ENV } = process.env
  t.after(() => (NODE_ENV === undefined ? delete process.env['NODE_ENV'] : (process.env['NODE_ENV'] = NODE_ENV)))
  process.env['NODE_ENV'] = 'production'
  const { world } = simulationOf({ seed: 1 }).process('server')
  const isOnlyDisk = async (data: string, to: string) => (await openArchiveTarget(world, { to }, data)).isOnlyDisk
  assert.deepEqual(
    [await isOnlyDisk('/dev/shm/a', '/proc/b'), await isOnlyDisk('/proc/b', '/dev/shm/a')],
    [true, false],
  )
})

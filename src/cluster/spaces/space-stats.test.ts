import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY, groupId } from '../../platform/base/index.ts'
import { createSimulation } from '../../lab/index.ts'
import type { SplitPosition } from '../../protocol/wire/index.ts'
import { createTasks } from '../../platform/tasks/index.ts'
import { createSpaceStatsTracker } from './space-stats.ts'
import type { SpacesContext } from './context.ts'

const PART = groupId(3)

const SELF = 1n
const SPACES = [{ number: PART, copies: [{ server: SELF }] }]

test('keys received in a shard split do not count as client writes', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('S1')
  let revision = 1
  let receiving: SplitPosition | undefined = { type: 'key', key: EMPTY }
  const replica = {
    status: () => ({ role: 'leader' }),
    get store() {
      return { revision, addedBytes: 0, handover: { hasDiscarded: () => false }, oldVersionsRemovedTo: () => -1 }
    },
    get splits() {
      return { highest: 0, handoffs: [], receiving }
    },
  }
  const empty = { next: () => false, close: () => undefined }
  const tasks = createTasks(world)
  const figures = createSpaceStatsTracker({
    member: {
      self: SELF,
      world,
      tasks,
      groups: { get: (group: number) => (group === PART ? replica : undefined) },
      storage: { engine: { scan: () => empty } },
    },
    home: { spaces: () => SPACES },
    available: { countersOf: () => undefined },
    served: { changed: () => undefined },
  } as unknown as SpacesContext)
  simulation.run({ untilMs: 12_000 })
  revision = 1_000_000
  simulation.run({ untilMs: 18_000 })
  receiving = undefined
  simulation.run({ untilMs: 24_000 })
  revision += 10
  simulation.run({ untilMs: 40_000 })
  const { writesPerMinute = -1 } = figures.of(PART) ?? {}
  assert.ok(writesPerMinute > 0 && writesPerMinute < 200, `${writesPerMinute} writes a minute`)
  tasks.close()
})

test('the write rate can be encoded after a peer has raised the version vector by a huge amount', () => {
  const simulation = createSimulation({ seed: 1 })
  const { world } = simulation.process('S1')
  let writes = 0
  const tasks = createTasks(world)
  const figures = createSpaceStatsTracker({
    member: {
      self: SELF,
      world,
      tasks,
      storage: { engine: { scan: () => ({ next: () => false, close: () => undefined }) } },
    },
    home: { spaces: () => SPACES },
    available: { countersOf: () => ({ writes, grownBytes: 0 }) },
    served: { changed: () => undefined },
  } as unknown as SpacesContext)
  simulation.run({ untilMs: 12_000 })
  writes = 100 * 2 ** 48
  simulation.run({ untilMs: 24_000 })
  const { writesPerMinute = 0 } = figures.of(PART) ?? {}
  assert.ok(writesPerMinute > 0 && Number.isSafeInteger(writesPerMinute + 1), String(writesPerMinute))
  tasks.close()
})

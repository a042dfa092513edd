/** Races of an undo with the writes that only its extra conditions notice. */
import assert from 'node:assert/strict'
import { codecs } from '../index.ts'
import { queue, queueRace } from '../queue/races.testkit.ts'
import { raceTest, type Side } from '../races.testkit.ts'

const now = async ({ client }: Side): Promise<number> => (await client.historyBounds()).newestRevision

type Revisions = { readonly revision: number; readonly untilRevision: number }

async function during(side: Side, mistake: () => Promise<unknown>): Promise<Revisions> {
  const revision = await now(side)
  await mistake()
  return { revision, untilRevision: await now(side) }
}

async function undo({ client, name }: Side, revisions: Revisions): Promise<void> {
  await client.undo({ prefix: `${name}/`, ...revisions })
}

queueRace('an undo adds no timetable entry for a schedule that is deleted', {
  async given(side) {
    const set = async (everyMs: number): Promise<unknown> => queue(side).schedules.set('s', { everyMs }, 'tick')
    await set(1_000)
    // The schedule ends up as it was, but for its next tick. So the undo writes only the entry.
    return during(side, async () => {
      await set(2_000)
      await side.scene.simulation.sleep(2_000)
      await set(1_000)
      await side.client.deleteRange({ prefix: `${side.name}/timetable/` })
    })
  },
  call: undo,
  rival: async (side) => queue(side).schedules.delete('s'),
  outcomes: ['- | true | -'],
})

raceTest('an undo of the setting batched still counts the jobs in a worker’s batch', {
  given: async (side) => during(side, async () => queue(side).configure({ batched: true })),
  call: undo,
  async rival(side) {
    await queue(side).push('packed')
    await queue(side).take()
  },
  state: async (side) =>
    `${(await queue(side).counts()).active} active, batched: ${(await queue(side).settings()).batched}`,
  outcomes: ['- | - | 1 active, batched: false', '- | - | 1 active, batched: undefined'],
})

queueRace('an undo that removes a segment keeps the cursor of an earlier one', {
  async given(side) {
    await queue(side).configure({ batched: true })
    await queue(side).pushMany(['first', 'second'])
    return during(side, async () => queue(side).pushMany(['mistake', 'mistake']))
  },
  call: undo,
  rival: async (side) => (await queue(side).take()).complete(),
  state: async (side) => (await queue(side).take()).value,
  outcomes: ['- | - | second'],
})

queueRace('an undo that removes a segment keeps a cursor that sorts after it', {
  async given(side) {
    await queue(side).configure({ batched: true })
    return during(side, async () => queue(side).pushMany(['mistake', 'mistake']))
  },
  call: undo,
  rival: async ({ client, name }) => void (await client.put(`${name}/cursor`, 'z')),
  outcomes: ['- | - | cursor'],
})

raceTest('an undo spares a key of a recreated space that has the same revision', {
  async given(side) {
    await side.client.spaces.create(side.name, { replicas: 1 })
    const inSpace = { ...side, client: side.client.space(side.name) }
    await inSpace.client.put('other', '')
    return during(inSpace, async () => inSpace.client.put(`${side.name}/k`, 'mistake'))
  },
  async call({ client, name }, revisions) {
    const { conflicts } = await client.space(name).undo({ prefix: `${name}/`, ...revisions })
    return `${conflicts.length} in conflict`
  },
  async rival({ client, name, scene }) {
    await client.spaces.delete(name)
    await client.spaces.create(name, { replicas: 1 })
    for (const key of ['other', `${name}/k`]) await scene.clients[1].space(name).put(key, 'new')
  },
  state: async ({ name, scene }) =>
    (await scene.clients[1].space(name).with({ codec: codecs.text }).get(`${name}/k`))?.value,
  outcomes: ['wrong-cluster | - | new', '0 in conflict | - | new', '1 in conflict | - | new'],
})

queueRace('an undo returns no job to a queue whose limit was set and deleted again', {
  async given(side) {
    await queue(side).configure({ concurrency: 1 })
    await queue(side).push('limited', { id: 'a' })
    const revisions = await during(side, async () => side.client.deleteRange({ prefix: `${side.name}/` }))
    await queue(side).pause()
    await side.client.delete(`${side.name}/settings`)
    return revisions
  },
  call: undo,
  rival: async () => undefined,
  outcomes: ['- | - | -'],
})

raceTest('an undo copies no value of a deleted space into a recreated one', {
  async given(side) {
    await side.client.spaces.create(side.name, { replicas: 1 })
    const inSpace = { ...side, client: side.client.space(side.name) }
    await inSpace.client.put(`${side.name}/k`, 'secret')
    return during(inSpace, async () => inSpace.client.put(`${side.name}/k`, 'mistake'))
  },
  call: async ({ client, name, scene }, revisions) =>
    undo({ client: client.space(name), name, scene }, revisions).catch(({ code }) =>
      assert.equal(code, 'wrong-cluster'),
    ),
  async rival({ client, name, scene }) {
    await client.spaces.delete(name)
    await client.spaces.create(name, { replicas: 1 })
    for (const value of ['new', 'new']) await scene.clients[1].space(name).put(`${name}/k`, value)
  },
  state: async ({ name, scene }) =>
    (await scene.clients[1].space(name).with({ codec: codecs.text }).get(`${name}/k`))?.value,
  outcomes: ['- | - | new'],
})

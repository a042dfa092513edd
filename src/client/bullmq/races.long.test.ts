/** Races of the back end's optimistic transactions, one for each kind of fence. */
import type { JobJson, JobsOptions } from 'bullmq'
import { text } from '../../platform/base/index.ts'
import { requireBullmq } from '../../platform/world/node/index.ts'
import { raceTest, type Side } from '../races.testkit.ts'
import { named, start } from './backend.testkit.ts'
import { ImportTarget, openBackend, type SkeinBackend } from './index.ts'

const nowMs = ({ scene }: Side): number => Math.floor(scene.simulation.process('ann').world.clock.wallMs())

function open(side: Side): SkeinBackend {
  const { client, name } = side
  const host = { applicationMs: () => nowMs(side), loadBullmq: requireBullmq, borrow: () => ({ client, release() {} }) }
  return openBackend(host, name, { connection: { client } }, {})
}

const job = (side: Side, name: string, opts: JobsOptions = {}): JobJson =>
  ({ name, data: '{}', opts, timestamp: nowMs(side) }) as JobJson
const child = (side: Side): JobJson => ({
  ...job(side, 'child'),
  parent: { queueKey: `bull:${side.name}`, id: 'parent' },
})
const nameOf = async (side: Side, id: string): Promise<string | undefined> => (await open(side).getJobData(id))?.name

/** BullMQ's errors have no code of Skein's. */
const isDone = async (call: Promise<unknown>): Promise<boolean> =>
  call.then(
    () => true,
    () => false,
  )

/** Resolves with the name of the job that has the id afterwards. */
const addRival =
  (id: string) =>
  async (side: Side): Promise<string | undefined> => {
    await open(side).addJob(job(side, 'rival'), id)
    return nameOf(side, id)
  }

/** More keys than a transaction can compare one by one. */
const MANY_IDS = Array.from({ length: 25 }, (_, i) => `job-${i}`)

raceTest('an add does not overwrite a job with its id', {
  call: async (side) => open(side).addJob(job(side, 'caller'), 'a'),
  rival: addRival('a'),
  state: async (side) => nameOf(side, 'a'),
  outcomes: ['a | caller | caller', 'a | rival | rival'],
})

raceTest('generated ids skip one that is taken', {
  call: async (side) =>
    (await open(side).addJobs([1, 2, 3].map(() => ({ job: job(side, 'caller'), jobId: '' })))).length,
  rival: addRival('2'),
  state: async (side) => nameOf(side, '2'),
  outcomes: ['3 | caller | caller', '3 | rival | rival'],
})

raceTest('a large addBulk does not overwrite a job with one of its ids', {
  call: async (side) =>
    (await open(side).addJobs(MANY_IDS.map((jobId) => ({ job: job(side, 'caller'), jobId })))).length,
  rival: addRival('job-2'),
  state: async (side) => nameOf(side, 'job-2'),
  outcomes: ['25 | caller | caller', '25 | rival | rival'],
})

raceTest('a large addBulk of children does not revive their parent', {
  given: async (side) => open(side).addJob(job(side, 'parent', { delay: 60_000 }), 'parent'),
  call: async (side) => void (await isDone(open(side).addJobs(MANY_IDS.map((jobId) => ({ job: child(side), jobId }))))),
  rival: async (side) => open(side).remove('parent', false),
  state: async (side) => open(side).getState('parent'),
  outcomes: ['- | 1 | unknown'],
})

raceTest('a parent keeps waiting for a child that is added while the last one goes', {
  async given(side) {
    const backend = open(side)
    await backend.addJob(job(side, 'parent'), 'parent')
    await start(backend)
    await backend.addJob(child(side), 'first')
    await backend.moveToWaitingChildren('parent', 'token')
  },
  call: async (side) => open(side).remove('first', false),
  async rival(side) {
    await open(side).addJob(child(side), 'second')
    return open(side).getState('parent')
  },
  state: async (side) => open(side).getState('parent'),
  outcomes: ['1 | waiting | waiting', '1 | waiting-children | waiting-children'],
})

raceTest('an add restores the id counter of a queue that is obliterated', {
  given: addRival('first'),
  call: async (side) => open(side).addJob(job(side, 'caller'), 'a'),
  async rival(side) {
    await open(side).pause(true)
    await open(side).obliterate({ force: true, count: 1_000 })
  },
  async state(side) {
    const { kvs } = await side.client.range({ prefix: `bull:${side.name}`, keysOnly: true })
    return [await open(side).getState('a'), kvs.some(({ key }) => text(key).endsWith('last-id'))]
  },
  outcomes: ['a | - | ["unknown",false]', 'a | - | ["waiting",true]'],
})

raceTest('a completion does not revive a job that is obliterated', {
  async given(_, caller) {
    const backend = open(caller)
    await backend.addJob(job(caller, 'caller'), 'a')
    await start(backend)
    return backend
  },
  call: async (_, backend) => isDone(backend.moveToCompleted(named('a'), 1, false, 'token', true)),
  async rival(side) {
    await open(side).pause(true)
    await open(side).obliterate({ force: true, count: 1_000 })
  },
  state: async (side) => open(side).getState('a'),
  outcomes: ['false | - | unknown', 'true | - | unknown'],
})

async function importJob(side: Side, priority = 0): Promise<boolean> {
  const record = { name: 'imported', data: {}, opts: {}, timestamp: nowMs(side), priority }
  const target = new ImportTarget(side.client, `bull:${side.name}`, 0, () => nowMs(side))
  const operation = await target.plan({ id: 'a', record, dueMs: 0, deduplicatesMs: undefined })
  if (operation === undefined) return false
  const {
    responses: [response],
  } = await side.client.txn({ compare: [], success: [operation.request], failure: [] })
  return response?.type === 'txn' && response.txn.succeeded
}

raceTest('an import does not overwrite a job with its id', {
  call: async (side) => importJob(side),
  rival: addRival('a'),
  state: async (side) => nameOf(side, 'a'),
  outcomes: ['false | rival | rival', 'true | imported | imported'],
})

raceTest('an import with a priority conflicts with an obliterate', {
  async given(side) {
    await open(side).addJob(job(side, 'first', { priority: 1 }), 'first')
    await open(side).pause(true)
  },
  call: async (side) => importJob(side, 1),
  rival: async (side) => void (await open(side).obliterate({ force: true, count: 1_000 })),
  state: async (side) => open(side).getState('a'),
  outcomes: ['false | - | unknown', 'true | - | prioritized', 'true | - | unknown'],
})

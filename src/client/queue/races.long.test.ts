/** Races of claims, dead jobs and reused ids: no job is lost, run twice or overwritten. */
import type { Job } from '../index.ts'
import type { Side } from '../races.testkit.ts'
import { codecs } from '../base/codec.ts'
import { dueKey, queueView } from './key-layout.ts'
import { cancel, delayOld, has, HOUR_MS, push, pushOld, queue, queueRace, start, take } from './races.testkit.ts'

const kill = async (job: Job<string>): Promise<void> => job.fail(new Error('broken'), { final: true })
const pushDead = async (side: Side): Promise<void> => kill(await start(side, 'dead'))
const retry = async (side: Side): Promise<void> => queue(side).dead.retry('a')
const deleteDead = async (side: Side): Promise<boolean> => queue(side).dead.delete('a')

/** Takes an active job from its worker. */
async function takeOver(side: Side): Promise<string | undefined> {
  const isActive = await side.client.with({}).delete(`${side.name}/claims/a`)
  return isActive ? take(side) : undefined
}

async function startAfterDead(rival: Side, caller: Side): Promise<Job<string>> {
  await pushDead(rival)
  return start(caller, 'new')
}

async function pushDue(side: Side): Promise<void> {
  await push(side, 'old', { delayMs: 100 })
  await side.scene.simulation.sleep(200)
}

const taking = { given: pushOld, call: take }

queueRace('a take leaves no claim on a job that is cancelled', {
  ...taking,
  rival: cancel,
  outcomes: ['- | true | -', 'old | false | claims/a jobs/a=old'],
})

queueRace('two takes do not get the same job', {
  ...taking,
  rival: take,
  outcomes: ['- | old | claims/a jobs/a=old', 'old | - | claims/a jobs/a=old'],
})

queueRace('a take starts no job after a pause', {
  ...taking,
  async rival(side) {
    await queue(side).pause()
    return `${(await queue(side).counts()).active} active`
  },
  outcomes: ['- | 0 active | jobs/a=old', 'old | 1 active | claims/a jobs/a=old'],
})

queueRace('a take keeps a stale due time that gets a job', {
  ...taking,
  given: async ({ client, name }) => client.put(`${name}/due/${dueKey(1, 'a')}`, ''),
  // The writes of a delayed push that arrives after its due time.
  async rival({ client, name }) {
    const { op } = queueView(client, { codec: codecs.json(), prefix: `${name}/` })
    await client
      .txn()
      .do(op.put('later/a', 1), op.put(`due/${dueKey(1, 'a')}`, 0))
      .commit()
  },
  outcomes: ['- | - | due/N-a later/a=1', '1 | - | claims/a jobs/a=1'],
})

queueRace('two takes promote a due job once, and leave no due time', {
  ...taking,
  given: pushDue,
  rival: take,
  outcomes: ['- | old | about/a claims/a jobs/a=old', 'old | - | about/a claims/a jobs/a=old'],
})

queueRace('a take does not promote a due job that is postponed', {
  ...taking,
  // The take claims this job, so it would not notice that the other is early.
  async given(side) {
    await queue(side).push('urgent', { priority: 1 })
    await pushDue(side)
  },
  rival: async (side) => push(side, 'new', { replace: true, delayMs: HOUR_MS }),
  state: async (side) => (await queue(side).get('a'))?.state,
  outcomes: ['urgent | false | delayed'],
})

queueRace('a take does not delay a due job whose value is replaced', {
  ...taking,
  given: pushDue,
  // The first write of a replacement with the same due time.
  rival: async (side) => (await has(side, 'later/a')) && Boolean(await side.client.put(`${side.name}/later/a`, 'new')),
  state: take,
  outcomes: ['new | true | -', 'old | false | -'],
})

queueRace('a requeue leaves the claim of the next worker alone', {
  given: async (_, caller) => start(caller, 'old'),
  call: async (_, job) => job.requeue(),
  rival: takeOver,
  outcomes: ['- | - | jobs/a=old', '- | old | claims/a jobs/a=old'],
})

queueRace('a worker does not dead-letter a job that it has lost', {
  given: async (_, caller) => start(caller, 'old'),
  call: async (_, job) => kill(job),
  rival: takeOver,
  outcomes: ['- | - | dead/a=old', 'lease-lost | old | claims/a jobs/a=old'],
})

queueRace('a failure does not overwrite the value that waits behind the job', {
  given: async (_, caller) => start(caller, 'old', { replace: true, afterActive: true }),
  call: async (_, job) => job.fail(new Error('broken'), { delayMs: HOUR_MS }),
  rival: async (side) => push(side, 'new', { replace: true, afterActive: true, delayMs: HOUR_MS }),
  outcomes: ['- | false | about/a due/N-a later/a=new'],
})

queueRace('a retry does not revive a dead job that is deleted', {
  given: pushDead,
  call: retry,
  rival: deleteDead,
  outcomes: ['- | false | about/a jobs/a=dead', 'already-exists | true | -', 'not-found | true | -'],
})

queueRace('a retry does not overwrite a waiting job', {
  given: pushDead,
  call: retry,
  rival: pushOld,
  outcomes: ['- | false | about/a jobs/a=dead', 'already-exists | true | dead/a=dead jobs/a=old'],
})

queueRace('a retry does not double a delayed job', {
  given: pushDead,
  call: retry,
  rival: delayOld,
  outcomes: ['- | false | about/a jobs/a=dead', 'already-exists | true | about/a dead/a=dead due/N-a later/a=old'],
})

queueRace('a cancel keeps the records of a later job with its id', {
  async given(side) {
    await queue(side).configure({ keepDone: '1h' })
    await pushOld(side)
  },
  call: cancel,
  async rival(side) {
    if (await has(side, 'jobs/a')) return 'too early'
    return (await start(side, 'new', { keepResult: '1h' })).complete()
  },
  outcomes: ['true | - | done/a results/a', 'true | too early | -'],
})

queueRace('a cancel does not hide a later dead job with its id', {
  async given(side) {
    await pushDead(side)
    await pushOld(side)
  },
  call: cancel,
  rival: async (side) => kill(await start(side, 'new')),
  state: async (side) => (await queue(side).get('a'))?.state,
  outcomes: ['false | - | dead', 'true | - | dead'],
})

queueRace('renaming does not revive a dead job that is deleted', {
  given: startAfterDead,
  call: async (_, job) => kill(job),
  rival: deleteDead,
  outcomes: ['- | false | dead/a=new dead/a~N=dead', '- | true | dead/a=new', '- | true | dead/a~N=dead'],
})

queueRace('a worker that has lost its job does not rename the dead one', {
  given: startAfterDead,
  call: async (_, job) => kill(job),
  rival: async (side) => ((await has(side, 'dead/a')) ? takeOver(side) : 'too late'),
  outcomes: [
    '- | - | dead/a=new dead/a~N=dead',
    '- | too late | dead/a=new dead/a~N=dead',
    'lease-lost | new | claims/a dead/a=dead jobs/a=new',
  ],
})

queueRace('renaming does not overwrite a dead job that has the new id', {
  async given(rival, caller) {
    const job = await startAfterDead(rival, caller)
    const id = `a~${(await rival.client.get(`${rival.name}/dead/a`))?.modRevision}`
    await kill(await start(rival, 'namesake', { id }))
    return job
  },
  call: async (_, job) => kill(job),
  rival: async () => undefined,
  state: async ({ client, name }) => (await client.range({ prefix: `${name}/dead/` })).count,
  outcomes: ['- | - | 3'],
})

const schedule =
  (hours: number) =>
  async (side: Side): Promise<void> =>
    queue(side).schedules.set('s', { everyMs: hours * HOUR_MS + 1 }, 'tick')

queueRace('two changes of a schedule leave one entry in the timetable', {
  given: schedule(1),
  call: schedule(2),
  rival: schedule(3),
  outcomes: ['- | - | schedules/s timetable/N-s'],
})

queueRace('deleting a schedule that changes leaves no entry in the timetable', {
  given: schedule(1),
  call: async (side) => queue(side).schedules.delete('s'),
  rival: schedule(2),
  outcomes: ['true | - | -', 'true | - | schedules/s timetable/N-s'],
})

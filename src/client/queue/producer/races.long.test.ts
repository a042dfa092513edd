/** Races of the calls that add, cancel, promote, replace and purge jobs: no job is lost, revived or overwritten. */
import type { Side } from '../../races.testkit.ts'
import { cancel, delayOld, HOUR_MS, legacy, push, pushOld, queue, queueRace, start, take } from '../races.testkit.ts'

const promote = async (side: Side): Promise<boolean> => queue(side).promote('a')
const purge = async (side: Side): Promise<number> => queue(side).purge()
/** Without `force`, it would spare a job that has no metadata. */
const purgeUnmarked = async (side: Side): Promise<number> => queue(side).purge({ force: true })
const replace = async (side: Side): Promise<boolean> => push(side, 'new', { replace: true })
const postpone = async (side: Side): Promise<boolean> => push(side, 'new', { replace: true, delayMs: 2 * HOUR_MS })
const debounce = async (side: Side, value: string): Promise<boolean> =>
  push(side, value, { replace: true, afterActive: true })

const asOperation =
  (method: 'cancel' | 'promote') =>
  async (side: Side): Promise<unknown> =>
    (await side.client.txn().do(queue(side).op[method]('a')).commit()).results[0]

/** The job `a` is due, and a more urgent one waits. */
async function dueBehindUrgent(side: Side): Promise<void> {
  await queue(side).push('urgent', { priority: 1 })
  await push(side, 'old', { delayMs: 100 })
  await side.scene.simulation.sleep(200)
}

/** Taking the urgent job promotes `a`, which then runs without a change to its metadata. */
async function runByLegacyWorker(side: Side): Promise<boolean> {
  await (await queue(side).take()).complete()
  return legacy.complete(side)
}

async function pushPacked(side: Side): Promise<readonly string[]> {
  await queue(side).configure({ batched: true })
  return queue(side).pushMany(['x', 'y', 'z'])
}

queueRace('a push does not overwrite a waiting job', {
  call: async (side) => push(side, 'new'),
  rival: pushOld,
  outcomes: ['false | true | jobs/a=old', 'true | false | jobs/a=new'],
})

queueRace('a push does not double a delayed job', {
  call: async (side) => push(side, 'new'),
  rival: delayOld,
  outcomes: ['false | true | about/a due/N-a later/a=old', 'true | false | jobs/a=new'],
})

for (const [method, call] of [
  ['cancel', cancel],
  ['op.cancel', asOperation('cancel')],
] as const) {
  queueRace(`${method} spares a job that a 0.1.0 worker claims`, {
    given: pushOld,
    call,
    rival: legacy.claim,
    outcomes: ['false | true | claims/a jobs/a=old', 'true | false | -'],
  })

  queueRace(`${method} leaves no due time of a job that is postponed`, {
    given: delayOld,
    call,
    rival: postpone,
    outcomes: ['true | false | -', 'true | true | about/a due/N-a later/a=new'],
  })
}

queueRace('op.cancel in an else branch leaves no due time of a job that is postponed', {
  given: delayOld,
  async call(side) {
    const never = side.client.with({}).when('missing').exists()
    return (await side.client.txn().if(never).else(queue(side).op.cancel('a')).commit()).results[0]
  },
  rival: postpone,
  outcomes: ['true | false | -', 'true | true | about/a due/N-a later/a=new'],
})

queueRace('the request of an op.cancel that was never prepared deletes nothing', {
  given: async (side) => Promise.all([delayOld(side), push(side, 'plain', { id: 'b' })]),
  async call(side) {
    const success = ['a', 'b'].map((id) => queue(side).op.cancel(id).request)
    await side.client.txn({ compare: [], success, failure: [] })
  },
  rival: async () => undefined,
  outcomes: ['- | - | about/a due/N-a jobs/b=plain later/a=old'],
})

for (const [method, call] of [
  ['promote', promote],
  ['op.promote', asOperation('promote')],
] as const) {
  queueRace(`${method} does not revive a job that has run`, {
    given: dueBehindUrgent,
    call,
    rival: runByLegacyWorker,
    outcomes: ['false | true | about/a', 'true | true | about/a'],
  })

  queueRace(`${method} does not overwrite the job of a 0.1.0 producer`, {
    given: delayOld,
    call,
    rival: legacy.push,
    outcomes: ['true | false | about/a jobs/a=old', 'true | true | about/a due/N-a jobs/a=legacy later/a=old'],
  })

  queueRace(`${method} does not write back metadata that has changed`, {
    given: delayOld,
    call,
    rival: async ({ client, name }) => client.with({}).delete(`${name}/about/a`),
    outcomes: ['true | true | jobs/a=old'],
  })
}

queueRace('op.promote finds a job that is pushed before its transaction commits', {
  given: async () => undefined,
  async call(side) {
    const keys = side.client.with({ prefix: `${side.name}-event/` })
    await side.client.txn().do(keys.op.put('paid', true), queue(side).op.promote('a')).commit()
  },
  async rival(side) {
    const keys = side.client.with({ prefix: `${side.name}-event/` })
    const waiting = queue(side).op.push('old', { id: 'a', delayMs: HOUR_MS })
    return (await side.client.txn().if(keys.when('paid').missing()).do(waiting).commit()).succeeded
  },
  outcomes: ['- | false | -', '- | true | about/a jobs/a=old'],
})

queueRace('replace spares a job that a 0.1.0 worker claims', {
  given: pushOld,
  call: postpone,
  rival: legacy.claim,
  outcomes: ['already-exists | true | claims/a jobs/a=old', 'false | false | about/a due/N-a later/a=new'],
})

queueRace('a replacement starts at its first attempt, although its predecessor is tried', {
  given: async (side) => push(side, 'old', { attempts: 5 }),
  call: replace,
  rival: async (side) => (await queue(side).take()).requeue(),
  state: async (side) =>
    queue(side)
      .take()
      .then(({ value, attempt }) => `${value} in attempt ${attempt}`),
  outcomes: ['false | - | new in attempt 1'],
})

queueRace('replace reports a new job if the waiting one is cancelled', {
  given: pushOld,
  call: postpone,
  rival: cancel,
  outcomes: ['false | true | -', 'true | true | about/a due/N-a later/a=new'],
})

queueRace('replace reports a new job if the delayed one has run', {
  given: dueBehindUrgent,
  call: postpone,
  rival: runByLegacyWorker,
  outcomes: ['false | false | about/a due/N-a later/a=new', 'true | true | about/a due/N-a later/a=new'],
})

queueRace('replace does not revive its job after a cancel', {
  given: pushOld,
  call: replace,
  rival: cancel,
  outcomes: ['false | true | -', 'true | true | jobs/a=new'],
})

queueRace('replace does not overwrite a job that a 0.1.0 producer pushes after it', {
  given: pushOld,
  call: replace,
  rival: legacy.push,
  outcomes: ['false | false | about/a jobs/a=new', 'false | true | about/a due/N-a jobs/a=legacy later/a=new'],
})

queueRace('afterActive adds a job of its own if the active one completes', {
  given: async (side) => start(side, 'old', { replace: true, afterActive: true }),
  call: async (side) => debounce(side, 'new'),
  rival: async (_, job) => job.complete(),
  outcomes: ['false | - | about/a due/N-a later/a=new', 'true | - | about/a jobs/a=new'],
})

queueRace('two values behind an active job share one due time', {
  given: async (side) => start(side, 'old', { replace: true, afterActive: true }),
  call: async (side) => debounce(side, 'new'),
  rival: async (side) => debounce(side, 'other'),
  outcomes: [
    'false | false | about/a claims/a due/N-a jobs/a=old later/a=new',
    'false | false | about/a claims/a due/N-a jobs/a=old later/a=other',
  ],
})

queueRace('purge does not count a delayed job that is cancelled', {
  given: delayOld,
  call: purge,
  rival: cancel,
  outcomes: ['0 | true | -', '1 | false | -'],
})

queueRace('purge spares a job that is taken', {
  given: pushOld,
  call: purgeUnmarked,
  rival: take,
  outcomes: ['0 | old | claims/a jobs/a=old', '1 | - | -'],
})

queueRace('purge spares the metadata of an active job that has a successor', {
  given: async (side) => start(side, 'old', { replace: true, afterActive: true }),
  call: purge,
  rival: async (side) => debounce(side, 'new'),
  outcomes: ['0 | false | about/a claims/a due/N-a jobs/a=old later/a=new', '1 | false | about/a claims/a jobs/a=old'],
})

queueRace('purge spares a job that is pushed after its scan', {
  given: pushOld,
  call: purgeUnmarked,
  rival: async (side) => [await cancel(side), await push(side, 'new')],
  outcomes: ['0 | [true,true] | jobs/a=new', '1 | [false,true] | jobs/a=new', '1 | [true,true] | -'],
})

queueRace('purge does not count a packed job that is cancelled', {
  given: pushPacked,
  call: purge,
  rival: async (side, ids) => queue(side).cancel(ids[1] ?? ''),
  outcomes: ['2 | true | -', '3 | false | -'],
})

for (const [place, cursor] of [
  ['before', '0'],
  ['after', 'z'],
] as const)
  queueRace(`purge keeps a cursor that sorts ${place} the segment`, {
    given: pushPacked,
    call: purge,
    rival: async ({ client, name }) => void (await client.put(`${name}/cursor`, cursor)),
    outcomes: ['3 | - | cursor'],
  })

queueRace('op.push replaces no job that a worker takes before the commit', {
  given: pushOld,
  async call(side) {
    await side.client
      .txn()
      .do(queue(side).op.push('new', { id: 'a', replace: true, delayMs: HOUR_MS }))
      .commit()
  },
  rival: take,
  outcomes: ['- | - | about/a due/N-a later/a=new', 'already-exists | old | claims/a jobs/a=old'],
})

const cancelTwoPacked = {
  given: pushPacked,
  async call(side: Side, ids: readonly string[]) {
    const removals = ids.slice(0, 2).map((id) => queue(side).op.cancel(id))
    return (
      await side.client
        .txn()
        .do(...removals)
        .commit()
    ).results
  },
  state: take,
}

queueRace('cancelling packed jobs does not revive one that another client cancels', {
  ...cancelTwoPacked,
  rival: async (side, ids) => queue(side).cancel(ids[2] ?? ''),
  outcomes: ['[true,true] | true | -'],
})

queueRace('cancelling packed jobs spares one that is taken', {
  ...cancelTwoPacked,
  rival: take,
  outcomes: ['[false,true] | x | z', '[true,true] | z | -'],
})

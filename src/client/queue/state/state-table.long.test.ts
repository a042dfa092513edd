/**
 * Every state of a job against every public call. A cell has the call's result, and the values that run afterwards, in
 * order. In each, all listings must agree after the call, every job keeps its options, and no key may be left once the queue is drained.
 *
 * A new state needs an entry in `STATES`, and is then tried with every call.
 */
import assert from 'node:assert/strict'
import { SkeinError, text } from '../../../platform/base/index.ts'
import {
  codecs,
  listClaims,
  type Client,
  type Job,
  type JobQueue,
  type Operation,
  type PushOptions,
} from '../../index.ts'
import { clusterTest, type Scene } from '../../simulated.testkit.ts'
import { readDueKey, recordsOf } from '../key-layout.ts'

type Cell = {
  readonly client: Client
  readonly name: string
  readonly queue: JobQueue<string>
  id: string
  /** The claim on the job, while it is active. */
  job?: Job<string> | undefined
  /** Resolves when the worker of a run has let go of it. */
  stopped?: Promise<void>
  isSuspending?: boolean
}
type Action = (cell: Cell) => Promise<unknown>

const KEPT = { id: 'a', keepResult: '1h', attempts: 7 } as const
const LATER = { delay: '1h' } as const
const DEBOUNCED = { replace: true, afterActive: true } as const

const push =
  (value: string, options: PushOptions & { readonly replace?: boolean } = {}): Action =>
  async ({ queue }) =>
    queue.push(value, { ...KEPT, ...options })
const follow = push('next', { ...DEBOUNCED, ...LATER })
const take: Action = async (cell) => (cell.job = await cell.queue.take())
const end =
  (how: (job: Job<string>, cell: Cell) => Promise<unknown>): Action =>
  async (cell) => {
    const { job } = cell
    cell.job = undefined
    return job && how(job, cell)
  }
const complete = end(async (job) => job.completeWith(job.value))
const fail = end(async (job) => job.fail('broken', LATER))
const kill = end(async (job) => job.fail('broken', { final: true }))
const requeue = end(async (job) => job.requeue())
const succeed = (options = {}): Action =>
  end(async (job, { queue }) => job.complete(queue.op.push('successor', { ...KEPT, id: job.id, ...options })))

async function pushPacked(cell: Cell): Promise<void> {
  await cell.queue.configure({ batched: true })
  cell.id = await cell.queue.push('old')
  assert.equal((await cell.client.range({ prefix: `${cell.name}/segments/` })).count, 1)
}

/** Like `take`, but a worker has the job, and has run a step. It claims no other. */
const run: Action = async (cell) =>
  new Promise((resolve) => {
    const handle = async (job: Job<string>): Promise<void> => {
      await job.step('first', () => 1)
      resolve((cell.job = job))
      await new Promise((ended) => job.signal.addEventListener('abort', () => ended(void worker.stop())))
      // A handler that continues after a suspension has its run woken.
      if (cell.isSuspending === true) await new Promise(() => undefined)
    }
    const worker = cell.queue.work(handle, { onError: () => undefined })
    cell.stopped = worker.stopped
  })
const suspend = (wait: (job: Job<string>, cell: Cell) => Promise<unknown>): Action =>
  end(async (job, cell) => {
    cell.isSuspending = true
    await Promise.race([wait(job, cell), cell.stopped])
  })
const sleep = suspend(async (job) => job.sleep('nap', '1h'))
const backOff = suspend(async (job) => job.step('second', (step) => step.fail('broken', LATER)))
const waitFor = suspend(async (job, { client }) =>
  job.waitFor('event', async (tx) => tx.get(client.with({ prefix: 'events/' }), job.id), { timeout: '1h' }),
)
const map = suspend(async (job, { client, name }) => job.map('all', client.queue(`children-of-${name}`), [1, 2]))
const wake: Action = async (cell) => commit(cell, cell.queue.op.wake(cell.id))

/** The ways into each state. They must all behave alike. */
const STATES = {
  absent: [[]],
  waiting: [[push('old')], [push('first'), take, complete, push('old')]],
  wokenRun: [[push('old'), run, waitFor, wake]],
  delayed: [
    [push('old', LATER)],
    [push('old'), take, fail],
    [push('first'), take, push('old', { ...DEBOUNCED, ...LATER }), complete],
  ],
  sleepingRun: [
    [push('old'), run, sleep],
    [push('old'), run, backOff],
  ],
  /** A run in `waitFor` or `map`. */
  suspended: [
    [push('old'), run, waitFor],
    [push('old'), run, map],
  ],
  active: [[push('old'), take]],
  activeRun: [[push('old'), run]],
  followedRun: [[push('old'), run, follow]],
  followed: [
    [push('old', DEBOUNCED), take, follow],
    [push('old'), take, follow],
  ],
  requeued: [[push('old', DEBOUNCED), take, follow, requeue]],
  successor: [[push('first'), take, succeed(LATER)]],
  dead: [
    [push('old'), take, kill],
    [push('old'), run, kill],
  ],
  secondRun: [[push('first'), take, kill, push('old')]],
  done: [[push('old'), take, complete]],
  inSegment: [[pushPacked]],
  inBatch: [[pushPacked, take]],
} as const satisfies Record<string, readonly (readonly Action[])[]>
type State = keyof typeof STATES

/** A run behaves like any other job, unless a row has a cell for it. */
const RUN_STATES = {
  wokenRun: 'waiting',
  sleepingRun: 'delayed',
  suspended: 'delayed',
  activeRun: 'active',
  followedRun: 'followed',
} as const
type RunState = keyof typeof RUN_STATES
type AllCells = Readonly<Record<Exclude<State, RunState>, string> & Partial<Record<RunState, string>>>

function withRuns(cells: Partial<AllCells>): Partial<AllCells> {
  const alike = Object.entries(RUN_STATES).filter(([, like]) => like in cells)
  return { ...Object.fromEntries(alike.map(([state, like]) => [state, cells[like]])), ...cells }
}

type Row<Cells = AllCells> = {
  /** They are equivalent. */
  readonly calls: readonly Action[]
  /** Each is `RESULT: RUNS`, or only the result if the call changes nothing. */
  readonly cells: Cells
}

const commit = async <R>({ client }: Cell, operation: Operation<R>): Promise<R> =>
  (await client.txn().do(operation).commit()).results[0] as R

const change = (method: 'cancel' | 'promote'): readonly Action[] => [
  async ({ queue, id }) => queue[method](id),
  async (cell) => commit(cell, cell.queue.op[method](cell.id)),
]

const pushes = (options: object): readonly Action[] => [
  async ({ queue, id }) => (await queue.push('new', { ...options, id, withOutcome: true })).isNew,
  async (cell) => (await commit(cell, cell.queue.op.push('new', { ...options, id: cell.id, withOutcome: true }))).isNew,
]

/** The values that run in each state if no call changes it. `~` marks one that is not due yet. */
const UNCHANGED: AllCells = {
  absent: '',
  waiting: 'old',
  delayed: '~old',
  active: '',
  followed: '~next',
  requeued: 'old ~next',
  successor: '~successor',
  dead: '',
  secondRun: 'old',
  done: '',
  inSegment: 'old',
  inBatch: '',
}

/** The cells of a row whose call has this result, and changes nothing, in most states. */
const mostly = (result: string, others: Partial<Row['cells']> = {}): Row['cells'] => ({
  ...(Object.fromEntries(Object.keys(UNCHANGED).map((state) => [state, result])) as Row['cells']),
  ...others,
})

/** The cells of the runs that no worker has. */
const ofRuns = (cell: string): Partial<AllCells> => ({ wokenRun: cell, sleepingRun: cell, suspended: cell })

const replacing = (runs: string): Row['cells'] => ({
  absent: `true: ${runs}`,
  waiting: `false: ${runs}`,
  delayed: `false: ${runs}`,
  ...ofRuns('already-exists'),
  active: 'already-exists',
  followed: 'already-exists',
  requeued: `false: ${runs}`,
  successor: `false: ${runs}`,
  dead: `true: ${runs}`,
  secondRun: `false: ${runs}`,
  done: `true: ${runs}`,
  inSegment: 'invalid-request',
  inBatch: 'invalid-request',
})

const removing = (none: string, one: string, two: string): Row['cells'] => ({
  absent: none,
  waiting: `${one}:`,
  delayed: `${one}:`,
  ...ofRuns(none),
  active: none,
  followed: `${one}:`,
  requeued: `${two}:`,
  successor: `${one}:`,
  dead: none,
  secondRun: `${one}:`,
  done: none,
  inSegment: `${one}:`,
  inBatch: none,
})

const undone =
  (action: Action): Action =>
  async (cell) => {
    const revision = (await cell.client.range({ key: 'any' })).header?.revision ?? 0
    await outcomeOf(action(cell))
    await cell.client.undo({ prefix: `${cell.name}/`, revision })
  }

row('get and list', {
  calls: [async (cell) => `${describe(await cell.queue.get(cell.id))} in [${(await listed(cell)).join(', ')}]`],
  cells: {
    absent: '- in []',
    waiting: 'waiting old in [waiting old]',
    delayed: 'delayed old in [delayed old]',
    active: 'active old in [active old]',
    followed: 'active old in [active old, delayed next]',
    requeued: 'waiting old in [waiting old, delayed next]',
    successor: 'delayed successor in [delayed successor]',
    dead: 'dead old in [dead old]',
    secondRun: 'waiting old in [waiting old, dead first]',
    done: 'done old in []',
    inSegment: 'waiting old in [waiting old]',
    inBatch: 'active old in [active old]',
  },
})

row('done.get', {
  calls: [async ({ queue, id }) => (await queue.done.get(id))?.value],
  cells: mostly('-', { done: 'old' }),
})

row('result', {
  calls: [async (cell) => whileAwaited(cell, drain)],
  cells: {
    absent: 'no-result',
    waiting: 'old:',
    delayed: 'old:',
    active: 'old:',
    followed: 'next:',
    requeued: 'next:',
    successor: 'successor:',
    dead: 'job-failed',
    secondRun: 'old:',
    done: 'old',
    inSegment: 'no-result:',
    inBatch: 'no-result',
  },
})

row('result of a cancelled job', {
  calls: [async (cell) => whileAwaited(cell, async () => [await cell.queue.cancel(cell.id), await drain(cell)])],
  cells: mostly('no-result:', { active: 'old', ...ofRuns('old:'), dead: 'job-failed', done: 'old' }),
})

row('push', {
  calls: pushes({}),
  cells: mostly('false', { absent: 'true: new', dead: 'true: new', done: 'true: new' }),
})

row('pushMany', {
  calls: [async ({ queue, id }) => void (await queue.pushMany(['new'], { each: () => ({ id }) }))],
  cells: mostly('-', { absent: '-: new', dead: '-: new', done: '-: new' }),
})

row('replace', { calls: pushes({ replace: true }), cells: replacing('new') })

row('replace with a delay', { calls: pushes({ replace: true, delay: '2h' }), cells: replacing('~new') })

row('afterActive', {
  calls: pushes(DEBOUNCED),
  cells: { ...replacing('new'), active: 'false: new', followed: 'false: ~new' },
})

row('cancel', { calls: change('cancel').slice(0, 1), cells: removing('false', 'true', 'true') })

row('op.cancel', {
  calls: change('cancel').slice(1),
  cells: {
    ...removing('false', 'true', 'true'),
    ...ofRuns('already-exists'),
    activeRun: 'already-exists',
    followedRun: 'already-exists',
  },
})

row('cancel with force', {
  calls: [
    async (cell) => {
      cell.job = undefined
      return cell.queue.cancel(cell.id, { force: true })
    },
  ],
  cells: { ...removing('false', 'true', 'true'), ...ofRuns('true:'), active: 'true:', inBatch: 'true:' },
})

row('purge', { calls: [async ({ queue }) => queue.purge()], cells: removing('0', '1', '2') })

row('promote', {
  calls: change('promote'),
  cells: mostly('false', {
    delayed: 'true: old',
    followed: 'true: next',
    requeued: 'true: old next',
    successor: 'true: successor',
  }),
})

row('op.wake', { calls: [wake], cells: mostly('false', { suspended: 'true: old' }) })

row('dead.retry', {
  calls: [async ({ queue, id }) => queue.dead.retry(id)],
  cells: mostly('not-found', { dead: '-: old', secondRun: 'already-exists' }),
})

row('dead.retryAll', {
  calls: [async ({ queue }) => queue.dead.retryAll().then(({ retried, left }) => `${retried.length}+${left.length}`)],
  cells: mostly('0+0', { dead: '1+0: old', secondRun: '0+1' }),
})

row('dead.delete', {
  calls: [async ({ queue, id }) => queue.dead.delete(id)],
  cells: mostly('false', { dead: 'true', secondRun: 'true' }),
})

row('undo', {
  calls: [undone(async ({ queue }) => queue.purge({ force: true }))],
  cells: mostly('-', { suspended: '-: old' }),
})

row('undo of a replacement', {
  calls: [undone(pushes({ ...DEBOUNCED, delay: '2h' })[0] as Action)],
  cells: mostly('-'),
})

// The calls of the worker that has the job.

partialRow('job.complete', {
  calls: [complete, kill, end(async (job, { queue }) => job.complete(queue.op.cancel(job.id)))],
  cells: { active: '-:', followed: '-: ~next', inBatch: '-:' },
})

partialRow('job.fail', {
  calls: [fail, end(async (job) => job.requeue(LATER))],
  cells: { active: '-: ~old', followed: '-: ~next', inBatch: '-: ~old' },
})

partialRow('job.requeue', {
  calls: [requeue, end(async (job) => job.progress(1).then(async () => job.requeue()))],
  cells: { active: '-: old', followed: '-: old ~next', inBatch: '-: old' },
})

partialRow('job.setValue', {
  calls: [end(async (job) => job.setValue('set').then(async () => job.requeue()))],
  cells: { active: '-: set', followed: '-: set ~next', inBatch: '-: set' },
})

partialRow('job.step', {
  calls: [
    async ({ job }) => job?.step('second', () => 2),
    async ({ job }) => job?.step('second', async (step) => step.transact(() => 2)),
  ],
  cells: {
    active: 'invalid-request',
    followed: 'invalid-request',
    inBatch: 'invalid-request',
    activeRun: '2',
    followedRun: '2',
  },
})

partialRow('a suspension', {
  calls: [sleep, backOff, waitFor, map],
  cells: { activeRun: '-: ~old', followedRun: '-: ~next' },
})

partialRow('a successor', {
  calls: [succeed()],
  cells: { active: '-: successor', followed: '-: ~next', inBatch: '-: successor' },
})

partialRow('a successor with replace', {
  calls: [
    succeed({ replace: true }),
    succeed(DEBOUNCED),
    end(async (job, { queue }) =>
      job.transact(async (tx) => tx.do(queue.op.push('successor', { ...KEPT, ...DEBOUNCED }))),
    ),
  ],
  cells: { active: '-: successor', followed: '-: ~next' },
})

const describe = (job: { readonly state: string; readonly value: string | undefined } | undefined): string =>
  job === undefined ? '-' : `${job.state} ${job.value}`

async function outcomeOf(call: Promise<unknown>): Promise<string> {
  try {
    const result = (await call) ?? '-'
    return typeof result === 'string' ? result : JSON.stringify(result)
  } catch (error) {
    if (error instanceof SkeinError) return error.code
    throw error
  }
}

async function whileAwaited(cell: Cell, action: Action): Promise<string> {
  const result = outcomeOf(cell.queue.result(cell.id, { timeoutMs: 60_000 }))
  // This read follows the first one of `result`.
  await cell.queue.counts()
  await action(cell)
  return result
}

/** The jobs of `list` that are not done. Fails if another listing or a count disagrees. */
async function listed({ client, name, queue }: Cell): Promise<readonly string[]> {
  const jobs = []
  for await (const job of queue.list()) if (job.state !== 'done') jobs.push(job)
  const counts = { waiting: 0, active: 0, delayed: 0, dead: 0 }
  for (const { state } of jobs) counts[state]++
  assert.deepEqual(await queue.counts(), counts)
  assert.equal(await queue.size(), counts.waiting + counts.active)
  assert.equal((await listClaims(client, name)).length, counts.active)
  assert.deepEqual(
    (await recordsOf(client, name).due.scan().all()).map(({ key }) => readDueKey(key).atMs),
    jobs.flatMap((job) => (job.state === 'delayed' ? Math.ceil(job.atMs ?? 0) : [])),
  )
  return jobs.map(describe)
}

/** Completes the active job, and resolves with the values that run after it. */
async function drain(cell: Cell): Promise<string> {
  const { queue, id } = cell
  const runs: string[] = []
  for (;;) {
    await complete(cell)
    const { waiting, delayed } = await queue.counts()
    if (waiting + delayed === 0) return runs.join(' ')
    const due = await queue.take({ timeoutMs: 2_500 }).catch(() => undefined)
    if (due === undefined) assert.ok(await queue.promote(id))
    cell.job = due ?? (await queue.take())
    const hasOptions = id === KEPT.id && cell.job.value !== 'new'
    assert.ok(!hasOptions || cell.job.maxAttempts === KEPT.attempts, `${cell.job.value} has lost its options`)
    runs.push(`${due === undefined ? '~' : ''}${cell.job.value}`)
  }
}

async function play({ clients: [client] }: Scene, name: string, way: readonly Action[], call: Action): Promise<string> {
  const cell = { client, name, queue: client.queue(name, codecs.text), id: 'a' }
  await cell.queue.configure({ keepDone: '1h' })
  for (const step of way) await step(cell)
  const result = await outcomeOf(call(cell))
  await listed(cell)
  const runs = await drain(cell)
  // A dead job keeps its steps.
  await cell.queue.dead.delete(cell.id)
  const keys = (await client.range({ prefix: `${name}/` })).kvs.map(({ key }) => text(key))
  const left = keys.filter((key) => !/\/(settings|workers|done|results|dead|why)\b/.test(key))
  return [`${result}: ${runs}`, ...left].join(' ').trim()
}

function row(title: string, all: Row): void {
  partialRow(title, all)
}

function partialRow(title: string, { calls, cells }: Row<Partial<Row['cells']>>): void {
  clusterTest(title, async (scene) => {
    const plays = (Object.entries(withRuns(cells)) as [State, string][]).flatMap(([state, cell]) =>
      STATES[state].flatMap((way, i) =>
        calls.map(async (call, j) => {
          const name = `${state}-${i}-${j}`
          const wanted = cell.includes(':') ? cell : `${cell}: ${withRuns(UNCHANGED)[state]}`.trim()
          const found = await play(scene, name, way, call).catch(String)
          return found === wanted ? [] : [`${name}: "${found}" instead of "${wanted}"`]
        }),
      ),
    )
    assert.deepEqual((await Promise.all(plays)).flat(), [])
  })
}

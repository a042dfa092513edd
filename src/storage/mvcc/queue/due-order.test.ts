/**
 * The order of delayed and ready jobs, against a plain model. Takes claim only a few jobs, so that due ones wait among
 * ready ones, packed or with keys of their own.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import { EMPTY, groupBy, text, withLabChecks } from '../../../platform/base/index.ts'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import type { RequestOp } from '../../../protocol/etcd/index.ts'
import { MAX_TAKEN } from '../limits.ts'
import { AUTOMATIC, enqueueOp, packedOp, takeOp, TestQueue } from './queue-commands.testkit.ts'

type Job = { readonly name: string; readonly priority: number }
/** The jobs of one push. */
type Delayed = { readonly jobs: readonly Job[]; readonly dueMs: number }

/** Jobs run by priority, and then in the order in which they became ready: by their push, or by the take that found them due. */
class Model {
  ready: readonly Job[] = []
  delayed: readonly Delayed[] = []

  add(jobs: readonly Job[]): void {
    this.ready = [...this.ready, ...jobs].toSorted((a, b) => b.priority - a.priority)
  }

  /** Returns whether due jobs are left, because a take promotes only so many pushes of each priority. */
  promote(nowMs: number): boolean {
    const due = this.delayed.filter(({ dueMs }) => dueMs <= nowMs).toSorted((a, b) => a.dueMs - b.dueMs)
    const lanes = groupBy(due, ({ jobs }) => jobs[0]?.priority)
    const promoted = [...lanes.values()].flatMap((lane) => lane.slice(0, MAX_TAKEN))
    this.delayed = this.delayed.filter((push) => !promoted.includes(push))
    this.add(promoted.flatMap(({ jobs }) => jobs))
    return promoted.length < due.length
  }
}

/** As a client generates it, with the priority in front. Of jobs that are due at once, the smallest id goes first. */
function idOf(serial: number, priority: number): string {
  const rank = { 1: '!8', [-1]: '~1' }[priority] ?? ''
  return `${rank}${String(serial).padStart(16, '0')}-${'0'.repeat(16)}`
}

const dueKey = (dueMs: number, id: string): string => `q/due/${String(dueMs).padStart(15, '0')}-${id}`

class Play {
  readonly #dice: Dice
  readonly #reach: Reach
  readonly #queue: TestQueue
  readonly #model = new Model()
  /** Which jobs may have keys. A take reads due segments in place only if no job with keys is due. */
  readonly #keyed: 'none' | 'ready' | 'any'
  /** Larger takes empty the queue, and so reach the due segments at once. */
  readonly #mostClaims: number
  readonly #priorities: readonly number[]
  #serial = 0

  constructor(dice: Dice, reach: Reach) {
    this.#dice = dice
    this.#reach = reach
    this.#keyed = dice.pick('none', 'ready', 'ready', 'any', 'any')
    this.#mostClaims = dice.pick(2, 3, 12)
    this.#priorities = dice.pick([0], [-1], [0, 0, 1, -1], [0, 1, -1])
    // With a limit, a take promotes the due segments before it claims.
    this.#queue = new TestQueue('kinds', { ...AUTOMATIC, flow: dice.pick(undefined, undefined, { concurrency: 999 }) })
    this.#queue.run([packedOp('control')])
    this.#queue.run([packedOp('index')])
  }

  step(): void {
    const [dice, queue] = [this.#dice, this.#queue]
    const kind = dice.pick('push', 'delay', 'delay', 'wait', 'take', 'take', 'cancel', 'burst')
    if (kind === 'push') queue.run(this.#push(undefined, dice.pick(...this.#priorities)))
    if (kind === 'delay') queue.run(this.#push(dice.between(0, 3), dice.pick(...this.#priorities)))
    if (kind === 'wait') queue.timeMs += 10 * dice.between(1, 3)
    if (kind === 'take') this.#take(dice.chance(0.5))
    if (kind === 'cancel') this.#cancel()
    if (kind === 'burst' && dice.chance(0.1)) this.#burst()
  }

  /** More segments than one take promotes, and an urgent job that is due after them. */
  #burst(): void {
    for (let i = 0; i <= MAX_TAKEN; i++) this.#queue.run(this.#push(1, 0, true))
    this.#queue.run(this.#push(1, 1, false))
  }

  drain(): void {
    this.#queue.timeMs += 100
    for (let idle = 0; this.#model.ready.length + this.#model.delayed.length > 0;) {
      idle = this.#take(false) === 0 ? idle + 1 : 0
      assert.ok(idle < 3, 'the takes claim nothing')
    }
  }

  #drawsPacked(delay: number | undefined): boolean {
    const mayHaveKeys = this.#keyed === 'any' || (this.#keyed === 'ready' && delay === undefined)
    return !mayHaveKeys || this.#dice.chance(0.5)
  }

  /** Only a job with keys can have a priority. The delay counts in steps of 10 ms. */
  #push(delay: number | undefined, wantedPriority: number, isPacked = this.#drawsPacked(delay)): readonly RequestOp[] {
    const priority = isPacked ? 0 : wantedPriority

    const jobs = this.#dice.list(1, isPacked ? 3 : 1, () => ({ name: idOf(this.#serial++, priority), priority }))
    const names = jobs.map(({ name }) => name)
    // Ids would decide between a segment and a job with keys that are due at once.
    const dueMs = delay === undefined ? undefined : this.#queue.timeMs + 10 * delay - (isPacked ? 5 : 3)
    if (dueMs === undefined || (isPacked && delay === 0)) this.#model.add(jobs)
    else this.#model.delayed = [...this.#model.delayed, { jobs, dueMs }]
    const record = JSON.stringify({ attempts: 3, atMs: dueMs, writes: 1 })
    if (isPacked)
      return [enqueueOp(names, dueMs === undefined ? {} : Object.fromEntries(names.map((one) => [one, record])))]
    const [name = ''] = names
    if (dueMs === undefined) return [putOp(`q/jobs/${name}`, name)]
    return [putOp(`q/later/${name}`, name), putOp(dueKey(dueMs, name), '')]
  }

  /** Returns how many jobs it has claimed. */
  #take(hasPushes: boolean): number {
    const [dice, queue, model] = [this.#dice, this.#queue, this.#model]
    const pushes = (): readonly RequestOp[] => (hasPushes && dice.chance(0.6) ? this.#push(undefined, 0) : [])
    const before = pushes()
    const [waiting, delayed] = [model.ready.length, model.delayed.length]
    if (model.promote(queue.timeMs)) this.#reach('backlog')
    if (waiting > 0 && model.delayed.length < delayed) this.#reach(hasPushes ? 'due beside pushes' : 'due behind ready')
    const expected = model.ready.map(({ name }) => name)
    const take = takeOp(dice.between(1, this.#mostClaims), {
      autoPacks: true,
      appliesDefaults: true,
      mark: `m${this.#serial++}`,
    })
    const response = queue.run([...before, take, ...pushes()]).responses[before.length]
    assert.ok(response?.type === 'take')
    const names = response.take.jobs.map(({ job }) => text(job?.value ?? EMPTY))
    // A take stops early at a segment that its transaction has written.
    assert.deepEqual(names, expected.slice(0, names.length))
    model.ready = model.ready.filter(({ name }) => !names.includes(name))
    return names.length
  }

  /** Cancelling a packed job rewrites its segment, which must keep its place. */
  #cancel(): void {
    const [queue, model] = [this.#queue, this.#model]
    const job = this.#dice.pick(...model.ready.slice(0, 6)) as Job | undefined
    if (job === undefined) return
    queue.run([deleteOp(queue.key('jobs', job.name)), packedOp('cancel', [queue.id(job.name)])])
    model.ready = model.ready.filter((other) => other !== job)
  }
}

test('a due job joins the back of its priority, whether it or its neighbours are packed', async () => {
  const reaches = ['due behind ready', 'due beside pushes', 'backlog']
  await checkCases({ word: 'due-order', count: 100, reaches }, (dice, reach) =>
    withLabChecks(() => {
      const play = new Play(dice, reach)
      for (let i = 0; i < 30; i++) play.step()
      play.drain()
    }),
  )
})

/** Groups and limits in the store: against a list of jobs, and in old log entries. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import fc from 'fast-check'
import { deleteOp, putOp } from '../../../../test/support/mvcc-requests.ts'
import type { Result } from '../../../platform/base/index.ts'
import { SEED } from '../../../platform/base/property-seed.testkit.ts'
import type { FlowSettings } from '../../../protocol/wire/index.ts'
import type { ApplyResponse } from '../apply.ts'
import { MAX_TAKEN_BYTES } from '../limits.ts'
import { completeOps, CONTROL, driverOf, pushOps, settingsOp } from './queue-groups.testkit.ts'
import { Replica } from './queue-replica.testkit.ts'

type Job = {
  readonly id: string
  readonly group: string | undefined
  readonly isLarge: boolean
  state: 'ready' | 'claimed'
  hasSlot: boolean
}

/** Two such jobs do not fit into one response. */
const LARGE_BYTES = MAX_TAKEN_BYTES / 2 + 1

const limit = fc.option(fc.integer({ min: 1, max: 3 }), { nil: undefined })
const rate = fc.option(fc.record({ limit: fc.integer({ min: 1, max: 3 }), windowMs: fc.constant(64) }), {
  nil: undefined,
})
const STEP = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.record({ type: fc.constant('push'), group: fc.constantFrom('a', 'a', 'b', 'c', undefined) }),
  },
  fc.record({
    type: fc.constant('burst'),
    group: fc.constantFrom('a', 'b'),
    areLarge: fc.constantFrom([false, false], [true, true, false]),
  }),
  {
    weight: 4,
    arbitrary: fc.record({
      type: fc.constantFrom('take', 'take', 'failingTake'),
      most: fc.integer({ min: 1, max: 3 }),
    }),
  },
  {
    weight: 3,
    arbitrary: fc.record({ type: fc.constantFrom('complete', 'requeue', 'cancel', 'wait'), which: fc.nat(9) }),
  },
  fc.record({ type: fc.constant('configure'), concurrency: limit, groups: fc.record({ concurrency: limit, rate }) }),
)

/** The jobs in push order, and each group's starts since it has had a rate. */
class Model {
  jobs: Job[] = []
  flow: FlowSettings = {}
  starts: { readonly group: string | undefined; readonly atMs: number }[] = []

  /** The job that each group may start next, if its slots and the queue's allow one. */
  heads(): readonly Job[] {
    const claimed = this.jobs.filter(({ state }) => state === 'claimed')
    if (claimed.length >= (this.flow.concurrency ?? Infinity)) return []
    return [...new Set(this.jobs.map(({ group }) => group))].flatMap((group) => {
      const own = this.jobs.filter((job) => job.group === group)
      const ready = own.filter(({ state }) => state === 'ready')
      if (group === undefined) return ready.slice(0, 1)
      const next = ready.find(({ hasSlot }) => hasSlot) ?? ready[0]
      const used = own.filter((job) => (next?.hasSlot === true ? job.state === 'claimed' : job.hasSlot)).length
      return next !== undefined && used < (this.flow.groups?.concurrency ?? Infinity) ? [next] : []
    })
  }

  hasSmallJobBehind(head: Job): boolean {
    return this.jobs.find((job) => job !== head && job.group === head.group && job.state === 'ready')?.isLarge === false
  }

  recentStarts(group: string | undefined, timeMs: number): number {
    return group === undefined ? 0 : this.starts.filter((one) => one.group === group && one.atMs + 64 > timeMs).length
  }
}

test('groups and limits behave like a list of jobs', () => {
  let heldBack = 0
  const check = (steps: readonly (typeof STEP extends fc.Arbitrary<infer Step> ? Step : never)[]): void => {
    // The second replica crashes and replays, and both need several takes for a backfill.
    const replicas = [new Replica(Number.POSITIVE_INFINITY, 2), new Replica(3, 2)]
    const { clock, run, take, takeOp } = driverOf((operation) => {
      const [first, second] = replicas.map((replica) => replica.apply(operation))
      assert.deepEqual(second, first)
      return first as Result<ApplyResponse>
    })
    const model = new Model()
    const claim = (most: number): void => {
      let response = take(most)
      for (
        let i = 0;
        response.ids.length === 0 && (response.isPreparing || response.waiting > 0);
        response = take(most)
      )
        assert.ok(i++ < 200, 'the worker spins')
      let hasLarge = false
      for (const id of response.ids) {
        const job = model.heads().find((one) => one.id === id) ?? assert.fail(`${id} may not start`)
        assert.ok(!(hasLarge && job.isLarge), `${id} does not fit into the response`)
        hasLarge ||= job.isLarge
        Object.assign(job, { state: 'claimed', hasSlot: true })
        const { rate: own } = model.flow.groups ?? {}
        assert.ok(model.recentStarts(job.group, clock.timeMs) < (own?.limit ?? Infinity), `${id} exceeds its rate`)
        if (own !== undefined) model.starts.push({ group: job.group, atMs: clock.timeMs })
      }
      const isFree = ({ group }: Job): boolean =>
        model.recentStarts(group, clock.timeMs) < (model.flow.groups?.rate?.limit ?? Infinity)
      if (response.ids.length === most) return
      const left = model.heads().filter(isFree)
      const deferred = left.filter(({ isLarge }) => hasLarge && isLarge)
      if (deferred.length === 0) return assert.deepEqual(left, [])
      assert.ok(response.waiting > 0, 'the response does not count the deferred job')
      const hasSpareTurn = most - response.ids.length > 1 && model.flow.groups === undefined
      if (hasSpareTurn && deferred.some((job) => model.hasSmallJobBehind(job))) heldBack++
    }
    const push = (id: string, group: string | undefined, isLarge: boolean): void => {
      assert.ok(run([...pushOps(id, group, isLarge ? LARGE_BYTES : 0), ...(group === undefined ? [] : [CONTROL])]).ok)
      model.jobs.push({ id, group, isLarge, state: 'ready', hasSlot: false })
    }
    for (const [i, step] of steps.entries()) {
      if (step.type === 'push') push(`j${i}`, step.group, false)
      else if (step.type === 'burst') {
        for (const [at, isLarge] of step.areLarge.entries()) push(`j${i}-${at}`, step.group, isLarge)
        // Enough turns to reach the jobs behind one that does not fit.
        claim(12)
      } else if (step.type === 'configure') {
        model.flow = { concurrency: step.concurrency, groups: step.groups }
        assert.ok(run([settingsOp(model.flow)]).ok)
        // Starts may be forgotten while there is no rate.
        if (step.groups.rate === undefined) clock.timeMs += 64
      } else if ('most' in step) {
        if (step.type === 'take') claim(step.most)
        else assert.ok(!run([takeOp(step.most), { type: 'none' }]).ok)
      } else if (step.type === 'wait') clock.timeMs += 8 * step.which
      else {
        const some = model.jobs.filter(({ state }) => state === (step.type === 'cancel' ? 'ready' : 'claimed'))
        const job = some[step.which % some.length]
        if (job === undefined) continue
        run(step.type === 'requeue' ? [deleteOp(`q/claims/${job.id}`)] : completeOps(job.id))
        if (step.type === 'requeue') job.state = 'ready'
        else model.jobs = model.jobs.filter((one) => one !== job)
      }
    }
    assert.deepEqual(replicas[0]?.hash(), replicas[1]?.hash())
  }
  const numRuns = Number(process.env['SKEIN_SEEDS'] ?? 50)
  fc.assert(fc.property(fc.array(STEP, { minLength: 20, maxLength: 60 }), check), { seed: SEED, numRuns })
  assert.ok(heldBack > 0, 'no small job waited behind one that did not fit')
})

test('older commands replay without flow control, but cannot bypass it once it is on', () => {
  const replica = new Replica(Number.POSITIVE_INFINITY, 5_000)
  const { run, take } = driverOf((operation) => replica.apply(operation))
  run([settingsOp({ groups: { concurrency: 1 } }), ...['1', '2', '3', '4'].flatMap((id) => pushOps(id, 'a'))], false)
  assert.deepEqual(take(2, false).ids, ['1', '2'])
  assert.deepEqual(take(2).ids, [])
  run([...completeOps('1'), ...completeOps('2')])
  assert.deepEqual(take(2, false).ids, ['3'])
})

test('after a restore, groups take turns although no client turns flow control on', () => {
  const replica = new Replica(Number.POSITIVE_INFINITY, 5_000)
  const { run, take } = driverOf((operation) => replica.apply(operation))
  run([...pushOps('u', undefined), ...['a1', 'a2', 'b1'].flatMap((id) => pushOps(id, id.slice(0, 1)))])
  const first = take(4)
  assert.deepEqual([first.ids, first.isPreparing, first.waiting], [[], false, 1])
  assert.deepEqual(take(4).ids.slice(1), ['a1', 'b1', 'a2'])
})

test('ungrouped jobs lose their turn when each take uses up the rate', () => {
  const replica = new Replica(Number.POSITIVE_INFINITY, 5_000)
  const { clock, run, take } = driverOf((operation) => replica.apply(operation))
  run([CONTROL, settingsOp({ rate: { limit: 1, windowMs: 100 } })])
  for (const id of ['u1', 'u2', 'u3', 'u4']) run(pushOps(id, undefined))
  for (const id of ['a1', 'a2', 'a3']) run(pushOps(id, 'a'))
  const started = Array.from({ length: 7 }, () => {
    clock.timeMs += 100
    return take(1).ids
  })
  assert.deepEqual(started.flat(), ['u1', 'a1', 'u2', 'a2', 'u3', 'a3', 'u4'])
})

test('a job whose metadata is nested too deeply to be rewritten is claimed all the same', () => {
  const replica = new Replica(Number.POSITIVE_INFINITY, 5_000)
  const { run, take } = driverOf((operation) => replica.apply(operation))
  const about = `{"attempts":9,"writes":1,"group":"a","own":${'['.repeat(20_000)}${']'.repeat(20_000)}}`
  run([CONTROL, settingsOp({ groups: { concurrency: 1 } }), putOp('q/jobs/1', '1'), putOp('q/about/1', about)])
  run(pushOps('2', 'a'))
  assert.deepEqual(take(2).ids, ['1'])
})

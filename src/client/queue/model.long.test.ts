/**
 * Model-based test: two clients use a queue at random, and job order, attempts, outcomes and listings are compared with
 * a plain list.
 */
import assert from 'node:assert/strict'
import fc from 'fast-check'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { codeOf } from '../../platform/base/error-code.testkit.ts'
import { codecs, findJob, type FoundJob, type Job, type JobQueue, type Operation, type PushOptions } from '../index.ts'
import { clusterTest, type Scene } from '../simulated.testkit.ts'
import { jobsIn } from './listing.testkit.ts'

type By = 0 | 1
type Step =
  | { readonly type: 'push'; readonly by: By; readonly inTransaction: boolean; readonly options: PushOptions }
  | { readonly type: 'take' | 'lose'; readonly by: By }
  | { readonly type: 'complete' | 'fail' | 'requeue' | 'putOff'; readonly which: number }
  | { readonly type: 'cancel' | 'retry' | 'forget'; readonly which: number }
  | { readonly type: 'promote'; readonly which: number }
  | {
      readonly type: 'replace'
      readonly id: string
      readonly afterActive: boolean
      readonly delayMs: number
      readonly inTransaction: boolean
    }
  | { readonly type: 'pause' | 'resume' }
  | { readonly type: 'wait'; readonly ms: number }

/** The minimum distance to the next timed event before each step, so that results do not depend on call latency. */
const CLEAR_MS = 300
/** The tolerance between the model's and the queue's times, about one call's latency. */
const NEAR_MS = 100
const PUT_OFF_MS = 3_000
/** How far a take postpones a follow-up that is due. */
const POSTPONED_MS = 1_000
const USUAL = { attempts: 10, backoffMs: 1_000, backoffFactor: 2 }
const LOST = 'each time the worker that had the job was lost'

const which = fc.nat({ max: 20 })
const by = fc.constantFrom<By>(0, 1)
const some = <T>(...values: readonly T[]): fc.Arbitrary<T | undefined> =>
  fc.option(fc.constantFrom(...values), { nil: undefined, freq: 2 })
const options: fc.Arbitrary<PushOptions> = fc
  .record({
    id: some('a', 'b', 'c'),
    priority: some(-9, -1, 0, 1, 9),
    delayMs: fc.option(fc.constantFrom(0, 2_000, 6_000), { nil: undefined, freq: 2 }),
    attempts: fc.constantFrom(undefined, 1, 1, 2, 3),
    backoffMs: some(0, 1_000, 4_000),
    backoffFactor: some(1, 3),
    timeLimitMs: some(5_000),
  })
  .map(({ priority, ...others }) => {
    const given = others.id === undefined ? { ...others, priority } : others
    return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined))
  })
const step: fc.Arbitrary<Step> = fc.oneof(
  { weight: 14, arbitrary: fc.record({ type: fc.constant('push'), by, inTransaction: fc.boolean(), options }) },
  { weight: 10, arbitrary: fc.record({ type: fc.constant('take'), by }) },
  {
    weight: 10,
    arbitrary: fc.record({ type: fc.constantFrom('complete', 'fail', 'fail', 'fail', 'requeue', 'putOff'), which }),
  },
  { weight: 3, arbitrary: fc.record({ type: fc.constantFrom('cancel', 'retry', 'retry', 'forget'), which }) },
  { weight: 4, arbitrary: fc.record({ type: fc.constantFrom('promote', 'promote', 'cancel'), which }) },
  {
    weight: 9,
    arbitrary: fc.record({
      type: fc.constant('replace'),
      id: fc.constantFrom('x', 'y'),
      afterActive: fc.constantFrom(true, true, false),
      delayMs: fc.constantFrom(0, 0, 6_000),
      inTransaction: fc.boolean(),
    }),
  },
  { weight: 3, arbitrary: fc.record({ type: fc.constant('lose'), by }) },
  { weight: 1, arbitrary: fc.record({ type: fc.constantFrom('pause', 'resume', 'resume') }) },
  { weight: 3, arbitrary: fc.record({ type: fc.constant('wait'), ms: fc.constantFrom(500, 2_500, 10_000) }) },
) as fc.Arbitrary<Step>

const DEBOUNCE = { type: 'replace', id: 'x', afterActive: true, delayMs: 0, inTransaction: true } as const
/** Every other run starts with a follow-up, which random steps seldom reach. */
const FOLLOWED: readonly Step[] = [DEBOUNCE, { type: 'take', by: 0 }, DEBOUNCE]

type Kept = {
  readonly id: string
  readonly value: string
  readonly options: PushOptions
  readonly pushedMs: number
  state: 'waiting' | 'active' | 'delayed'
  /** Jobs of the same priority begin in the order in which they became free. */
  place: number
  tries: number
  /** When a delayed job is due, or an active one times out. */
  atMs: number
  error: string | undefined
  holder: { readonly by: By; readonly job: Job<string> } | undefined
  followUp?: { value: string; atMs: number } | undefined
}
type Dead = Pick<Kept, 'id' | 'value' | 'options' | 'pushedMs' | 'tries'> & { readonly error: string }

/** Coverage counts across all runs, to check that the runs were not trivial. */
type Seen = { taken: number; dead: number; refused: number; followUps: number }

const delayedIn = (all: readonly Kept[]): readonly { readonly atMs: number }[] =>
  all.flatMap((kept) => (kept.state === 'delayed' ? kept : (kept.followUp ?? [])))

class Play {
  readonly jobs = new Map<string, Kept>()
  readonly dead = new Map<string, Dead>()
  /** Jobs whose claims were lost. */
  lost: Job<string>[] = []
  /** Those of them whose time limit has already recorded a failure. */
  readonly #timedOut = new Set<Job<string> | undefined>()
  isPaused = false
  #place = 0
  #pushed = 0
  readonly #scene: Scene
  readonly #name: string
  readonly #seen: Seen

  constructor(scene: Scene, name: string, seen: Seen) {
    this.#scene = scene
    this.#name = name
    this.#seen = seen
  }

  queue(of: By): JobQueue<string> {
    return this.#scene.clients[of].queue(this.#name, codecs.text)
  }

  get #nowMs(): number {
    return this.#scene.simulation.process('ann').world.clock.wallMs()
  }

  /** Advances time, and fails the attempts that time out. */
  async pass(ms: number): Promise<void> {
    await this.#scene.simulation.sleep(ms)
    const isNear = (atMs: number): boolean => Math.abs(atMs - this.#nowMs) < CLEAR_MS
    while ([...this.jobs.values()].some(({ atMs, followUp }) => isNear(atMs) || isNear(followUp?.atMs ?? 0)))
      await this.#scene.simulation.sleep(CLEAR_MS)
    for (const kept of this.jobs.values())
      if (kept.state === 'active' && kept.atMs > 0 && kept.atMs < this.#nowMs) {
        this.#timedOut.add(kept.holder?.job)
        this.#failed(kept, `the job ${kept.id} took longer than its limit of ${kept.options.timeLimitMs} ms`, kept.atMs)
      }
  }

  async play(one: Step): Promise<void> {
    switch (one.type) {
      case 'push':
        return this.#push(one)
      case 'replace':
        return this.#replace(one)
      case 'promote':
        return this.#promote(one.which)
      case 'take':
        return this.#take(one.by)
      case 'lose':
        return this.#lose(one.by)
      case 'pause':
      case 'resume':
        this.isPaused = one.type === 'pause'
        return this.queue(0)[one.type]()
      case 'wait':
        return this.pass(one.ms)
      case 'cancel':
      case 'retry':
      case 'forget':
        return this.#lookAfter(one)
      case 'complete':
      case 'fail':
      case 'requeue':
      case 'putOff':
        return this.#end(one)
      default:
        return one satisfies never
    }
  }

  async #push({ by: of, inTransaction, options: given }: Extract<Step, { type: 'push' }>): Promise<void> {
    // The model does not rename dead jobs.
    if (this.dead.has(given.id ?? '')) return
    const value = `${this.#pushed++}`
    const isNew = given.id === undefined || !this.jobs.has(given.id)
    const pushedMs = this.#nowMs
    const atMs = given.delayMs === undefined ? 0 : pushedMs + given.delayMs
    const asked = { ...given, withOutcome: true } as const
    const pushed = inTransaction
      ? (await this.#scene.clients[of].txn().do(this.queue(of).op.push(value, asked)).commit()).results[0]
      : await this.queue(of).push(value, asked)
    assert.ok(pushed !== undefined)
    assert.equal(pushed.isNew, isNew)
    if (given.id !== undefined) assert.equal(pushed.id, given.id)
    if (!isNew) return
    const state = given.delayMs === undefined || given.delayMs === 0 ? 'waiting' : 'delayed'
    const kept = {
      id: pushed.id,
      value,
      options: given,
      pushedMs,
      state,
      place: this.#place++,
      tries: 0,
      atMs,
    } as const
    this.jobs.set(pushed.id, { ...kept, error: undefined, holder: undefined })
  }

  async #commit<R>(operation: Operation<R>): Promise<R> {
    return (await this.#scene.clients[0].txn().do(operation).commit()).results[0] as R
  }

  async #change(method: 'cancel' | 'promote', id: string, inTransaction: boolean): Promise<boolean> {
    return inTransaction ? this.#commit(this.queue(0).op[method](id)) : this.queue(0)[method](id)
  }

  async #replace({ id, afterActive, delayMs, inTransaction }: Extract<Step, { type: 'replace' }>): Promise<void> {
    const [value, old, atMs] = [`${this.#pushed++}`, this.jobs.get(id), this.#nowMs + delayMs]
    const given = { id, replace: true, afterActive, delayMs }
    const queue = this.queue(0)
    const code = await codeOf(inTransaction ? this.#commit(queue.op.push(value, given)) : queue.push(value, given))
    assert.equal(code, old?.state === 'active' && !afterActive ? 'already-exists' : 'ok')
    if (code !== 'ok') return
    if (old?.state === 'active') {
      old.followUp = { value, atMs: old.followUp?.atMs ?? atMs }
      this.#seen.followUps++
      return
    }
    // Only the next take makes ready what a transaction has put in a waiting job's place.
    const isDelayed = delayMs > 0 || (inTransaction && old?.state === 'waiting')
    this.#add({ id, value, atMs, state: isDelayed ? 'delayed' : 'waiting' })
  }

  #add(job: Pick<Kept, 'id' | 'value' | 'atMs' | 'state'>): void {
    const fresh = { pushedMs: this.#nowMs, place: this.#place++, tries: 0, error: undefined, holder: undefined }
    this.jobs.set(job.id, { ...job, ...fresh, options: { id: job.id } })
  }

  /** A follow-up takes the place of a job that has ended, or of its retry. */
  #yieldToFollowUp({ id, followUp }: Kept): void {
    if (followUp !== undefined) this.#add({ id, ...followUp, state: 'delayed' })
  }

  async #promote(drawn: number): Promise<void> {
    const kept = [...this.jobs.values()][drawn % Math.max(1, this.jobs.size)]
    const isDelayed = kept?.state === 'delayed' || kept?.followUp !== undefined
    assert.equal(await this.#change('promote', kept?.id ?? 'never', drawn % 3 > 0), isDelayed)
    if (kept?.followUp !== undefined) kept.followUp.atMs = this.#nowMs
    else if (kept?.state === 'delayed') Object.assign(kept, { state: 'waiting', place: this.#place++, atMs: 0 })
  }

  /** Promotes due jobs, and returns the free ones in start order. */
  #free(): readonly Kept[] {
    const due = [...this.jobs.values()].filter(({ state, atMs }) => state === 'delayed' && atMs < this.#nowMs)
    for (const { followUp } of this.jobs.values())
      if (followUp !== undefined && followUp.atMs < this.#nowMs) followUp.atMs = this.#nowMs + POSTPONED_MS
    let lastMs = 0
    for (const kept of due.sort((a, b) => a.atMs - b.atMs)) {
      // Client-side promotion frees all due jobs at one revision.
      if (kept.atMs - lastMs > NEAR_MS) this.#place++
      lastMs = kept.atMs
      Object.assign(kept, { state: 'waiting', place: this.#place })
    }
    this.#place++
    const priorityOf = ({ options: { priority = 0 } }: Kept): number => priority
    return [...this.jobs.values()]
      .filter(({ state }) => state === 'waiting')
      .sort((a, b) => priorityOf(b) - priorityOf(a) || a.place - b.place)
  }

  async #take(of: By): Promise<void> {
    const job = await this.queue(of).tryTake()
    if (this.isPaused) return assert.equal(job, undefined)
    for (;;) {
      const [first, ...others] = this.#free()
      if (first === undefined) return assert.equal(job, undefined)
      const isTied = (other: Kept): boolean =>
        other.place === first.place && other.options.priority === first.options.priority
      const tied = [first, ...others.filter(isTied)]
      const worn = tied.find(({ tries, options: { attempts = USUAL.attempts } }) => tries >= attempts)
      if (worn !== undefined) {
        this.#die(worn, LOST)
        continue
      }
      const kept = tied.find(({ id }) => id === job?.id)
      assert.ok(kept !== undefined && job !== undefined, `${job?.id} instead of ${first.id}`)
      assert.deepEqual([job.value, job.attempt], [kept.value, kept.tries + 1])
      const { timeLimitMs } = kept.options
      const atMs = timeLimitMs === undefined ? 0 : this.#nowMs + timeLimitMs
      Object.assign(kept, { state: 'active', tries: kept.tries + 1, holder: { by: of, job }, atMs })
      this.#seen.taken++
      return undefined
    }
  }

  /** Expires a client's lease, and with it all its claims. */
  async #lose(of: By): Promise<void> {
    const held = [...this.jobs.values()].filter(({ holder }) => holder?.by === of)
    const active = await jobsIn(this.queue(0), 'active')
    const lease = active.find(({ id }) => id === held[0]?.id)?.lease
    if (lease === undefined) return
    await this.#scene.clients[0].revokeLease(lease)
    for (const kept of held) this.#leave(kept)
  }

  #leave(kept: Kept): void {
    if (kept.holder !== undefined) this.lost.push(kept.holder.job)
    Object.assign(kept, { state: 'waiting', holder: undefined, atMs: 0 })
  }

  #failed(kept: Kept, error: string, atMs: number): void {
    const { attempts, backoffMs, backoffFactor } = { ...USUAL, ...kept.options }
    if (kept.tries >= attempts) return this.#die(kept, error)
    this.#leave(kept)
    Object.assign(kept, { state: 'delayed', error, atMs: atMs + backoffMs * backoffFactor ** (kept.tries - 1) })
    return this.#yieldToFollowUp(kept)
  }

  #die(kept: Kept, error: string): void {
    this.#leave(kept)
    this.jobs.delete(kept.id)
    this.dead.set(kept.id, { ...kept, error })
    this.#seen.dead++
  }

  async #end({
    type,
    which: drawn,
  }: Extract<Step, { type: 'complete' | 'fail' | 'requeue' | 'putOff' }>): Promise<void> {
    const held = [...this.jobs.values()].filter(({ state }) => state === 'active')
    const late = this.lost.pop()
    if (late !== undefined) {
      // A worker that lost its claim can neither complete nor fail the job.
      const ending = type === 'fail' && !this.#timedOut.has(late) ? late.fail(new Error('late')) : late.complete()
      assert.equal(await codeOf(ending), 'lease-lost')
      this.#seen.refused++
    }
    const kept = held[drawn % Math.max(1, held.length)]
    if (kept?.holder === undefined) return
    const { id, value, tries, holder } = kept
    const nowMs = this.#nowMs
    if (type === 'fail') {
      await holder.job.fail(new Error(`no ${value}`))
      this.#failed(kept, `no ${value}`, nowMs)
      this.lost = this.lost.filter((job) => job !== holder.job)
    } else if (type === 'complete') {
      await holder.job.complete()
      this.jobs.delete(id)
      const done = await this.queue(0).done.get(id)
      assert.deepEqual(done && [done.value, done.attempts], kept.followUp === undefined ? [value, tries] : undefined)
      this.#yieldToFollowUp(kept)
    } else {
      const isPutOff = type === 'putOff'
      await holder.job.requeue(isPutOff ? { delayMs: PUT_OFF_MS } : {})
      const [state, atMs] = isPutOff ? ['delayed', nowMs + PUT_OFF_MS] : ['waiting', 0]
      Object.assign(kept, { state, atMs, tries: tries - 1, holder: undefined })
      if (isPutOff) this.#yieldToFollowUp(kept)
    }
  }

  async #lookAfter({ type, which: drawn }: Extract<Step, { type: 'cancel' | 'retry' | 'forget' }>): Promise<void> {
    const ids = [...(type === 'cancel' ? this.jobs : this.dead).keys()]
    const id = ids[drawn % (ids.length + (drawn > 15 ? 1 : 0))] ?? 'never'
    if (type === 'cancel') {
      const kept = this.jobs.get(id)
      const isFree = kept !== undefined && kept.state !== 'active'
      assert.equal(await this.#change('cancel', id, drawn % 3 > 0), isFree || kept?.followUp !== undefined)
      if (kept !== undefined) kept.followUp = undefined
      if (isFree) this.jobs.delete(id)
      return
    }
    const dead = this.dead.get(id)
    if (type === 'forget') {
      assert.equal(await this.queue(0).dead.delete(id), this.dead.delete(id))
      return
    }
    const value = drawn % 2 === 0 ? undefined : `${dead?.value} again`
    const code = await codeOf(this.queue(1).dead.retry(id, value === undefined ? {} : { value }))
    assert.equal(code, dead === undefined ? 'not-found' : this.jobs.has(id) ? 'already-exists' : 'ok')
    if (dead === undefined || code !== 'ok') return
    this.dead.delete(id)
    const kept = { ...dead, value: value ?? dead.value, state: 'waiting', place: this.#place++, tries: 0 } as const
    this.jobs.set(id, { ...kept, atMs: 0, error: undefined, holder: undefined })
  }

  /** Compares the queue's listings and counts with the model. */
  async check(drawn: number): Promise<void> {
    const all = [...this.jobs.values()]
    const count = (wanted: Kept['state']): number => all.filter(({ state }) => state === wanted).length
    const counts = await this.queue(0).counts()
    const expected = { waiting: count('waiting'), active: count('active'), delayed: delayedIn(all).length }
    assert.deepEqual(counts, { ...expected, dead: this.dead.size })
    const id = [...this.jobs.keys(), ...this.dead.keys()][drawn % Math.max(1, all.length + this.dead.size)] ?? 'never'
    this.#compare(id, await findJob(this.#scene.clients[0], this.#name, id))
    if (drawn % 3 === 0) await this.#checkTimes(all)
  }

  async #checkTimes(all: readonly Kept[]): Promise<void> {
    const isNear = (one = 0, other = 0): boolean => Math.abs(one - other) < NEAR_MS
    const byId = (a: Kept, b: Kept): number => (a.id < b.id ? -1 : 1)
    // Only generated ids without a priority have a timestamp.
    const telling = all.filter(
      ({ state, options: { id, priority = 0 } }) => state === 'waiting' && (id ?? priority) === 0,
    )
    const sinceMs = await this.queue(0).waitingSince()
    const datedMs = telling.sort(byId)[0]?.pushedMs
    // The servers' index also dates the other jobs, by the history and so to about a second.
    const others = all.filter((job) => job.state === 'waiting' && !telling.includes(job))
    const isOfOther =
      sinceMs !== undefined &&
      sinceMs <= (datedMs ?? Infinity) &&
      others.some(({ pushedMs }) => pushedMs - 1_500 < sinceMs)
    assert.ok(isNear(sinceMs, datedMs) || isOfOther, `${sinceMs}`)
    const delayed = delayedIn(all).toSorted((a, b) => a.atMs - b.atMs)
    const told = await jobsIn(this.queue(0), 'delayed')
    assert.ok(told.length === delayed.length && told.every(({ atMs }, i) => isNear(atMs, delayed[i]?.atMs)))
  }

  #compare(id: string, found: FoundJob): void {
    const [kept, dead] = [this.jobs.get(id), this.dead.get(id)]
    assert.equal(found.isPaused, this.isPaused)
    assert.equal(found.state, kept?.state ?? (dead === undefined ? 'unknown' : 'dead'))
    if (found.state === 'active')
      assert.deepEqual([found.attempt, found.attempts], [kept?.tries, kept?.options.attempts ?? USUAL.attempts])
    if (found.state === 'delayed') {
      assert.equal(found.error, kept?.error)
      assert.ok(Math.abs((found.atMs ?? 0) - (kept?.atMs ?? 0)) < NEAR_MS, `${found.atMs} ${kept?.atMs}`)
    }
    if (found.state === 'dead') assert.deepEqual([found.error, found.attempts], [dead?.error, dead?.tries])
  }

  async end(): Promise<void> {
    const listed = (await jobsIn(this.queue(1), 'dead')).toSorted((a, b) => (a.id < b.id ? -1 : 1))
    const dead = listed.map(({ id, value, error, attempts }) => [id, value, error, attempts])
    const expected = [...this.dead.values()].map(({ id, value, error, tries }) => [id, value, error, tries])
    assert.deepEqual(
      dead,
      expected.sort(([a], [b]) => ((a as string) < (b as string) ? -1 : 1)),
    )
    for (const job of this.lost) {
      assert.equal(await codeOf(job.complete()), 'lease-lost')
      this.#seen.refused++
    }
    for (const { holder } of this.jobs.values()) await holder?.job.requeue()
  }
}

clusterTest('a queue does what a list of jobs would', async (scene) => {
  const seen: Seen = { taken: 0, dead: 0, refused: 0, followUps: 0 }
  let runs = 0
  const run = async (steps: readonly Step[]): Promise<void> => {
    const play = new Play(scene, `q${runs++}`, seen)
    await play.queue(0).configure({ keepDone: '1h' })
    // The first `take` builds the index.
    await play.queue(0).tryTake()
    await play.pass(CLEAR_MS)
    for (const [i, one] of [...(runs % 2 === 1 ? FOLLOWED : []), ...steps].entries()) {
      await play.pass(0)
      await play.play(one)
      await play.check(i)
    }
    await play.end()
  }
  await fc.assert(fc.asyncProperty(fc.array(step, { minLength: 40, maxLength: 60, size: 'max' }), run), {
    seed: SEED,
    numRuns: 7,
  })
  assert.ok(Object.values(seen).every((times) => times > 0) && seen.taken > 20, JSON.stringify(seen))
})

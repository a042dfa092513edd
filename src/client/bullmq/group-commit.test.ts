import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import fc from 'fast-check'
import { failure, SkeinError, text } from '../../platform/base/index.ts'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import type { RequestOp, TxnRequest } from '../../protocol/etcd/index.ts'
import { changeInGroup, takeInGroup } from './group-commit.ts'
import { QueueKeys } from './keys.ts'
import type { Demand } from './takes.ts'
import type { Transaction } from './transaction.ts'

const queue = new QueueKeys('q')
const OUTCOMES = ['committed', 'committed', 'conflict', 'quota-exceeded', 'outcome-unknown'] as const
type Outcome = (typeof OUTCOMES)[number]
type Sent = TxnRequest & { readonly persists: boolean; outcome?: Outcome; readonly end: (outcome: Outcome) => void }

const deletedBy = (operations: readonly RequestOp[]): string[] =>
  operations.flatMap((one) => {
    if (one.type === 'txn') return deletedBy(one.txn.success)
    return one.type === 'deleteRange' ? [text(one.deleteRange.key)] : []
  })
const demandOf = (lease = 1n, most = 1, workerId?: string): Demand => ({ queue, lease, most, lockMs: 1_000, workerId })

/** A session whose turns end, and whose transactions complete, when the test says so. */
function open() {
  const [sent, claimed, atEndOfTurn] = [[] as Sent[], [] as string[], [] as (() => void)[]]
  const respondTo = (one: RequestOp) => {
    if (one.type !== 'take') return { type: one.type, range: { kvs: [] } }
    const jobs = Array.from({ length: one.take.most }, (_, i) => `${one.take.lease}/${claimed.length + i}`)
    claimed.push(...jobs)
    return { type: 'take', take: { jobs } }
  }
  const clientOf = (persists: boolean) => ({
    async txn(request: TxnRequest) {
      const at = sent.length
      const outcome = await new Promise<Outcome>((end) => void sent.push({ ...request, persists, end }))
      Object.assign(sent[at] as Sent, { outcome })
      if (outcome === 'conflict' && request.compare.length > 0) return { succeeded: false }
      if (outcome !== 'committed' && outcome !== 'conflict') throw new SkeinError(failure(outcome, 'injected'))
      return { succeeded: true, revision: at, responses: request.success.map(respondTo) }
    },
  })
  const [parts, activeJobs] = [new Map(), new Map()]
  const session = {
    client: clientOf(true),
    givenClient: clientOf(false),
    internals: { world: { random: { bytes: (length: number) => new Uint8Array(length) } } },
    activeJobs,
    clusterMs: () => 0,
    nowMs: () => 0,
    synced() {},
    inOrder: (_key: string, call: () => unknown) => call(),
    endOfTurn: async () => new Promise<void>((resolve) => void atEndOfTurn.push(resolve)),
    part: (create: (of: unknown) => unknown): unknown =>
      parts.get(create) ?? parts.set(create, create(session)).get(create),
  } as never
  let count = 0
  const complete = (demand?: Demand, { isKnown = true, mayJoin = true, throws = false } = {}) => {
    const key = `job-${count++}`
    const runs: Transaction[] = []
    if (isKnown) activeJobs.set(queue.native('jobs', key), new Map([[key, { value: '', modRevision: 1, version: 1 }]]))
    const body = async (tx: Transaction): Promise<void> => {
      runs.push(tx)
      if (throws) throw new Error('the lock is lost')
      // A run outside a group writes nothing, so all that is sent comes from the group commit.
      if (runs.length > 1 || !isKnown || !mayJoin) return
      tx.fence(key)
      tx.delete(key)
    }
    const options = { persists: () => false, mayJoin: () => mayJoin, demand }
    return { key, runs, result: changeInGroup({ session, queue }, key, body, options) }
  }
  const endTurn = async (): Promise<void> => {
    await nextTurn()
    for (const resolve of atEndOfTurn.splice(0)) resolve()
    await nextTurn()
  }
  return { sent, claimed, complete, endTurn, take: async (demand: Demand) => takeInGroup(session, demand) }
}

const MEMBER = fc.record({ completes: fc.boolean(), lease: fc.bigInt(1n, 3n), most: fc.nat(5) })
const TURNS = fc.array(
  fc.record({
    members: fc.array(MEMBER, { maxLength: 45, size: 'max' }),
    ends: fc.nat(),
    outcome: fc.constantFrom(...OUTCOMES),
  }),
  { minLength: 6, maxLength: 6 },
)

test('a completion is fenced, and runs again only if its group failed; a claimed job reaches one slot of its worker', async () => {
  const property = fc.asyncProperty(TURNS, async (turns) => {
    const { sent, claimed, complete, take, endTurn } = open()
    const [completions, received] = [[] as ReturnType<typeof complete>[], [] as string[]]
    const inFlight = () => sent.filter(({ outcome }) => outcome === undefined)
    const run = async ({ completes, lease, most }: (typeof turns)[number]['members'][number]): Promise<void> => {
      if (completes || most === 0) completions.push(complete(most === 0 ? undefined : demandOf(lease, most)))
      const share = await (completes || most === 0
        ? completions.at(-1)?.result
        : take(demandOf(lease, most)).catch((error: Error) => assert.equal(error.message, 'injected')))
      if (share === undefined) return
      const jobs = share.jobs as unknown as string[]
      assert.equal(jobs.filter((job) => job.startsWith(`${lease}/`)).length, most)
      received.push(...jobs)
    }
    const results: Promise<void>[] = []
    for (const { members, ends, outcome } of turns) {
      results.push(...members.map(run))
      await endTurn()
      inFlight()[ends % inFlight().length]?.end(outcome)
    }
    for (await endTurn(); inFlight().length > 0; await endTurn()) for (const { end } of inFlight()) end('committed')
    await Promise.all(results)

    assert.deepEqual(received.toSorted(), claimed.toSorted())
    for (const { success, compare, failure: otherwise, persists } of sent) {
      assert.deepEqual([compare.map(({ key }) => text(key)), otherwise], [deletedBy(success), []])
      assert.equal(persists, compare.length > 0, 'only a completion waits out an outage')
    }
    const carriers = sent.flatMap(({ success, outcome }) => deletedBy(success).map((key) => [key, outcome] as const))
    const outcomes = new Map(carriers)
    assert.deepEqual([carriers.length, outcomes.size], [completions.length, completions.length])
    for (const { key, runs } of completions) {
      const outcome = outcomes.get(key)
      assert.equal(runs[1]?.mayHaveCommitted, outcome === 'committed' ? undefined : outcome === 'outcome-unknown')
    }
  })
  await fc.assert(property, { seed: SEED, numRuns: 25, endOnFailure: true })
})

test('behind two transactions, members wait until fewer are in flight, or 32 have joined', async () => {
  const { sent, complete, endTurn } = open()
  const sizesAfter = async (members: number): Promise<number[]> => {
    for (let i = 0; i < members; i++) complete()
    await endTurn()
    return sent.map(({ compare }) => compare.length)
  }
  assert.deepEqual(await sizesAfter(3), [3])
  assert.deepEqual(await sizesAfter(33), [3, 32])
  assert.deepEqual(await sizesAfter(31), [3, 32, 32])
  sent[0]?.end('committed')
  assert.deepEqual(await sizesAfter(2), [3, 32, 32])
  sent[2]?.end('committed')
  assert.deepEqual(await sizesAfter(0), [3, 32, 32, 2])
})

test('a member that throws fails alone, and its group is not sent', async () => {
  const { sent, complete, endTurn } = open()
  const innocent = complete(demandOf())
  await Promise.all([assert.rejects(complete(undefined, { throws: true }).result, /lock is lost/), endTurn()])
  assert.deepEqual([await innocent.result, innocent.runs[1]?.mayHaveCommitted, sent], [undefined, false, []])
})

test('a completion that needs a read commits alone, without its take', async () => {
  for (const options of [{ isKnown: false }, { mayJoin: false }]) {
    const { sent, complete, endTurn } = open()
    const { result, runs } = complete(demandOf(), options)
    const other = complete()
    await endTurn()
    assert.deepEqual([sent.map(({ success }) => deletedBy(success)), runs[0]?.mayHaveCommitted], [[[other.key]], false])
    assert.equal(await result, undefined)
  }
})

test('a take is retried once after a rejection, and never after an unknown outcome', async () => {
  for (const outcomes of [['outcome-unknown'], ['quota-exceeded', 'quota-exceeded']] as const) {
    const { sent, take, endTurn } = open()
    const rejected = assert.rejects(take(demandOf()), { code: outcomes[0] })
    await endTurn()
    for (const outcome of outcomes) {
      sent.at(-1)?.end(outcome)
      await endTurn()
    }
    assert.equal(sent.length, outcomes.length)
    await rejected
  }
})

test('a worker that defers its starts looks for the claims of a lost response', async () => {
  for (const outcomes of [['outcome-unknown'], ['quota-exceeded', 'outcome-unknown']] as const) {
    const { sent, take, endTurn } = open()
    const rejected = assert.rejects(take(demandOf(1n, 1, 'worker')), { code: 'outcome-unknown' })
    await endTurn()
    for (const outcome of outcomes) {
      sent.at(-1)?.end(outcome)
      await endTurn()
    }
    await rejected
    assert.deepEqual(
      sent.map(({ success }) => success[0]?.type),
      [...outcomes.map(() => 'take'), 'packed'],
    )
  }
})

test('the takes of one worker are a single operation, which builds the index', async () => {
  const { sent, take, complete, endTurn } = open()
  const takeOne = (): void => void take(demandOf(1n, 1, 'worker'))
  for (const addMember of [() => undefined, takeOne, complete]) {
    takeOne()
    addMember()
    await endTurn()
    sent.at(-1)?.end('conflict')
  }
  await endTurn()
  assert.deepEqual(
    sent.map(({ success }) => success.map(({ type }) => type).join(' ')),
    ['take', 'take', 'txn take', 'take'],
  )
})

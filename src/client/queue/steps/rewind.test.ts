/** What `dead.retry` resets in the journals of random workflows, against the order in which their calls really ran. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkCases, type Dice, type Reach } from '../../../platform/base/cases.testkit.ts'
import { isDecision, stepKey, type EnclosingBranches, type StepKind, type StepRecord } from './format.ts'
import { Replay } from './replay.ts'
import { planRewind } from './rewind.ts'

type Call = {
  readonly name: string
  readonly kind: StepKind
  readonly branch: EnclosingBranches
  readonly after: readonly Call[]
  /** The call that this race ends. */
  readonly loser?: Call
  /** How many outcomes had been delivered when it started. */
  startedAfter?: number
}
type Journal = Map<string, StepRecord>
type Written = { readonly name: string; readonly record: StepRecord }

const RUN = 'run'
const FAILED_CHILD = [{ value: 1 }, { error: { message: 'declined' } }]

/** Sequences, `job.all`, `job.race` against a sleep, and `Promise.all`, which records no branches. */
function drawWorkflow(dice: Dice): readonly Call[] {
  const calls: Call[] = []
  let count = 0
  const add = (call: Omit<Call, 'name'>, name = `call-${count++}`): Call =>
    calls[calls.push({ ...call, name }) - 1] as Call
  const sequence = (first: readonly Call[], branch: EnclosingBranches, depth: number): readonly Call[] => {
    let after = first
    for (let left = dice.between(1, 3); left > 0; left--) {
      const kind =
        depth < 2 && dice.chance(0.4) ? dice.pick('all', 'race', 'native') : dice.pick('step', 'step', 'waitFor', 'map')
      const name = `call-${count++}`
      const inBranch = (key: string): EnclosingBranches => (kind === 'native' ? branch : [...branch, [name, key]])
      const join = (...keys: string[]): Call[] => keys.flatMap((key) => sequence(after, inBranch(key), depth + 1))
      if (kind === 'native') after = join('0', '1')
      else if (kind === 'all') after = [add({ kind, branch, after: join('0', '1') }, name)]
      else if (kind !== 'race') after = [add({ kind, branch, after }, name)]
      else {
        const loser = add({ kind: 'sleep', branch: inBranch('1'), after })
        after = [add({ kind, branch, after: join('0'), loser }, name)]
      }
    }
    return after
  }
  sequence([], [], 0)
  return calls
}

/** With a coarse clock, only the notes of the replay order the calls. A journal of 0.9.0 has only times. */
function runWorkflow(dice: Dice, calls: readonly Call[]): Journal {
  const evidence = dice.pick('notes', 'times', 'both')
  const [journal, replay] = [new Map<string, StepRecord>(), new Replay(new Map())]
  const isDone = ({ name }: Call): boolean => journal.get(name)?.order !== undefined
  for (let nowMs = 1_000, order = 0; ; order++) {
    for (const call of calls.filter(({ name, after }) => !journal.has(name) && after.every(isDone))) {
      const { name, kind, branch } = call
      const generation = evidence !== 'notes' && dice.chance(0.2) && { generation: dice.between(1, 3) }
      call.startedAfter = order
      journal.set(name, { kind, branch, state: 'waiting', startedMs: nowMs, ...generation })
      replay.onCalled(name)
    }
    const running = calls.filter((call) => journal.has(call.name) && !isDone(call) && call.kind !== 'sleep')
    if (running.length === 0) return journal
    const { name, kind, loser } = dice.pick(...running)
    if (evidence !== 'notes') nowMs += dice.between(1, 5)
    const notes = evidence === 'times' ? {} : replay.notesFor(name)
    journal.set(name, {
      ...(journal.get(name) as StepRecord),
      ...notes,
      state: 'completed',
      order,
      endedMs: nowMs,
      result: kind === 'map' ? dice.pick([], FAILED_CHILD) : name,
      ...(kind === 'waitFor' && { hasWritten: dice.chance(0.5) }),
      ...(loser && { interrupted: [loser.name] }),
    })
    replay.onStored(notes)
    replay.onDelivered(name, order)
  }
}

async function rewind(journal: Journal, from: string | undefined, hasNewValue: boolean = false) {
  const entries = Array.from(journal, ([name, value]) => ({ key: stepKey(RUN, name), value }))
  const put = (key: string, record: StepRecord): Written => ({ name: key.slice(stepKey(RUN).length), record })
  const records = { steps: { scan: () => ({ all: async () => entries }), op: { put } } }
  const { plan, transactions } = await planRewind(records as never, RUN, { from, hasNewValue, isDryRun: true })
  return { plan, transactions: transactions as unknown as readonly (readonly Written[])[] }
}

/** STEP-40 to STEP-42. */
function dependentsOf(calls: readonly Call[], journal: Journal, root: Call): readonly Call[] {
  const orderOf = ({ name }: Call): number => journal.get(name)?.order ?? -1
  const keys = new Map(root.branch)
  const later = calls.filter((call) => {
    const isSibling = call.branch.some(([name, key]) => (keys.get(name) ?? key) !== key)
    return (
      !isSibling && (isDecision(call) ? orderOf(call) : Number(call.startedAfter) - 1) >= orderOf(root) && call !== root
    )
  })
  return [...new Set([...later, ...later.flatMap(({ loser }) => loser ?? [])])]
}

async function checkRewind(dice: Dice, reach: Reach): Promise<void> {
  const calls = drawWorkflow(dice)
  const journal = runWorkflow(dice, calls)
  const from = dice.chance(0.8) ? dice.pick(...calls) : undefined
  if (from !== undefined && (isDecision(from) || from.kind === 'sleep'))
    return assert.rejects(rewind(journal, from.name), { code: 'invalid-request' })
  const hasFailedChild = (name: string): boolean => journal.get(name)?.result === FAILED_CHILD
  const isUnhandled = (call: Call): boolean =>
    hasFailedChild(call.name) && dependentsOf(calls, journal, call).every(isDecision)
  const roots = from === undefined ? calls.filter(isUnhandled) : [from]
  const dependents = new Set(roots.flatMap((root) => dependentsOf(calls, journal, root)).map(({ name }) => name))
  const hasNewValue = dice.chance(0.5)

  const { plan, transactions } = await rewind(journal, from?.name, hasNewValue)
  const written = transactions.flat()
  const names = written.map(({ name }) => name)
  assert.deepEqual(names.toSorted(), [...dependents, ...roots.map(({ name }) => name)].toSorted())
  const orders = names.slice(0, dependents.size).map((name) => journal.get(name)?.order ?? 1e9)
  assert.deepEqual(
    orders,
    orders.toSorted((a, b) => b - a),
    'the latest go first',
  )
  const outcomes = new Set(
    [...journal].flatMap(([name, one]) => (one.order === undefined || isDecision(one) ? [] : name)),
  )
  const afresh = new Set<string>()
  for (const { name, record } of written) {
    const before = journal.get(name) as StepRecord
    const isReopened = !dependents.has(name) && hasFailedChild(name) && (from === undefined || !hasNewValue)
    const isKept = dependents.has(name) && before.hasWritten === true
    reach(isReopened ? 'reopened' : isKept ? 'kept' : `reset ${before.kind}`)
    assert.equal(record.order, undefined)
    assert.equal(record.generation ?? 0, (before.generation ?? 0) + Number(!isReopened), 'a new idempotency key')
    assert.deepEqual(
      [record.result, record.kept?.result],
      [isReopened ? FAILED_CHILD : undefined, isKept ? name : undefined],
    )
    if (!isKept) outcomes.delete(name)
    if (!isKept && !isReopened && !isDecision(before)) afresh.add(name)
  }
  assert.deepEqual([new Set(plan.reset), new Set(plan.kept)], [afresh, outcomes])
  for (const writes of transactions)
    assert.ok(writes.filter(({ record }) => (record.kept ?? record.result) !== undefined).length <= 1)
  return undefined
}

test('a retry resets what began after its step, except in other branches, and keeps waits that have written', async () => {
  const reaches = ['reopened', 'kept', 'reset sleep', 'reset race', 'reset all', 'reset map']
  await checkCases({ word: 'steps/rewind', count: 400, reaches }, checkRewind)
})

test('a long run is reset in transactions of a hundred steps', async () => {
  const steps = Array.from({ length: 201 }, (_, order) => {
    const record = { kind: 'step', state: 'completed', order, startedMs: order, endedMs: order + 1 } as const
    return [`step-${order}`, record] as const
  })
  const { transactions } = await rewind(new Map(steps), 'step-0')
  assert.deepEqual(
    transactions.map(({ length }) => length),
    [100, 100, 1],
  )
})

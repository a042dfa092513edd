import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import fc from 'fast-check'
import { SEED } from '../../platform/base/property-seed.testkit.ts'
import { CallOrder } from './call-order.ts'

const KINDS = ['add', 'add', 'keys', 'keys', 'all jobs', 'existing jobs', 'read'] as const
type Kind = (typeof KINDS)[number]
type Call = {
  readonly kind: Kind
  readonly keys: readonly string[]
  state: 'waiting' | 'running' | 'settled'
  settle?: (fails: boolean) => void
  result?: Promise<unknown>
}

const changesQueue = ({ kind }: Call): boolean => kind === 'all jobs' || kind === 'existing jobs'

/** Whether the order of two calls could show, were the later one to start now. */
function holdsUp(earlier: Call, later: Call): boolean {
  if (earlier.state === 'settled' || earlier.kind === 'read') return false
  if (changesQueue(later) || later.kind === 'read') return true
  if (earlier.kind === 'add' && later.kind === 'add') return earlier.state === 'waiting'
  if (earlier.kind === 'existing jobs') return later.kind === 'keys' || later.keys.length > 0
  return earlier.kind === 'all jobs' || earlier.keys.some((key) => later.keys.includes(key))
}

function make(order: CallOrder, call: Call, mayStart: () => boolean): Promise<unknown> {
  const run = async () =>
    new Promise<void>((resolve, reject) => {
      assert.ok(mayStart())
      call.state = 'running'
      call.settle = (fails) => (fails ? reject(new Error('failed')) : resolve())
    })
  const { kind, keys } = call
  if (kind === 'add') return order.add(keys, run)
  if (kind === 'keys') return order.onKeys(keys, run)
  return kind === 'read' ? order.readQueue(run) : order.changeQueue(kind, run)
}

const STEPS = fc.array(
  fc.oneof(
    fc.record({ kind: fc.constantFrom(...KINDS), keys: fc.subarray(['job/a', 'job/b', 'job/c'], { maxLength: 2 }) }),
    fc.record({ settles: fc.nat(), fails: fc.boolean() }),
  ),
  { minLength: 40, maxLength: 40 },
)

test('a call starts exactly when no earlier one that it could affect is pending', async () => {
  const property = fc.asyncProperty(STEPS, async (steps) => {
    const [order, calls] = [new CallOrder(), [] as Call[]]
    const mayStart = (call: Call): boolean => !calls.slice(0, calls.indexOf(call)).some((one) => holdsUp(one, call))
    for (const step of steps) {
      if ('kind' in step) {
        const call: Call = { ...step, state: 'waiting' }
        calls.push(call)
        call.result = make(order, call, () => mayStart(call))
        call.result.catch(() => undefined)
        assert.equal(call.state === 'running', mayStart(call), 'a free call starts in the same tick')
      } else {
        const running = calls.filter(({ state }) => state === 'running')
        const chosen = running[step.settles % running.length]
        // Adds commit in the order in which they start.
        const call = chosen?.kind === 'add' ? running.find(({ kind }) => kind === 'add') : chosen
        if (call !== undefined) call.state = 'settled'
        call?.settle?.(step.fails)
      }
      await nextTurn()
      for (const call of calls) assert.equal(call.state !== 'waiting', mayStart(call))
    }
  })
  await fc.assert(property, { seed: SEED, numRuns: 60, endOnFailure: true })
})

test('a call is the last on its key until one on that key or on the queue follows, or it has settled', async () => {
  const order = new CallOrder()
  const onKey = (key: string) => order.onKeys([key], async () => undefined)
  const lastOf = (...results: Promise<unknown>[]) => results.findIndex((result) => order.isLast('job/a', result))
  const early = [onKey('job/a'), onKey('job/a'), onKey('job/b')]
  assert.equal(lastOf(...early), 1)
  void order.changeQueue('existing jobs', async () => undefined)
  assert.equal(lastOf(...early), -1)
  const late = onKey('job/a')
  assert.equal(lastOf(late), 0)
  await late
  assert.equal(lastOf(late), -1)
})

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type Case, drawPlan, type FaultPlan, shrink } from './index.ts'
import { reduce } from './delta-debugging.ts'

test('delta debugging keeps exactly the needed items, in order', async () => {
  const items = Array.from({ length: 1_000 }, (_, i) => i)
  for (const needed of [[], [0], [999], [17, 400, 401, 990], items.slice(0, 30)]) {
    let runs = 0
    const shares: number[] = []
    const left = await reduce(
      items,
      (some) => {
        runs++
        return Promise.resolve(needed.every((one) => some.includes(one)))
      },
      (share) => void shares.push(share),
    )
    assert.deepEqual(left, needed)
    // If few items are needed, the search takes far fewer runs than one for each item.
    if (needed.length < 5) assert.ok(runs < 100, `${runs} runs for ${needed.length}`)
    assert.deepEqual(
      shares,
      shares.toSorted((a, b) => a - b),
    )
    assert.ok(shares.every((share) => share >= 0 && share <= 1))
  }
})

const FAULTS: FaultPlan = [
  { kind: 'crash', atMs: 2_000, untilMs: 3_000, params: { targets: [0, 1, 2], keepWrites: true, silent: false } },
  ...drawPlan({ seed: 3, servers: 5, fromMs: 3_000, untilMs: 9_000 }),
]
const GIVEN: Case = { seed: 1, plan: FAULTS, workload: { servers: 5, clients: 3, durationMs: 10_000 } }
const ALL = ['a', 'b', 'c'].flatMap((client) => Array.from({ length: 50 }, (_, i) => `${client}:${i}`))

/** Fails if S2 crashes during the run, there are three or more servers, and two specific operations ran. */
function fails({ plan, workload: { servers, durationMs, only = ALL } }: Case): boolean {
  const isCrashed = plan.some(
    ({ kind, atMs, params }) => kind === 'crash' && atMs === 2_000 && params.targets.includes(1) && durationMs > atMs,
  )
  return isCrashed && servers >= 3 && only.includes('a:7') && only.includes('c:31')
}

test('a case shrinks to what its failure needs', async () => {
  const steps = new Set<string>()
  let runs = 0
  const small = await shrink(GIVEN, ALL, {
    attempt(given) {
      runs++
      return Promise.resolve(fails(given) ? (given.workload.only ?? ALL) : undefined)
    },
    isOver: () => false,
    onProgress: (step) => void steps.add(step),
  })
  const { durationMs, ...workload } = small.workload
  assert.deepEqual(workload, { servers: 3, clients: 3, only: ['a:7', 'c:31'] })
  assert.ok(durationMs > 2_000 && durationMs < 2_500, String(durationMs))
  assert.deepEqual(small.plan, [
    { kind: 'crash', atMs: 2_000, untilMs: 2_000, params: { targets: [1], keepWrites: false, silent: false } },
  ])
  assert.equal(steps.size, 6)
  assert.ok(runs < 400, `${runs} runs`)
})

test('interrupted shrinking resumes and reaches the same result', async () => {
  const tried = new Set<string>()
  let most = 0
  let runs = 0
  let given = GIVEN
  let done: readonly string[] = ALL
  const seen: string[] = []
  const search = async (): Promise<Case> =>
    shrink(given, done, {
      tried,
      attempt(smaller) {
        runs++
        seen.push(JSON.stringify(smaller))
        const took = fails(smaller) ? (smaller.workload.only ?? ALL) : undefined
        done = took ?? done
        return Promise.resolve(took)
      },
      isOver: () => runs >= most,
      onProgress() {},
    })
  let calls = 0
  for (; calls === 0 || runs >= most; calls++) {
    most += 15
    given = await search()
  }
  assert.ok(calls > 3, `${calls} calls`)
  assert.deepEqual([given.plan.length, given.workload.servers, given.workload.only], [1, 3, ['a:7', 'c:31']])
  // Only the interrupted attempt may be repeated.
  assert.ok(seen.length - new Set(seen).size <= calls)
})

test('interrupted shrinking keeps the smallest failing case', async () => {
  let runs = 0
  const small = await shrink(GIVEN, ALL, {
    attempt(given) {
      runs++
      return Promise.resolve(fails(given) ? ALL : undefined)
    },
    isOver: () => runs >= 20,
    onProgress() {},
  })
  assert.equal(runs, 20)
  assert.ok(fails(small) && small.workload.durationMs < GIVEN.workload.durationMs)
})

test('shrinking repeats, to remove what depends on an earlier removal', async () => {
  const names = ALL.map((name) => `a-client-with-a-long-name-${name}`)
  const [fault] = FAULTS
  assert.ok(fault !== undefined)
  const given: Case = { seed: 1, plan: [fault], workload: { servers: 1, clients: 3, durationMs: 0 } }
  const small = await shrink(given, names, {
    attempt({ plan, workload: { only = names } }) {
      const isFailing = only.includes(names[7] as string) && (only.length < 5 || plan.length > 0)
      return Promise.resolve(isFailing ? only : undefined)
    },
    isOver: () => false,
    onProgress() {},
  })
  assert.deepEqual([small.plan, small.workload.only], [[], [names[7]]])
})

/** Which losses of a replica the invariant accepts. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { groupId, memberId } from '../../platform/base/index.ts'
import { createMarginInvariant } from './failure-margin.ts'
import { NO_HOME_STATE } from './home-state.ts'

const IDS = [1n, 2n, 3n].map((id) => memberId(id))

/** The last `drained` servers are drained, and the first `replicas` hold the space. */
type Step = { readonly replicas: number; readonly version: number; readonly wanted?: number; readonly drained?: number }

function problemsAfter(...steps: readonly Step[]): readonly string[] {
  const problems: string[] = []
  const invariant = createMarginInvariant(
    (problem) => problems.push(problem),
    () => false,
  )
  for (const { replicas, version, wanted = 3, drained = 0 } of [{ replicas: 3, version: 1 }, ...steps]) {
    const copies = IDS.slice(0, replicas).map((id) => ({ id, server: id, state: 'stays', reason: 'created' }) as const)
    invariant.onHomeState({
      ...NO_HOME_STATE,
      spaces: [{ number: groupId(2), name: 'carts', kind: 'available', version, wanted, copies, founders: [] }],
      members: IDS.map((id) => ({
        id,
        role: 'voter',
        instance: new Uint8Array(16),
        leaves: false,
        replaces: undefined,
      })),
      drained: new Set(IDS.slice(IDS.length - drained)),
    })
  }
  return problems
}

test('a space may lose as many replicas as an operator has asked for, and no more', () => {
  assert.match(problemsAfter({ replicas: 2, version: 2 }).join(), /^failure-margin: carts goes from 3 to 2/)
  for (const request of [{ wanted: 2 }, { drained: 1 }]) {
    assert.deepEqual(problemsAfter({ replicas: 2, version: 2, ...request }), [])
    assert.equal(problemsAfter({ replicas: 1, version: 2, ...request }).length, 1)
  }
})

test('a cancelled drain excuses the step that it began, and no later one', () => {
  const cancelled = [
    { replicas: 3, version: 1, drained: 1 },
    { replicas: 3, version: 1 },
    { replicas: 2, version: 2 },
  ]
  assert.deepEqual(problemsAfter(...cancelled), [])
  assert.equal(problemsAfter(...cancelled, { replicas: 3, version: 3 }, { replicas: 2, version: 4 }).length, 1)
})

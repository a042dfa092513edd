/** Which writes a nearly full shard admits, with stubbed sizes and compaction. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure } from '../../../platform/base/index.ts'
import { createSimulation } from '../../../lab/index.ts'
import { createShardQuota } from './shard-quota.ts'

test('a non-growing write waits for compaction, and only needs to fit in the full quota', () => {
  const simulation = createSimulation({ seed: 1 })
  const { clock } = simulation.process('a').world
  const keysBytes = 895
  let historyBytes = 100
  const size = (): number => keysBytes + historyBytes
  const quota = createShardQuota(1_000, {
    sizeBytes: size,
    own: { measure: (_limitBytes, _addedBytes, done) => done(size()) },
    history: {
      clock,
      compactIfDue() {},
      flush: (done) => done(),
      makeRoom() {
        clock.setTimer(100, () => void (historyBytes = 0))
        return historyBytes > 0
      },
    },
    refusal: (sizes) => failure('folder-full', sizes),
  })
  const answers: string[] = []
  const ask = (grows: boolean): void => {
    const told = (refusal: { readonly code: string } | undefined): void => void answers.push(refusal?.code ?? 'ok')
    quota.admit(20, told, { grows: () => grows })
  }
  ask(false)
  assert.deepEqual(answers, [])
  simulation.run({ untilMs: 1_000 })
  assert.deepEqual(answers, ['ok'])
  ask(true)
  assert.deepEqual(answers, ['ok', 'folder-full'])
  quota.close()
})

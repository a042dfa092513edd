import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure } from '../../platform/base/index.ts'
import type { Output } from '../output.ts'
import { NOTHING_CHANGED, printPlan } from './restore-plan.ts'

test('a refused plan promises no objects and no buckets', () => {
  const refusal = failure('not-found', 'there is no bucket "nope"')
  const counts = { files: 1, kept: [], damaged: [], wasDeleted: false }
  const objects = { ...counts, buckets: ['nope'], newBuckets: ['nope'], publicBuckets: [], refusal }
  const printed = (json: boolean): readonly unknown[] => {
    const lines: unknown[] = []
    const add = (line: unknown): void => void lines.push(line)
    const output = { json, print: add, object: add } as unknown as Output
    assert.throws(
      () => printPlan({ output, commandLine: String, saved: {} }, { spaces: [], objects, refusal, lacksSpaces: false }),
      { code: 'not-found' },
    )
    return lines
  }
  assert.deepEqual(printed(false), [`The objects cannot be restored: ${refusal.message}`, NOTHING_CHANGED])
  assert.deepEqual(printed(true), [{ dryRun: true, path: 'refused', reason: refusal.message }])
})

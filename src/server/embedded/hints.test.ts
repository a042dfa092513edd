/** The hints of `Skein.start` replace only those that name command-line flags. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure } from '../../platform/base/index.ts'
import { withLibraryHint } from './hints.ts'

test("an archive's refusal keeps its hint, although a lost or locked directory has the same code", () => {
  for (const code of ['data-in-use', 'wrong-instance'] as const) {
    const hintOf = (isArchive: boolean): string =>
      withLibraryHint({ ...failure(code, 'refused', { isArchive }), hint: 'its own' }).hint
    assert.equal(hintOf(true), 'its own')
    assert.notEqual(hintOf(false), 'its own')
  }
})

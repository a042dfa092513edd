/** The hints of `Skein.start` replace only those that name command-line flags. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { failure } from '../../platform/base/index.ts'
import { withLibraryHint } from './hints.ts'

test("an archive's refusal keeps its hint, although a lost or locked directory has the same code", () => {
  for (const [code, message] of [
    ['data-in-use', 'another server is running, and writes the archive in s3://backups/shop'],
    ['wrong-instance', 'the archive in s3://backups/shop is ahead of this data directory'],
    ['wrong-instance', 's3://backups/shop has the archive of a cluster'],
  ] as const) {
    assert.equal(withLibraryHint({ ...failure(code, message), hint: 'its own' }).hint, 'its own')
    assert.notEqual(withLibraryHint({ ...failure(code, './archive is taken'), hint: 'its own' }).hint, 'its own')
  }
})

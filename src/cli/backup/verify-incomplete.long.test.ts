/** `skein backup verify` does not pass a backup for having nothing that could be damaged. */
import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { concatBytes, spaceId, utf8 } from '../../platform/base/index.ts'
import { nodeChecksums } from '../../platform/world/node/index.ts'
import { createBackupEncoder, RESTORE_MARKER_KEY } from '../../protocol/wire/index.ts'
import { recordOfPair } from '../../storage/mvcc/index.ts'
import { skein, temporaryDirectory } from '../cli.testkit.ts'

test('a snapshot without a space or without its objects fails as its backup did', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const { path } = directory
  mkdirSync(join(path, 'moments'))
  writeFileSync(join(path, 'cluster'), 'c\n')
  const files = { count: 0, bytes: 0, listings: [], users: {} }
  const staleSpaces = [{ name: 'orders', from: 'nowhere', reason: 'no quorum' }]
  const codes = []
  for (const content of [{ files }, {}, { files, staleSpaces }]) {
    const manifest = { format: 1, cluster: 'c', beganMs: 0, spaces: [], ...content }
    writeFileSync(join(path, 'moments/1970-01-01T00-00-00.json'), JSON.stringify(manifest))
    codes.push((await skein(['backup', 'verify', path])).code)
  }
  assert.deepEqual(codes, [0, 7, 8])
})

test('the file of a half-restored space fails as its backup did', async (t) => {
  const directory = temporaryDirectory()
  t.after(() => directory.remove())
  const { path } = directory
  const encoder = createBackupEncoder(nodeChecksums)
  const position = { index: 1, term: 1, revision: 2, compactedRevision: -1, level: 0 }
  const marker = {
    key: utf8(RESTORE_MARKER_KEY),
    value: utf8('digest'),
    createRevision: 2,
    modRevision: 2,
    version: 1,
    lease: 0n,
  }
  const header = encoder.header({ clusterId: 1n, memberId: 1n, group: 2, space: 2, ...position })
  const file = join(path, 'orders.skein')
  writeFileSync(file, concatBytes([header, encoder.block([recordOfPair(spaceId(2), marker)]), encoder.end()]))
  const { code, stderr } = await skein(['backup', 'verify', file])
  assert.match(stderr, /has only a part of the space/)
  assert.equal(code, 8)
})

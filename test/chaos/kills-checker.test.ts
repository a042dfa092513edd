/** Tests that the kill test's checker finds lost writes, with no false positives. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { utf8 } from '../../src/platform/base/index.ts'
import type { WatchSegment } from '../../src/lab/checkers/index.ts'
import { checkContents, checkLock } from './kills-checker.ts'

test('a missing, changed or rejected-but-applied write is reported with its server', () => {
  const acknowledged = new Map([
    ['a', '1'],
    ['b', '2'],
  ])
  const refused = new Set(['c'])
  const of = (...found: readonly [string, string][]) => [{ endpoint: 'S1', found: new Map(found) }]
  assert.deepEqual(checkContents(of(['a', '1'], ['b', '2']), acknowledged, refused), [])
  assert.deepEqual(checkContents(of(['b', '3'], ['c', '1']), acknowledged, refused), [
    'missing: a=1 was acknowledged, and S1 has nothing',
    'missing: b=2 was acknowledged, and S1 has 3',
    'refused: c was refused for certain, and S1 has it',
  ])
})

test('a write by a stale lock holder is detected from the store’s history', () => {
  const kv = (key: string, value: string, modRevision: number) => ({
    key: utf8(key),
    value: utf8(value),
    modRevision,
    createRevision: modRevision,
    version: 1,
    lease: 0n,
  })
  const segment = (events: WatchSegment['events']): WatchSegment => ({
    watcher: 'x',
    from: 1,
    events,
    batchEnds: new Set(),
  })
  const line = segment([
    { type: 'put', kv: kv('lock/a', '', 2) },
    { type: 'put', kv: kv('lock/b', '', 4) },
    { type: 'delete', kv: kv('lock/a', '', 5) },
  ])
  const wrote = (token: number, revision: number) =>
    ({ type: 'put', kv: kv('guarded', String(token), revision) }) as const
  assert.deepEqual(checkLock(line, segment([wrote(2, 3), wrote(4, 6)]), 'guarded'), [])
  assert.deepEqual(checkLock(line, segment([wrote(2, 3), wrote(4, 6), wrote(2, 7)]), 'guarded'), [
    'lock-order: the key guarded took token 2 after 4',
    'lock-overlap: token 2 wrote at revision 7, but the lock was held by 4',
  ])
})

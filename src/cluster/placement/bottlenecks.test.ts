import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memberId } from '../../platform/base/index.ts'
import { bottlenecksOf } from './bottlenecks.ts'

test('a server that waits is a bottleneck only if it is overloaded', () => {
  const kinds = (load: number): readonly string[] => {
    const shares = { busyShare: load / 2, load, fixedLoad: load, relayLoad: 0, otherLoad: load }
    const servers = [{ server: memberId(1n), waitMs: 20, isMachineFull: false, ...shares }]
    return bottlenecksOf({ servers, unreported: [], groups: [], lastStepMs: undefined }).map(({ kind }) => kind)
  }
  assert.deepEqual([kinds(0.1), kinds(1.8)], [[], ['other']])
})

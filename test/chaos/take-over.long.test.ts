/** A short version of `npm run chaos:migration`, which kills processes during a live migration from etcd. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { takeOverAgain } from './take-over.ts'

test(
  'after finish and a server are killed, etcd accepts writes again and the next attempt loses none',
  { skip: missing('etcd') || missing('etcdctl') },
  async (t) => {
    const victims = (attempt: number): readonly ('finish' | 'server')[] => (attempt === 0 ? ['finish', 'server'] : [])
    const { writes, pauseMs } = await takeOverAgain({ seed: 1, perSecond: 500, servers: 1, victims }, (line) =>
      t.diagnostic(line),
    )
    t.diagnostic(`${writes} writes; the etcd took none for ${pauseMs} ms`)
    assert.ok(writes > 200, `${writes} writes`)
  },
)

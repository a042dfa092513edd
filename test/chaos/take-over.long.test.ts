/** Kills those who take part in a change from an etcd to Skein, for a short time. `npm run take-over` goes on for longer. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { missing } from '../compatibility/etcd/etcd.testkit.ts'
import { takeOverAgain } from './take-over.ts'

test(
  'finish and a server are killed: the etcd takes writes again, and the next attempt loses none',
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

/** Tests cluster time when clocks disagree. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../platform/base/index.ts'
import { DESCRIBE_RESPONSE } from '../../protocol/wire/index.ts'
import { createClusterTime } from './cluster-time.ts'
import type { ServerConnection } from '../rpc/connection.ts'

const OWN_MS = Date.UTC(2026, 11, 20)
const HOUR_MS = 3_600_000

/** Takes the servers' offsets from the client's clock (undefined: not reported), and returns the chosen offset. */
async function chosen(...differences: readonly (number | undefined)[]): Promise<number> {
  const clock = { monotonicMs: () => 5_000, wallMs: () => OWN_MS, setTimer: () => ({ cancel: () => undefined }) }
  const connections = differences.map((byMs): Pick<ServerConnection, 'call'> => ({
    call(_asked, done) {
      const described = { clusterId: 1n, memberId: 1n, appliedIndex: 1 }
      const said = byMs === undefined ? described : { ...described, wallMs: OWN_MS + byMs }
      done({ status: { code: 0, message: '' }, outcome: 'answered', message: DESCRIBE_RESPONSE.encode(said) ?? EMPTY })
      return () => false
    },
  }))
  const time = createClusterTime({ clock }, connections)
  await time.synced()
  return time.wallMs() - OWN_MS
}

test('uses the majority’s time, or else the client’s own', async () => {
  assert.equal(await chosen(HOUR_MS, HOUR_MS + 5, HOUR_MS - 5), HOUR_MS)
  assert.equal(await chosen(-HOUR_MS, -HOUR_MS, 0), -HOUR_MS)
  assert.equal(await chosen(HOUR_MS), HOUR_MS)
  assert.equal(await chosen(300, 200, 400), 300)
  // One wrong server changes nothing, nor do two that are wrong in different ways.
  assert.equal(await chosen(HOUR_MS, 0, 3), 3)
  assert.equal(await chosen(HOUR_MS, -HOUR_MS, 0), 0)
  assert.equal(await chosen(HOUR_MS, 2 * HOUR_MS, 3 * HOUR_MS), 0)
  // Older servers and etcd do not report their time.
  assert.equal(await chosen(undefined, undefined, undefined), 0)
  assert.equal(await chosen(HOUR_MS, undefined, undefined), 0)
})

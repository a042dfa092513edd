/** Tests cluster time when clocks disagree. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../platform/base/index.ts'
import { DESCRIBE_RESPONSE } from '../../protocol/wire/index.ts'
import { createClusterTime } from './cluster-time.ts'
import type { ServerConnection } from '../rpc/connection.ts'

const OWN_MS = Date.UTC(2026, 11, 20)
const HOUR_MS = 3_600_000

/** A server's offset from the client's clock, and what else it reports. Undefined: it reports no time. */
type Report = { byMs?: number; isMedian?: boolean; aheadMs?: number; isDown?: boolean }

function setUp(reports: Report[]) {
  const passed = { ms: 0 }
  const clock = {
    monotonicMs: () => 5_000 + passed.ms,
    wallMs: () => OWN_MS + passed.ms,
    setTimer(delayMs: number, fire: () => void) {
      passed.ms += delayMs
      queueMicrotask(fire)
      return { cancel: () => undefined }
    },
  }
  const connections = reports.map((_, i): Pick<ServerConnection, 'call'> => ({
    call(_asked, done) {
      const { byMs, isMedian, aheadMs = 0, isDown } = reports[i] as Report
      const wallMs = clock.wallMs() + (byMs ?? 0)
      const times = {
        wallMs,
        ...(isMedian !== undefined && { isMedian, lacksMedian: !isMedian, clusterMs: wallMs + aheadMs }),
      }
      const response = { clusterId: 1n, memberId: 1n, appliedIndex: 1, ...(byMs !== undefined && times) }
      const status = { code: isDown === true ? 14 : 0, message: '' }
      done({ status, outcome: 'answered', message: DESCRIBE_RESPONSE.encode(response) ?? EMPTY })
      return () => false
    },
  }))
  const call = async () => Promise.reject(new Error('no server answers'))
  const time = createClusterTime(clock, { connections, call, onHandshake: () => undefined })
  const offset = async (): Promise<number> => time.synced().then(() => time.wallMs() - clock.wallMs())
  return { time, clock, passed, offset }
}

const chosen = async (...differences: readonly (number | undefined)[]): Promise<number> =>
  setUp(differences.map((byMs) => (byMs === undefined ? {} : { byMs }))).offset()

test('of servers that report their own clocks, uses the majority’s time, or else the client’s own', async () => {
  assert.equal(await chosen(HOUR_MS, HOUR_MS + 5, HOUR_MS - 5), HOUR_MS + 5)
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

test('one report of the median suffices, and outlasts an outage and a server that has lost its peers', async () => {
  const reports: Report[] = [{ byMs: HOUR_MS, isMedian: true }]
  const { offset, passed } = setUp(reports)
  assert.equal(await offset(), HOUR_MS)
  for (const report of [{ isDown: true }, { byMs: -HOUR_MS, isMedian: false }]) {
    reports[0] = report
    passed.ms += HOUR_MS
    assert.equal(await offset(), HOUR_MS)
  }
  reports[0] = { byMs: 0, isMedian: true }
  passed.ms += HOUR_MS
  assert.equal(await offset(), 0)
  assert.equal(await setUp([{ isDown: true }, { byMs: HOUR_MS, isMedian: true }, { isDown: true }]).offset(), HOUR_MS)
})

test('waits briefly for the median of its only endpoint, which has just started', async () => {
  const reports: Report[] = [{ byMs: -HOUR_MS, isMedian: false }]
  const { offset, passed } = setUp(reports)
  Object.defineProperty(reports, 0, {
    get: () => (passed.ms < 1_000 ? { byMs: -HOUR_MS, isMedian: false } : { byMs: HOUR_MS, isMedian: true }),
  })
  assert.equal(await offset(), HOUR_MS)
  assert.equal(await setUp([{ byMs: -HOUR_MS, isMedian: false }]).offset(), -HOUR_MS)
})

test('a time that was never known is not guessed during an outage', async () => {
  await assert.rejects(setUp([{ isDown: true }]).offset(), /no server answers/)
})

test('cluster time that is ahead advances at half speed until the clocks catch up', async () => {
  const { time, clock } = setUp([{ byMs: 0, isMedian: true, aheadMs: HOUR_MS }])
  await time.synced()
  const leadAt = (hours: number): number => {
    const atMs = clock.wallMs() + hours * HOUR_MS
    return (time.clusterMs(atMs) - atMs) / HOUR_MS
  }
  assert.deepEqual([0, 1, 2, 3].map(leadAt), [1, 0.5, 0, 0])
})

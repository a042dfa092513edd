import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { HistoryEvent } from '../protocol/wire/index.ts'
import { eventHistoryOf } from './event-history.ts'
import type { SimServer } from './sim-server.ts'
import { EPOCH_MS } from './sim/clock.ts'

test('the event history is merged from the running servers, in simulated time', () => {
  const about = (
    by: string,
    run: string,
    number: number,
    atMs: number,
  ): Pick<HistoryEvent, 'by' | 'run' | 'number' | 'atMs'> => ({
    by,
    run,
    number,
    atMs: EPOCH_MS + atMs,
  })
  const events: readonly HistoryEvent[] = [
    { ...about('S1', 'a.1', 1, 100), type: 'started' },
    { ...about('S1', 'a.1', 2, 200), type: 'leads', spaces: '1', term: 1 },
    { ...about('S2', 'b.1', 1, 100), type: 'started' },
    { ...about('S2', 'b.1', 2, 5_000), type: 'away', server: 'S1', sinceMs: EPOCH_MS + 4_000 },
    { ...about('S2', 'b.1', 3, 6_500), type: 'leads', spaces: '1', term: 2 },
  ]
  const spaces = new Map([[1, { name: 'default', servers: ['S1', 'S2', 'S3'] }]])
  const historyView = () => ({ mark: '', nowMs: EPOCH_MS + 9_000, servers: [], silent: [], spaces, events })
  const servers = [
    { name: 'S1', removed: false, running: undefined },
    { name: 'S2', removed: false, running: { historyView } },
    { name: 'S3', removed: false, running: undefined },
    { name: 'S4', removed: true, running: undefined },
  ] as unknown as readonly SimServer[]
  const [told, ...more] = eventHistoryOf(servers, 9_000)
  assert.deepEqual([told?.atMs, told?.toMs, more], [4_000, 6_500, []])
  assert.match(
    told?.text ?? '',
    /^For 2\.5\u00A0s nothing could be written to default, because S1 led and stopped answering\./,
  )
})
